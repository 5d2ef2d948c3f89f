/**
 * A worker thread that opens the shared data directory in its `workerData`, writes to it, and
 * notifies its parent.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { Cluster } from '../../../lib/index.ts';
import { sharedOptions } from './shared-process.ts';

const cluster = await Cluster.open({ ...sharedOptions, dataDir: workerData as string });
await cluster.map<string>('items').set('thread', 'here');
parentPort!.postMessage('written');
parentPort!.once('message', async () => {
  await cluster.close();
  parentPort!.postMessage('closed');
});
