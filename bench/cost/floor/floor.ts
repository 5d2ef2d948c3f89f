/**
 * The floor: the least work that a store must do to keep three replicas in three files with W=2,
 * through a worker thread. It has no ring, versions, timeouts, recovery or compaction, and it keeps
 * all data in memory. Its cost is the limit that tuning of Ringlet's design can approach.
 *
 * The first process runs the store, and other processes call it through a Unix socket. Keys and
 * values must be ASCII.
 */
import os from 'node:os';
import path from 'node:path';
import type { Durability } from '../../../lib/index.ts';
import type { Collection } from '../workloads/collection.ts';
import type { Queue } from '../workloads/queue.ts';
import { connectToStore, serveStore } from './socket.ts';
import { type FloorStore, openStore } from './store.ts';

export interface Floor {
  collection<T>(name: string): Collection<T>;
  queue<Task>(): Queue<Task>;
}

export async function openFloor(
  { durability, processes }: { readonly durability: Durability; readonly processes: number },
  isFirst: boolean,
): Promise<Floor> {
  const socketPath = path.join(os.tmpdir(), 'floor.sock');
  const store = isFirst ? await openStore(durability) : await connectToStore(socketPath);
  if (isFirst && processes > 1) await serveStore(store, socketPath);
  return { collection: (name) => collectionOf(store, name), queue: () => queueOf(store) };
}

function collectionOf<T>(store: FloorStore, name: string): Collection<T> {
  const get = async (key: string): Promise<T | undefined> => {
    const text = await store.get(`${name} ${key}`);
    return text === null ? undefined : JSON.parse(text);
  };
  const set = (key: string, value: T) => store.set(`${name} ${key}`, JSON.stringify(value));
  // An update takes no lock, because no workload writes a key of the floor concurrently.
  const update = async (key: string, change: (value: T | undefined) => T) => {
    const value = change(await get(key));
    await set(key, value);
    return value;
  };
  return { get, set, update };
}

function queueOf<Task>(store: FloorStore): Queue<Task> {
  return {
    add: (task) => store.addJob(JSON.stringify(task)),
    async work(handle, { concurrency, signal }) {
      const runJobs = async () => {
        let completedId: string | null = null;
        while (!signal.aborted) {
          const { id, task } = await store.nextJob(completedId);
          await handle(JSON.parse(task));
          completedId = id;
        }
        if (completedId !== null) await store.set(completedId, null);
      };
      await Promise.all(Array.from({ length: concurrency }, runJobs));
    },
    count: () => store.countItems(),
  };
}
