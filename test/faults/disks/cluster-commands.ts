/** The commands and log entries that `DiskFaults` needs from every workload process. */
import { setTimeout } from 'node:timers/promises';
import { isRingletError } from '../../../lib/core/errors.ts';
import type * as Ringlet from '../../../lib/index.ts';
import type { Outcome } from '../supervisor/ack-log.ts';
import { record } from '../supervisor/workload.ts';

const PROBE_COUNT = 32;
const POLL_MS = 100;

export function outcomeOf(error: unknown): Outcome {
  if (!isRingletError(error)) throw error;
  return error.definite ? 'refused' : 'unknown';
}

/** Retries a request until it succeeds, and logs each error. */
export async function retry<Result>(request: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await request();
    } catch (error) {
      outcomeOf(error);
      record(`failed ${error}`);
      await setTimeout(POLL_MS);
    }
  }
}

/** Starts logging the cluster's events and the main thread's heartbeat, and returns the commands. */
export function clusterCommands(cluster: Ringlet.Cluster, name: string) {
  const onEvent = (event: Ringlet.ClusterEvent) => record(`event ${JSON.stringify(event)}`);
  cluster.events.recent.forEach(onEvent);
  cluster.events.on(onEvent);
  setInterval(() => record('beat'), POLL_MS).unref();
  const commands = {
    /** Resolves when map and bucket requests have succeeded for keys across the whole ring. */
    async probe() {
      const map = cluster.map<number>('probes');
      const probes = cluster.bucket('probes');
      const probe = async (key: string) => {
        await map.update(key, (count = 0) => count + 1);
        await probes.put(key, Buffer.from(name), { context: (await probes.get(key)).context });
      };
      await Promise.all(
        Array.from({ length: PROBE_COUNT }, (_, at) => retry(() => probe(`${name}.${at}`))),
      );
    },
    async wipe(...ids: string[]) {
      for (const id of ids) await cluster.node(id).wipe();
      for (const id of ids) await cluster.node(id).restart();
    },
    async up() {
      while (!cluster.nodeIds.every((id) => cluster.node(id).isUp)) await setTimeout(POLL_MS / 10);
    },
    /** Resolves when all nodes are up and all data is on two disks. */
    async replicated() {
      for (;;) {
        await commands.up();
        const { folders, isOnOneDisk } = await cluster.disks();
        if (!isOnOneDisk && folders.every(({ status }) => status === 'ok')) return;
        await setTimeout(POLL_MS);
      }
    },
  };
  return commands;
}
