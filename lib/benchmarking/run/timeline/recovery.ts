/**
 * The steps that follow a timeline: removing the faults that remain, measuring how long the replicas
 * take to converge, and reading all records back.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ActiveFaults } from '../../../faults/active-faults.ts';
import type { Fault } from '../../../faults/fault.ts';
import { bytes, type Cluster } from '../../../index.ts';
import { round } from '../../../terminal/output.ts';
import { isRepaired, waitUntilRepaired } from '../../../terminal/repair.ts';
import type { BenchPlan } from '../../plan/plan.ts';
import type { BenchStore } from '../../targets/store.ts';
import type { StoredRecord } from '../../workloads/consistency/write-tracker.ts';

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

/** Returns the events that remove the remaining faults of a cluster. */
export function undosOf(
  cluster: Cluster,
  { hasNetworkFaults, slowDisks, frozen, skewed }: ActiveFaults,
): Fault[] {
  const { members } = cluster.ring();
  const isNeeded = (id: string) => members.some((m) => m.id === id && m.status !== 'removed');
  const namesOf = (test: (id: string) => boolean) => cluster.nodeIds.filter(test).map((id) => [id]);
  const isUp = (id: string) => cluster.node(id).isUp;
  return [
    ...(hasNetworkFaults ? [{ type: 'heal' } as const] : []),
    ...namesOf((id) => slowDisks.has(id)).map(
      (names): Fault => ({ type: 'slow-disk', names, ms: 0 }),
    ),
    ...namesOf((id) => skewed.has(id)).map((names): Fault => ({ type: 'skew', names, ms: 0 })),
    ...namesOf((id) => frozen.has(id) && isUp(id)).map((names): Fault => ({ type: 'thaw', names })),
    ...namesOf((id) => !isUp(id) && isNeeded(id)).map(
      (names): Fault => ({ type: 'restart', names }),
    ),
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
