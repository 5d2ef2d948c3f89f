/** One side of a benchmark comparison: a Ringlet setting, or another store. */
import type { Cluster, Durability, Replication } from '../../index.ts';
import type { BenchPlan } from '../plan/plan.ts';
import type { BenchStore } from './store.ts';

/** The description of one side of a comparison, as it appears in the results. */
export interface Side {
  /** A short name for tables and charts. It never contains a password. */
  readonly label: string;
  /** When a write is durable, in words, such as `fsync before each acknowledgment`. */
  readonly durability: string;
  /** How many replicas a record has, and how many of them a write waits for, in words. */
  readonly replicas: string;
  /** How the benchmark uses the store, in words, such as how it commits writes. */
  readonly method?: string;
  /** True if the store runs in the benchmark's process, so that its CPU time can be measured. */
  readonly isInProcess: boolean;
  /** The N, R and W of a Ringlet side. */
  readonly replication?: Pick<Replication, 'n' | 'r' | 'w' | 'local'>;
  /** The cluster of a Ringlet side. */
  readonly cluster?: {
    readonly nodes: number;
    readonly threads: number;
    readonly durability: Durability;
  };
}

export interface Target extends Side {
  readonly store: BenchStore;
  /** The plan of this side, if it has its own. */
  readonly plan?: BenchPlan;
  /** The open cluster of a Ringlet side. */
  readonly ringlet?: Cluster;
  /** True if the store already has the records, so that the load phase is skipped. */
  readonly isLoaded?: boolean;
  /**
   * A signal that aborts when the store can no longer be measured, for example because its server
   * has stopped. Its reason is an error that says why.
   */
  readonly failed?: AbortSignal;
  /**
   * Removes the benchmark's records and releases the store. The code that opened the store calls it.
   * @throws an error that says what is left, if the records cannot be removed
   */
  close(): Promise<void>;
}

/** Copies only the descriptive members, because a side may be a target with a store. */
export function sideOf(side: Side): Side {
  const { label, durability, replicas, method, isInProcess, replication, cluster } = side;
  return {
    label,
    durability,
    replicas,
    ...(method !== undefined && { method }),
    isInProcess,
    ...(replication !== undefined && { replication }),
    ...(cluster !== undefined && { cluster }),
  };
}
