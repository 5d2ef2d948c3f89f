/**
 * The main-thread half of the floor. It keeps the items in memory, and sends all writes of one
 * event-loop round to the log thread as one row.
 */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { Durability } from '../../../lib/index.ts';

/** The operations of the floor. Their arguments and results can be sent as JSON. */
export interface FloorStore {
  get(key: string): Promise<string | null> | string | null;
  /** Writes an item, or deletes it if `value` is `null`. Resolves when two replicas have it. */
  set(key: string, value: string | null): Promise<void>;
  addJob(task: string): Promise<void>;
  /** Completes a job and claims the next one in the same row. The queue must not be empty. */
  nextJob(completedId: string | null): Promise<{ readonly id: string; readonly task: string }>;
  countItems(): Promise<number> | number;
}

export async function openStore(durability: Durability): Promise<FloorStore> {
  const log = await openLog(durability);
  const items = new Map<string, string>();
  const waitingIds: string[] = [];
  let lastJobNumber = 0;
  const set = (key: string, value: string | null) => {
    if (value === null) items.delete(key);
    else items.set(key, value);
    return log(`${key}\0${value}\0`);
  };
  return {
    get: (key) => items.get(key) ?? null,
    set,
    async addJob(task) {
      const id = `job ${++lastJobNumber}`;
      await set(id, task);
      waitingIds.push(id);
    },
    async nextJob(completedId) {
      if (completedId !== null) void set(completedId, null);
      const id = waitingIds.shift()!;
      await log(`${id}\0claimed\0`);
      return { id, task: items.get(id)! };
    },
    countItems: () => items.size,
  };
}

/** Starts the log thread, and returns a function that appends a record and awaits its commit. */
async function openLog(durability: Durability): Promise<(record: string) => Promise<void>> {
  const thread = new Worker(new URL('./log-thread.ts', import.meta.url), {
    workerData: durability,
  });
  await once(thread, 'message');
  const acknowledgments: (() => void)[] = [];
  thread.on('message', () => acknowledgments.shift()!());
  let row = '';
  let committed: Promise<void> | null = null;
  const send = (acknowledge: () => void) => {
    acknowledgments.push(acknowledge);
    thread.postMessage(row);
    row = '';
    committed = null;
  };
  return (record) => {
    row += record;
    committed ??= new Promise((acknowledge) => setImmediate(send, acknowledge));
    return committed;
  };
}
