/**
 * The steps that follow a timeline: removing the faults that remain, measuring how long the replicas
 * take to converge, and reading all records back.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { bytes, type Cluster } from '../../../index.ts';
import { round } from '../../../terminal/output.ts';
import { isRepaired, waitUntilRepaired } from '../../../terminal/repair.ts';
import type { StoredRecord } from '../consistency/write-tracker.ts';
import type { BenchPlan } from '../plan.ts';
import type { BenchStore } from '../targets/store.ts';
import type { ClusterState } from './cluster-state.ts';

const CONVERGENCE_MS_MAX = 300_000;

/** The interval between checks for convergence, which is the resolution of the measured time. */
const POLL_MS = 100;

export interface Convergence {
  /** True if the ring is stable, all replicas are identical, and no hint is pending. */
  readonly isConverged: boolean;
  /** The time from the end of the run until convergence was confirmed, or until the time limit. */
  readonly seconds: number;
  readonly divergedRecords: number;
  readonly pendingHints: number;
  readonly downNodes: number;
  readonly isRingChanging: boolean;
}

/** Returns the REPL commands that remove the remaining faults. */
export function recoveryCommandsOf(cluster: Cluster, state: ClusterState): string[] {
  const ids = cluster.nodeIds;
  const { members } = cluster.ring();
  const isNeeded = (id: string) => members.some((m) => m.id === id && m.status !== 'removed');
  return [
    ...(state.hasNetworkFaults ? ['heal'] : []),
    ...ids.filter((id) => state.slowDisks.has(id)).map((id) => `slow-disk ${id} 0`),
    ...ids.filter((id) => state.frozen.has(id) && cluster.node(id).isUp).map((id) => `thaw ${id}`),
    ...ids.filter((id) => !cluster.node(id).isUp && isNeeded(id)).map((id) => `restart ${id}`),
    ...(state.isRingChangePaused && cluster.transition() !== null ? ['resume'] : []),
  ];
}

/**
 * Waits until ring changes have finished and the replicas have converged on their own.
 * @param startMs The time at which the measurement starts, on the clock of `performance.now()`.
 */
export async function measureConvergence(
  cluster: Cluster,
  startMs: number,
  signal: AbortSignal,
): Promise<Convergence> {
  const leftMs = () => startMs + CONVERGENCE_MS_MAX - performance.now();
  while (cluster.transition() !== null && leftMs() > 0) await sleep(POLL_MS, null, { signal });
  const backoff = { firstMs: POLL_MS, maxMs: POLL_MS };
  const { report } = await waitUntilRepaired(cluster, Math.max(0, leftMs()), signal, backoff);
  const isRingChanging = cluster.transition() !== null;
  return {
    isConverged: isRepaired(report) && !isRingChanging,
    seconds: round((performance.now() - startMs) / 1000, 2),
    divergedRecords: report.divergedCount,
    pendingHints: report.hintCount,
    downNodes: report.downCount,
    isRingChanging,
  };
}

/**
 * Yields all records of the benchmark. It scans the nodes, because a read of a single key can be
 * served from a cache that still has a value which the nodes have lost.
 */
export async function* readBack(
  cluster: Cluster,
  { api, isVersioned, workload }: BenchPlan,
  signal: AbortSignal,
): AsyncGenerator<StoredRecord> {
  if (api === 'map') {
    const map = cluster.map<Uint8Array>(workload.table, { codec: bytes, location: null });
    for await (const [key, value] of map.entries({ signal })) yield [String(key), [value]];
    return;
  }
  const bucket = cluster.bucket<Uint8Array>(workload.table, {
    lastWriterWins: !isVersioned,
    location: null,
  });
  const { n } = cluster.config.replication;
  for await (const [key, { siblings }] of bucket.entries({ r: n, local: false, signal })) {
    yield [String(key), siblings];
  }
}

/** Yields the records of a store other than Ringlet, which may be unable to scan. */
export async function* readEach(
  store: BenchStore,
  keys: Iterable<string>,
  signal: AbortSignal,
): AsyncGenerator<StoredRecord> {
  for (const key of keys) {
    signal.throwIfAborted();
    const value = await store.read(key);
    if (value !== undefined) yield [key, [value]];
  }
}
