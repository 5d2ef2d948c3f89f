/** A node thread that blocks on request, as if it were waiting for a slow disk. */
import { BroadcastChannel } from 'node:worker_threads';
import { firstTask } from '../../../workers/thread/first-task.ts';
import { openGate } from './shared-items.ts';
import { STALL_CHANNEL, type Stall } from './stall.ts';
import '../../../workers/thread/thread-entry.ts';

const { threadIndex } = await firstTask;
const channel = new BroadcastChannel(STALL_CHANNEL);
channel.onmessage = (event) => {
  const stall = (event as { data: Stall }).data;
  if (stall.threadIndex !== threadIndex) return;
  openGate(stall.begun);
  Atomics.wait(stall.end, 0, 0);
};
// The channel must not keep the thread alive.
channel.unref();
