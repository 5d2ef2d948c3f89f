/**
 * The task of a thread comes as its first message, because threads start while the host still reads the
 * data folder.
 */
import { parentPort } from 'node:worker_threads';
import { assert } from '../../lib/core/base/assert.ts';
import type { ThreadTask } from '../transport/thread-messages.ts';

assert(parentPort !== null, 'threads of nodes have a parent');
const port = parentPort;

export const firstTask: Promise<ThreadTask> = new Promise((resolve) => {
  port.once('message', resolve);
});
