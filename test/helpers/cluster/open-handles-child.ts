/**
 * Leaves a worker thread idle, and prints whether it counts as an open handle while it terminates. The argument
 * selects the worker of a closed cluster or an I/O thread.
 */
import { Worker } from 'node:worker_threads';
import { Cluster } from '../../../lib/index.ts';
import { ioThreads } from '../../../workers/system/io-threads.ts';

// A worker does not reveal whether it is referenced, but the process lists the handles that are.
const countHandles = () =>
  process.getActiveResourcesInfo().filter((type) => type === 'MessagePort').length;

if (process.argv[2] === 'cluster')
  await (await Cluster.open({ nodes: 1, threads: 1, durability: 'memory' })).close();
else await ioThreads.call('stat', [import.meta.filename]);

const running = setInterval(() => {}, 60_000);
const { terminate } = Worker.prototype;
Worker.prototype.terminate = function (this: Worker) {
  const count = countHandles();
  queueMicrotask(() => console.log(countHandles() - count));
  return terminate.call(this).finally(() => clearInterval(running));
};
