/**
 * Performs a rolling restart of `node:cluster` workers that share a data directory. Its arguments
 * are the directory and either `stop first` or `start first`. It prints the number of failovers.
 */
import cluster, { type Worker } from 'node:cluster';
import { once } from 'node:events';
import { sharedOptions } from './shared-process.ts';

const WORKER_COUNT = 2;

const [dataDir, order] = process.argv.slice(2) as [string, string];

if (cluster.isPrimary) {
  const { findOwner } = await import('../../../workers/storage/directory/directory-lock.ts');
  const ask = (worker: Worker, command: string) => {
    worker.send(command);
    return once(worker, 'message');
  };
  // All workers are loaded in advance, so that a busy machine does not delay a replacement.
  const workers = Array.from({ length: 2 * WORKER_COUNT }, () => cluster.fork());
  await Promise.all(workers.map((worker) => once(worker, 'message')));
  const hosts = new Set<unknown>();
  const start = async (worker: Worker) => {
    await ask(worker, 'open');
    hosts.add(findOwner(dataDir)?.pid);
  };
  const stop = (worker: Worker) => {
    worker.send('close');
    return once(worker, 'exit');
  };
  const old = workers.splice(0, WORKER_COUNT);
  for (const worker of old) await start(worker);
  for (const [index, worker] of old.entries()) {
    if (order === 'stop first') await stop(worker);
    await start(workers[index]!);
    if (order === 'start first') await stop(worker);
  }
  await ask(workers[0]!, 'read');
  hosts.add(findOwner(dataDir)?.pid);
  console.log(hosts.size - 1);
  for (const worker of workers) worker.process.kill('SIGKILL');
} else {
  const { Cluster } = await import('../../../lib/index.ts');
  process.send!('loaded');
  await once(process, 'message');
  const shared = await Cluster.open({ ...sharedOptions, dataDir, requestTimeoutMs: 60_000 });
  process.on('message', async (command) => {
    if (command === 'close') await shared.close().finally(() => process.exit());
    await shared.map('items').get('a');
    process.send!('read');
  });
  process.send!('open');
}
