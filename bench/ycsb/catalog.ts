/** The workloads and stores of `npm run bench -- ycsb`, and the settings that all of them share. */
import type { Prerequisites } from '../peers/peers.ts';

/** The operation mix of each YCSB workload, by its letter. */
export const workloads = {
  a: '50% reads, 50% updates',
  b: '95% reads, 5% updates',
  c: 'reads only',
} as const;
export type WorkloadName = keyof typeof workloads;

/** The number of concurrent operations in the comparison. */
export const CLIENT_COUNT = 64;

export type StoreName = 'bucket' | 'map' | 'sqlite' | 'redis' | 'etcd';

interface Store extends Prerequisites {
  readonly label: string;
}

export const stores: Readonly<Record<StoreName, Store>> = {
  bucket: { label: 'Ringlet bucket', packages: [] },
  map: { label: 'Ringlet map', packages: [] },
  sqlite: { label: 'SQLite', packages: [] },
  redis: {
    label: 'Redis',
    server: { program: 'redis-server', debianPackage: 'redis-server' },
    packages: [],
  },
  etcd: {
    label: 'etcd',
    server: { program: 'etcd', debianPackage: 'etcd-server' },
    packages: ['etcd3'],
  },
};

/** The size of a benchmark. Times are in seconds. */
export interface Size {
  /** The number of repetitions, each in fresh processes. */
  readonly runs: number;
  readonly records: number;
  /** The warm-up time of each store in one run of a workload. */
  readonly warmup: number;
  /** The measured time of each store in one run of a workload. */
  readonly duration: number;
  /** The run in which a node fails. Its load is an open loop at `target` operations per second. */
  readonly failure: { readonly warmup: number; readonly duration: number; readonly target: number };
}

export const fullSize: Size = {
  runs: 3,
  records: 10_000,
  warmup: 2,
  duration: 3,
  failure: { warmup: 3, duration: 15, target: 2000 },
};

/** The smallest size that exercises every part of the benchmark. Its figures are meaningless. */
export const smokeSize: Size = {
  runs: 1,
  records: 50,
  warmup: 0.1,
  duration: 0.2,
  failure: { warmup: 0.1, duration: 3, target: 50 },
};
