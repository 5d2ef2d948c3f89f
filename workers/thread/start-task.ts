/** Starts the work of a worker thread. It is the entry point's only dynamic import, so it forms one bundle. */

import { serveVerifications } from '../backup/stores/verifier-thread.ts';
import type { ThreadTask, VerifierTask } from '../transport/thread-messages.ts';
import { IdleHeap } from './idle-heap.ts';
import { NodeThread } from './node-thread.ts';

export function startTask(task: ThreadTask | VerifierTask): void {
  if ('isVerifier' in task) serveVerifications(task);
  else new NodeThread(task, undefined, new IdleHeap(task.config.background.idleMs));
}
