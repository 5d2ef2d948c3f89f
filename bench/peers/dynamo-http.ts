/**
 * Benchmarks the DynamoDB HTTP API of `ringlet serve`, dynalite or a baseline server without a
 * database. Requests are serialized in advance and sent on 64 connections, so that the server does
 * nearly all of the work.
 */
import { createDataset, indexAt, valueAt } from '../harness/dataset.ts';
import type { Measurement } from '../harness/measurement.ts';
import { measurePhase, numbers, performAll } from '../harness/phase.ts';
import { runAsTrial } from '../harness/trial.ts';
import { type PeerOptions, textKeysOf } from './client.ts';
import {
  Connection,
  createTableRequest,
  type DynamoServerName,
  requestOf,
  startDynamo,
} from './dynamo-server.ts';
import { retryUntilSuccess } from './servers.ts';

interface HttpOptions extends PeerOptions {
  readonly server: DynamoServerName;
}

const CONNECTION_COUNT = 64;
const TABLE = 'bench';

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64');
}

await runAsTrial(async ({ keys, seconds, server }: HttpOptions) => {
  const dataset = createDataset(keys);
  const startMs = performance.now();
  const { pid, port } = await startDynamo(server);
  const connections = Array.from({ length: CONNECTION_COUNT }, () => new Connection(port));
  await Promise.all(connections.map((connection) => connection.opened()));
  const send = async (request: Buffer, expected: string) => {
    const connection = connections.pop()!;
    const body = await connection.send(request).finally(() => connections.push(connection));
    if (!body.startsWith(expected))
      throw new Error(`Expected a response that starts with ${expected}, but got ${body}`);
  };
  const names = textKeysOf(dataset);
  await send(createTableRequest(TABLE), '{"TableDescription"');
  const openMs = Math.round(performance.now() - startMs);
  const puts = names.map((name, index) =>
    requestOf('PutItem', {
      TableName: TABLE,
      Item: { key: { S: name }, value: { B: base64(valueAt(dataset, index)) } },
    }),
  );
  const gets = names.map((name) =>
    requestOf('GetItem', { TableName: TABLE, Key: { key: { S: name } } }),
  );
  // The first put is retried because the table may not be active yet.
  await retryUntilSuccess(() => send(puts[0]!, '{}'));
  await performAll(numbers(0, keys), (index) => send(puts[index]!, '{}'), CONNECTION_COUNT);
  const measurements: Measurement[] = [];
  for (const [name, requests, expected] of [
    ['put', puts, '{}'],
    ['get', gets, '{"Item"'],
  ] as const) {
    let operation = 0;
    const figures = await measurePhase<number>({
      seconds,
      warmUpSeconds: seconds,
      inFlight: CONNECTION_COUNT,
      pids: [pid],
      next: () => indexAt(dataset, operation++),
      perform: (index) => send(requests[index]!, expected),
      isCounted: () => true,
    });
    measurements.push({ name, settings: {}, figures: { ...figures, openMs } });
  }
  for (const connection of connections) connection.close();
  return measurements;
});
