/**
 * Section 6.3 of the Dynamo paper: how many versions (siblings) a read of a shopping cart returns.
 *
 * The experiment runs in the simulator, with slow links and no failures. A cart gets siblings when
 * several writers update it concurrently. The next update is based on all siblings and replaces
 * them with one version.
 */
import { bucketPrefix, recordKey } from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import { Prng } from '../../core/base/prng.ts';
import { decodeVersionSet, partitionOf, siblingCount, vectorOf } from '../../sim/internal.ts';
import { type ExperimentOptions, type ExperimentReport, reportProgress } from './experiment.ts';
import { SimulatedLoad } from './measure/simulated-load.ts';
import { drawDelayMs } from './measure/slow-links.ts';

const NODE_COUNT = 10;
const CART_COUNT = 10_000;
const CART = new Uint8Array(100);
/** The time between two updates, over all carts. */
const CHANGE_MS = 1;
/** The experiment yields to the event loop after this many updates, so that Ctrl-C works. */
const BATCH_COUNT = 500;
/** The fraction of updates in which several writers change the same cart concurrently. */
const CONCURRENT_FRACTION = 0.0005;
/** A concurrent update has two writers, and gains each further writer with this probability. */
const EXTRA_WRITER_PROBABILITY = 0.5;

/**
 * The paper's percentages of reads that return one, two, three and four versions. The paper prints
 * the last three 100 times smaller, which leaves the total well short of 100%. Read as fractions of
 * 1, they nearly add up.
 */
const paper = [99.94, 0.057, 0.047, 0.009] as const;

/** The expected minimum percentage of reads that return one version. */
const GOAL_PERCENT = 99.9;

/** The number of standard deviations by which two counts must differ to rule out chance. */
const SIGMA_COUNT = 3;

interface Row {
  readonly versions: number;
  readonly reads: number;
  readonly percent: number;
  readonly paperPercent: number | null;
}

/**
 * Runs the sibling experiment, which takes about ten seconds.
 * @param changeCount The number of updates, each of which begins with a read.
 */
export async function versions(
  options: ExperimentOptions,
  changeCount = 100_000,
  robotShare = CONCURRENT_FRACTION,
): Promise<ExperimentReport> {
  const shop = new Shop(options.seed);
  const random = new Prng(options.seed).split('changes');
  for (let count = 0; count < changeCount; count++) {
    shop.change(random.int(CART_COUNT), random.chance(robotShare) ? drawWriterCount(random) : 1);
    if (count % BATCH_COUNT > 0) continue;
    shop.run();
    await reportProgress(options, count / changeCount);
  }
  const rows = rowsOf(shop.finish());
  return {
    table: [
      ['versions', 'reads', 'reads %', 'paper %'],
      ...rows.map(({ versions, reads, percent, paperPercent }) => [
        ...[`${versions}`, `${reads}`, percent.toFixed(3), paperPercent?.toFixed(3) ?? '-'],
      ]),
    ],
    chart: {
      title: 'Number of cart versions (siblings) returned by a read',
      x: { label: 'Versions', scale: 'linear' },
      y: { label: 'Reads (%)', scale: 'logarithmic' },
      series: [
        {
          name: 'Ringlet, with concurrent writers',
          points: rows.map(({ versions, percent }) => [versions, percent] as const),
          hasMarks: true,
          reference: paper.map((percent, index) => [index + 1, percent] as const),
        },
      ],
      referenceName: 'The Dynamo paper, section 6.3',
    },
    result: { nodes: NODE_COUNT, robotShare, goalPercent: GOAL_PERCENT, rows },
    deviations: deviationsOf(rows),
  };
}

function drawWriterCount(random: Prng): number {
  let count = 2;
  while (random.chance(EXTRA_WRITER_PROBABILITY)) count++;
  return count;
}

/** A simulated cluster with shopping carts, and the writers that update them. */
class Shop {
  private readonly load: SimulatedLoad;
  private readonly random: Prng;
  /** The number of reads, keyed by the number of versions that they returned. */
  private readonly counts = new Map<number, number>();

  constructor(seed: number) {
    this.load = new SimulatedLoad({ nodes: NODE_COUNT, seed, durability: 'memory' });
    this.random = new Prng(seed).split('links');
  }

  /**
   * Schedules an update in which the writers read the cart concurrently and each writes its own
   * version.
   */
  change(cart: number, writerCount: number): void {
    const { world, nextMs } = this.load;
    const key = recordKey(bucketPrefix('carts'), `${cart}`);
    for (let count = 0; count < writerCount; count++) {
      world.at(nextMs + drawDelayMs(this.random), () => this.readAndWrite(key));
    }
    this.load.nextMs += CHANGE_MS;
  }

  /** Runs the simulation until the next update is due. */
  run(): void {
    this.load.run();
  }

  /**
   * Runs the simulation until all requests have completed.
   * @returns the number of reads, keyed by the number of versions that they returned
   */
  finish(): ReadonlyMap<number, number> {
    this.load.finish();
    return this.counts;
  }

  private readAndWrite(key: ReturnType<typeof recordKey>): void {
    const { random } = this;
    const { world, settings } = this.load;
    const partition = partitionOf(world.ring, key);
    const client = random.pick(world.clients);
    const onFailed = (error: Error) => assert(false, error.message);
    const onRead = ({ record }: { readonly record: Uint8Array | null }) => {
      this.count(record);
      const write = {
        value: CART,
        context: vectorOf(record),
        preferred: null,
        lastWriterWins: false,
      };
      // The write arrives after two link delays, one for the read's response and one for the write
      // itself.
      const writeMs = world.nowMs + drawDelayMs(random) + drawDelayMs(random);
      world.at(writeMs, () => client.startPut(partition, key, write, settings, () => {}, onFailed));
    };
    client.startGet(partition, key, 'quorum', settings, onRead, onFailed);
  }

  /** Counts a read, unless the cart has no version yet. */
  private count(record: Uint8Array | null): void {
    if (record === null) return;
    const versions = siblingCount(decodeVersionSet(record));
    this.counts.set(versions, (this.counts.get(versions) ?? 0) + 1);
  }
}

function rowsOf(counts: ReadonlyMap<number, number>): Row[] {
  const total = [...counts.values()].reduce((sum, count) => sum + count, 0);
  return [...counts]
    .sort(([a], [b]) => a - b)
    .map(([versions, reads]) => ({
      versions,
      reads,
      percent: Math.round((reads / total) * 100_000) / 1000,
      paperPercent: paper[versions - 1] ?? null,
    }));
}

/**
 * Compares two counts of rare events, such as 8 reads with 7. They follow Poisson distributions, so
 * the variance of their difference is their sum.
 */
function isSignificantlyMore(count: number, other: number): boolean {
  return count - other > SIGMA_COUNT * Math.sqrt(count + other);
}

/**
 * Checks only the shape of the distribution, because the paper does not say how many concurrent
 * writers it had.
 */
export function deviationsOf(rows: readonly Omit<Row, 'paperPercent'>[]): string[] {
  const [one, ...more] = rows;
  return [
    ...(one!.percent < GOAL_PERCENT
      ? [`Only ${one!.percent}% of reads returned one version; expected at least ${GOAL_PERCENT}%.`]
      : []),
    ...(more.length === 0 ? ['No read returned more than one version.'] : []),
    ...more
      .filter(({ reads }, index) => isSignificantlyMore(reads, rows[index]!.reads))
      .map(
        ({ versions }) =>
          `Reads returned ${versions} versions more often than the next lower number of versions.`,
      ),
  ];
}
