/**
 * The parts and goals of the standard suite that measure the overhead for an application that
 * embeds a cluster. They cover idle CPU usage, CPU time at 500 and 2,000 requests/s compared with
 * SQLite and LMDB, memory, and write amplification.
 */

import { formatCount, round } from '../../lib/terminal/output.ts';
import type { Goal } from '../harness/goals.ts';
import {
  type MetricName,
  median,
  type Row,
  rowTitle,
  type Settings,
} from '../harness/measurement.ts';
import type { Part } from '../harness/suite.ts';
import { hasClients } from '../peers/presence.ts';
import type { StoreName } from './stores.ts';

const KEY_COUNT = 20_000;
const ITEM_COUNTS = [100_000, 200_000];
/**
 * The two data set sizes that `host.growth` compares. The smaller one fits in the write buffers of
 * five nodes, and the larger one does not.
 */
const FEW_KEYS = 250_000;
const MORE_KEYS = 1_250_000;
/**
 * Enough puts for each of five nodes to flush its write buffer of 262,144 records twice, with three
 * replicas per record.
 */
const GROWTH_PUT_COUNT = 875_000;

/** The request rate at which the summary reports the CPU time per put. */
const PER_SECOND = 2000;

interface HostPart extends Part {
  /** The `--only` names that select this part. */
  readonly names: readonly ('host' | 'rest' | 'rates' | 'memory' | 'growth' | 'disks')[];
}

interface HostOptions {
  readonly seconds: number;
  readonly scaled: (count: number) => number;
  /** True to measure the built package, false for the sources. */
  readonly isBuilt: boolean;
}

export function hostParts({ seconds, scaled, isBuilt }: HostOptions): HostPart[] {
  const keys = scaled(KEY_COUNT);
  const rates = (
    store: StoreName,
    durability: 'full' | 'normal',
    operations: readonly string[],
  ): HostPart => ({
    names: ['host', 'rates'],
    label: `fixed request rate, ${store === 'nothing' ? 'no store' : store}, durability ${durability}`,
    // This trial has many phases, so each phase is shortened.
    trial: {
      file: '../host/rates.ts',
      options: { store, durability, operations, keys, seconds: seconds / 2 },
    },
  });
  const once = (part: HostPart): HostPart => ({ ...part, isOnce: true });
  return [
    // The idle cluster is measured in one long phase, because it takes seconds to settle and its
    // background work is infrequent.
    once({
      names: ['host', 'rest'],
      label: 'idle cluster',
      trial: {
        file: '../host/rest.ts',
        options: { keys, seconds: seconds * 4, settleSeconds: seconds * 4 },
      },
    }),
    { ...rates('cluster', 'full', ['put']), names: ['host', 'rates', 'disks'] },
    { ...rates('two disks', 'full', ['put']), names: ['disks'] },
    rates('cluster', 'normal', ['put', 'get', 'change']),
    rates('nothing', 'normal', ['request']),
    once(rates('SQLite', 'full', ['put'])),
    once(rates('SQLite', 'normal', ['put', 'get'])),
    ...(hasLmdb() ? [once(rates('lmdb', 'normal', ['put', 'get']))] : []),
    once({
      names: ['host', 'memory'],
      label: 'process memory',
      trial: {
        file: '../host/memory.ts',
        options: { itemCounts: ITEM_COUNTS.map(scaled), settleSeconds: seconds / 3, isBuilt },
      },
    }),
    once({
      names: ['growth'],
      label: 'puts with few and with many keys',
      trial: {
        file: '../host/growth.ts',
        options: { keyCounts: [FEW_KEYS, MORE_KEYS].map(scaled), puts: scaled(GROWTH_PUT_COUNT) },
      },
    }),
  ];
}

function hasLmdb(): boolean {
  return hasClients('lmdb');
}

/** Returns a warning if LMDB is skipped because it is not installed. */
export function remarksOnStores(): string[] {
  if (hasLmdb()) return [];
  return [
    'LMDB was skipped because it is not installed. Run `npm ci --ignore-scripts` in bench/peers to install it.',
  ];
}

/**
 * The fraction of the target rate that a valid measurement must reach. Delayed requests share
 * wakeups and fsyncs, which understates the cost of each.
 */
const RATE_FRACTION_MIN = 0.95;

/**
 * Returns a warning for each measurement that missed its target rate because the machine was busy
 * or the store was too slow.
 */
export function remarksOnRates(rows: readonly Row[]): string[] {
  return rows.flatMap(({ name, settings, figures }) => {
    const { perSecond, store, durability } = settings;
    const reached = median(figures.opsPerSecond ?? []);
    if (perSecond === undefined || reached >= Number(perSecond) * RATE_FRACTION_MIN) return [];
    const counts = `${formatCount(reached)} of ${formatCount(Number(perSecond))} ops/s`;
    return [
      `${rowTitle(name)}, ${store}, durability ${durability}: reached only ${counts}, so its figures are not valid.`,
    ];
  });
}

export interface HostSummary {
  /** The CPU usage of an idle cluster, as a percentage of one core. */
  readonly restPercent: number;
  /**
   * The CPU time of all threads per put at 2,000 puts/s with durability `full`, or NaN if that rate
   * was not reached.
   */
  readonly putMicros: number;
  readonly putNormalMicros: number;
  /** The CPU time per put on two disks relative to one disk, with durability `full`. */
  readonly twoDisks: number;
  /** The resident set size of a process with an empty cluster. */
  readonly processMegabytes: number;
  /** The bytes written per put with 1,250,000 keys relative to 250,000 keys. */
  readonly growth: number;
}

/**
 * Summarizes the results of the embedding benchmarks.
 * @param value Looks up the median of a metric.
 */
export function summarizeHost(
  value: (name: string, metric: MetricName, settings?: Settings) => number,
): HostSummary {
  const cpuOfPut = (durability: string, store: StoreName = 'cluster') => {
    const settings = { store, durability, perSecond: PER_SECOND };
    const rate = value('put at a rate', 'opsPerSecond', settings);
    if (rate < PER_SECOND * RATE_FRACTION_MIN) return Number.NaN;
    return value('put at a rate', 'cpuMicros', settings);
  };
  const writtenWith = (keys: number) => value('put of a random key', 'writtenBytes', { keys });
  return {
    restPercent: value('at rest', 'corePercent'),
    putMicros: cpuOfPut('full'),
    putNormalMicros: cpuOfPut('normal'),
    twoDisks: round(cpuOfPut('full', 'two disks') / cpuOfPut('full'), 2),
    processMegabytes: value('process with a cluster', 'processMegabytes', { items: 0 }),
    growth: round(writtenWith(MORE_KEYS) / writtenWith(FEW_KEYS), 2),
  };
}

export const hostGoals: readonly Goal[] = [
  { name: 'host.restPercent', atMost: 0.2, what: 'idle CPU usage, % of a core' },
  { name: 'host.twoDisks', atMost: 1, what: 'CPU time per put on two disks relative to one' },
  {
    name: 'host.processMegabytes',
    atMost: 95,
    what: 'process memory (RSS) with an empty cluster, MB',
  },
  {
    name: 'host.growth',
    atMost: 2,
    what: 'bytes written per put with 1.25 million keys relative to 250,000',
  },
];
