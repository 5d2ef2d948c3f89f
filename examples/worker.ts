/**
 * Uses the cluster from a worker thread. The worker has its own client, which talks to the nodes
 * directly and does not depend on the main thread's event loop. This file contains the code for
 * both threads.
 *
 * Run it with `npx node examples/worker.ts`.
 */
import { once } from 'node:events';
import { isMainThread, type MessagePort, Worker, workerData } from 'node:worker_threads';
import { Cluster, connect } from '../lib/index.ts'; // In your application, import from 'ringlet'.

async function main(): Promise<void> {
  const cluster = await Cluster.open({ nodes: 3 });
  const port = await cluster.client();
  const worker = new Worker(new URL(import.meta.url), { workerData: port, transferList: [port] });
  await once(worker, 'exit');
  console.log(await cluster.map<number>('squares').get('12')); // 144
  await cluster.close();
}

async function work(port: MessagePort): Promise<void> {
  const client = await connect(port);
  const squares = client.map<number>('squares');
  const numbers = Array.from({ length: 20 }, (_, index) => index);
  await Promise.all(numbers.map((number) => squares.set(String(number), number * number)));
  client.close();
}

await (isMainThread ? main() : work(workerData));
