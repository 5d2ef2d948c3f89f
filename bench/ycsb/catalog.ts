/** The workloads and stores of `npm run bench -- ycsb`, and the settings that all of them share. */
import type { Prerequisites } from './prerequisites.ts';

/** The parts of the benchmark. Each one fills the block of the page that has its name. */
export const parts = {
  ycsb: 'workloads A to F on all stores, with data that fits in the caches',
  large: 'a map and SQLite with more data than their caches hold',
  faults: 'the large map during a slow disk, a kill, a restart and a join',
  scaling: 'clusters of several sizes whose nodes have a modeled capacity',
} as const;
export type PartName = keyof typeof parts;

/**
 * The operation mix of each workload, in the order in which they run. Those that insert come last, and E
 * precedes D, so that all stores begin their scans with the same records. In D, a faster store inserts
 * many more records. Ringlet flushes them once it is idle, which would slow down the scans of whichever
 * store is being measured then.
 */
export const workloads = {
  a: '50% reads, 50% updates',
  b: '95% reads, 5% updates',
  c: 'reads only',
  f: '50% reads, 50% read-modify-writes',
  e: '95% scans of up to 100 records, 5% inserts',
  d: '95% reads of recent records, 5% inserts',
} as const;
export type WorkloadName = keyof typeof workloads;

/** The workloads whose throughput depends on the flushes of Ringlet's write buffers. */
export const writeWorkloads: readonly WorkloadName[] = ['a', 'f'];

/** The number of concurrent operations in the comparison. */
export const CLIENT_COUNT = 64;

export type StoreName = `${'bucket' | 'map'}${'' | '-uncached'}` | 'sqlite' | 'redis' | 'etcd';

interface Store extends Prerequisites {
  readonly label: string;
}

export const stores: Readonly<Record<StoreName, Store>> = {
  bucket: { label: 'Ringlet bucket', packages: [] },
  'bucket-uncached': { label: 'Ringlet bucket, cache off', packages: [] },
  map: { label: 'Ringlet map', packages: [] },
  'map-uncached': { label: 'Ringlet map, cache off', packages: [] },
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
  readonly records: number;
  readonly largeRecords: number;
  /** The length of a write workload, which fills each node's write buffer about twice. */
  readonly operations: number;
  readonly largeOperations: number;
  /** The warm-up time of each store in one run of a workload. */
  readonly warmup: number;
  /** The measured time of each store in one run of a workload. */
  readonly duration: number;
  /** The length of a phase of the fault timeline. */
  readonly phase: number;
  /** The rate of the open loop during the faults, in operations per second. */
  readonly target: number;
}

export const fullSize: Size = {
  records: 10_000,
  largeRecords: 400_000,
  operations: 120_000,
  largeOperations: 360_000,
  warmup: 1,
  duration: 2,
  phase: 10,
  target: 1000,
};

/** The smallest size that exercises every part of the benchmark. Its figures are meaningless. */
export const smokeSize: Size = {
  records: 50,
  largeRecords: 200,
  operations: 100,
  largeOperations: 100,
  warmup: 0.02,
  duration: 0.05,
  phase: 1,
  target: 50,
};

/** The first workload of a comparison warms up this many times as long, for the JIT compiler. */
export const FIRST_WARMUP_FACTOR = 3;

/** The parts `large` and `scaling` have few sides, so they measure each this many times as long. */
export const LONG_RUN_FACTOR = 2;

/** The modeled limit of each node in the part `scaling`, in replica operations per second. */
export const NODE_CAPACITY = 500;
