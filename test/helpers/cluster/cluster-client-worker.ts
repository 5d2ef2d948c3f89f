/**
 * An application worker thread that connects to a cluster through a port. It executes numbered
 * commands from its parent and replies with each outcome.
 */
import { type MessagePort, parentPort } from 'node:worker_threads';
import { type Bucket, connect, type RemoteClient, string } from '../../../lib/index.ts';
import { outcomeOf } from './cluster-threads.ts';
import { changeItems, openGate, stall } from './shared-items.ts';

export type ClientCommand =
  | { readonly do: 'connect'; readonly port: MessagePort }
  | { readonly do: 'put'; readonly key: string; readonly value: string; readonly w?: number }
  | { readonly do: 'get'; readonly key: string }
  | { readonly do: 'change'; readonly count: number }
  | { readonly do: 'stall'; readonly gate: Int32Array; readonly timeoutMs?: number }
  | { readonly do: 'try'; readonly gate: Int32Array; readonly timeoutMs: number }
  | { readonly do: 'close' }
  | { readonly do: 'leave' };

export interface ClientAnswer {
  readonly id: number;
  readonly outcome: string;
  readonly siblings: readonly string[];
}

let client: RemoteClient;
let bucket: Bucket<string>;

async function run(command: ClientCommand): Promise<readonly string[]> {
  switch (command.do) {
    case 'connect':
      client = await connect(command.port);
      bucket = client.bucket('b', { codec: string });
      return [];
    case 'put':
      await bucket.put(command.key, command.value, command.w === undefined ? {} : { w: command.w });
      return [];
    case 'get':
      return (await bucket.get(command.key)).siblings;
    case 'change':
      await changeItems(client, command.count);
      return [];
    case 'stall':
      await stall(client, command.gate, command.timeoutMs);
      return [];
    case 'try':
      await client
        .map<number>('counts')
        .update('visits', () => 1, { timeoutMs: command.timeoutMs })
        .finally(() => openGate(command.gate));
      return [];
    case 'close':
      client.close();
      return [];
    case 'leave':
      parentPort!.close();
      return [];
  }
}

parentPort!.on('message', async ({ id, command }: { id: number; command: ClientCommand }) => {
  const result = run(command);
  const outcome = await outcomeOf(result);
  const siblings = outcome === 'ok' ? await result : [];
  parentPort!.postMessage({ id, outcome, siblings } satisfies ClientAnswer);
});
