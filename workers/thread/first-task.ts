/**
 * Receives a worker thread's startup configuration (its task). The task arrives as the first
 * message, because threads start while the host is still reading the data directory.
 */
import { parentPort } from 'node:worker_threads';
import { assert } from '../../lib/core/base/assert.ts';
import type { ThreadTask } from '../transport/thread-messages.ts';

assert(parentPort !== null, 'threads of nodes have a parent');
const port = parentPort;

export const firstTask: Promise<ThreadTask> = new Promise((resolve) => {
  port.once('message', resolve);
});
