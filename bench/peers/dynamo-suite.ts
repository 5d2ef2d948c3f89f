/**
 * Benchmarks a DynamoDB-compatible server with the sequential requests of a typical test suite. One
 * workload creates, fills and deletes tables, and the other puts items into a table with two global
 * secondary indexes. Only the server's CPU time is measured, including its background work.
 */
import { once } from 'node:events';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { type Measurement, median } from '../harness/measurement.ts';
import { cpuSecondsOfOne } from '../harness/meter.ts';
import { runAsTrial } from '../harness/trial.ts';
import {
  Connection,
  createTableRequest,
  type DynamoServerName,
  requestOf,
  startDynamo,
} from './dynamo-server.ts';
import type { TestingStart } from './testing-process.ts';

interface SuiteOptions {
  readonly server: DynamoServerName;
}

const TABLE_COUNT = 100;
const ITEM_COUNT = 20;
const PUT_COUNT = 1000;

/**
 * The time to wait after a workload, so that the server's background work is included. Ringlet
 * purges the items of deleted tables only after a minute or when there are many. A test suite has
 * exited by then, so the purge is not measured.
 */
const BACKGROUND_MS = 2000;

type Send = (request: Buffer) => Promise<string>;

function putRequest(table: string, number: number): Buffer {
  const Item = {
    key: { S: `item ${number}` },
    color: { S: `color ${number % 10}` },
    size: { S: `size ${number % 7}` },
    text: { S: 'a text of some length, as items of tests have it' },
  };
  return requestOf('PutItem', { TableName: table, Item });
}

async function createTable(send: Send, name: string, indexes: readonly string[] = []) {
  await send(createTableRequest(name, indexes));
  const request = requestOf('DescribeTable', { TableName: name });
  while (!(await send(request)).includes('"TableStatus":"ACTIVE"')) await setTimeout(1);
}

/**
 * Measures the latency and the server's CPU time for `count` sequential operations.
 * @param perform Called with the numbers 0 to `count - 1`, in order.
 */
async function measure(
  pid: number,
  { name, count }: { readonly name: string; readonly count: number },
  perform: (number: number) => Promise<void>,
): Promise<Measurement> {
  const startSeconds = cpuSecondsOfOne(pid);
  const latencies: number[] = [];
  for (let number = 0; number < count; number++) {
    const startMs = performance.now();
    await perform(number);
    latencies.push(performance.now() - startMs);
  }
  const sum = latencies.reduce((before, next) => before + next, 0);
  await setTimeout(BACKGROUND_MS);
  const cpuMicros = ((cpuSecondsOfOne(pid) - startSeconds) * 1e6) / count;
  const sorted = latencies.toSorted((a, b) => a - b);
  const at = (share: number) => sorted[Math.floor(share * count)]!;
  return {
    name,
    settings: {},
    figures: {
      opsPerSecond: Math.round((1000 * count) / sum),
      cpuMicros: Math.round(cpuMicros),
      p50Ms: median(latencies),
      p99Ms: at(0.99),
      p999Ms: at(0.999),
    },
  };
}

/** Reads the server port and startup time that the `ringlet/testing` process reports on `port`. */
async function readStart(port: number): Promise<TestingStart> {
  const socket = net.connect(port, '127.0.0.1');
  await once(socket, 'connect');
  return JSON.parse(await text(socket)) as TestingStart;
}

await runAsTrial(async ({ server }: SuiteOptions) => {
  const { pid, port } = await startDynamo(server);
  const start = server === 'testing' ? await readStart(port) : null;
  // Each workload opens a new connection, because servers close idle connections during the wait
  // that follows a workload.
  let connection = new Connection(start?.serverPort ?? port);
  const send: Send = (request) => connection.send(request);
  const tables = await measure(pid, { name: 'table', count: TABLE_COUNT }, async (number) => {
    const name = `table-${number}`;
    await createTable(send, name);
    for (let item = 0; item < ITEM_COUNT; item++) await send(putRequest(name, item));
    await send(requestOf('DeleteTable', { TableName: name }));
  });
  connection.close();
  connection = new Connection(start?.serverPort ?? port);
  await createTable(send, 'indexed', ['color', 'size']);
  const puts = await measure(pid, { name: 'indexed-put', count: PUT_COUNT }, async (number) => {
    await send(putRequest('indexed', number));
  });
  connection.close();
  const openMs = start === null ? {} : { openMs: start.openMs };
  return [{ ...tables, figures: { ...tables.figures, ...openMs } }, puts];
});
