/**
 * Section 6.3 of the Dynamo paper: how many versions of a shopping cart readers find, and why there is more than one.
 *
 * Runs in the simulator, over slow links. Nothing fails. A cart gets several versions when several programs change it at
 * the same time, without having seen each other's changes. The next change is based on all versions and leaves one.
 */
import { bucketPrefix, recordKey } from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import { Prng } from '../../core/base/prng.ts';
import { decodeVersionSet, partitionOf, siblingCount, vectorOf } from '../../sim/internal.ts';
import { type ExperimentOptions, type ExperimentReport, pause } from './experiment.ts';
import { SimulatedLoad } from './measure/simulated-load.ts';
import { drawDelayMs } from './measure/slow-links.ts';

const NODE_COUNT = 10;
const CART_COUNT = 10_000;
const CART = new Uint8Array(100);
/** The time between two changes, of any carts. */
const CHANGE_MS = 1;
/** After this many changes the experiment yields, so that Ctrl-C works. */
const BATCH_COUNT = 500;
/** The share of changes that several programs make at the same time to the same cart. */
const CONCURRENT_SHARE = 0.0005;
/** There are two such programs, a third one with this probability, then a fourth one with the same, and so on. */
const ONE_MORE_SHARE = 0.5;

/**
 * The percentage of reads that find one version, two, three and four. The paper prints the last three a hundred times
 * smaller. Then all four are far from adding up to 100 %. Taken as shares of 1 the last three nearly fit.
 */
const paper = [99.94, 0.057, 0.047, 0.009] as const;

/** At least this percentage of reads should find one version. */
const GOAL_PERCENT = 99.9;

interface Row {
  readonly versions: number;
  readonly reads: number;
  readonly percent: number;
  readonly paperPercent: number | null;
}

/**
 * Runs the experiment. It takes some ten seconds.
 *
 * @param changeCount The number of changes. Each begins with a read.
 */
export async function versions(
  options: ExperimentOptions,
  changeCount = 100_000,
  robotShare = CONCURRENT_SHARE,
): Promise<ExperimentReport> {
  const shop = new Shop(options.seed);
  const random = new Prng(options.seed).split('changes');
  for (let count = 0; count < changeCount; count++) {
    shop.change(random.int(CART_COUNT), random.chance(robotShare) ? drawProgramCount(random) : 1);
    if (count % BATCH_COUNT > 0) continue;
    shop.run();
    await pause(options, count / changeCount);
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

function drawProgramCount(random: Prng): number {
  let count = 2;
  while (random.chance(ONE_MORE_SHARE)) count++;
  return count;
}

/** The carts, and the programs that change them. */
class Shop {
  private readonly load: SimulatedLoad;
  private readonly random: Prng;
  /** The number of reads, by how many versions they found. */
  private readonly counts = new Map<number, number>();

  constructor(seed: number) {
    this.load = new SimulatedLoad({ nodes: NODE_COUNT, seed, durability: 'memory' });
    this.random = new Prng(seed).split('links');
  }

  /** Plans a change: the programs read the cart at the same time, and each writes its own changed version. */
  change(cart: number, programCount: number): void {
    const { world, nextMs } = this.load;
    const key = recordKey(bucketPrefix('carts'), `${cart}`);
    for (let count = 0; count < programCount; count++) {
      world.at(nextMs + drawDelayMs(this.random), () => this.readAndWrite(key));
    }
    this.load.nextMs += CHANGE_MS;
  }

  /** Runs until the next change is due. */
  run(): void {
    this.load.run();
  }

  /** Waits for all answers. @returns the number of reads, by how many versions they found */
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
      // The answer travels to the program, and the write travels back.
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

// -------------------------------------------------------------------------------------------- the report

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

/** Judges only the shape of the distribution, because the paper does not say how many programs there were. */
function deviationsOf(rows: readonly Row[]): string[] {
  const [one, ...more] = rows;
  return [
    ...(one!.percent < GOAL_PERCENT
      ? [`Only ${one!.percent}% of reads returned one version; expected at least ${GOAL_PERCENT}%.`]
      : []),
    ...(more.length === 0 ? ['No read returned more than one version.'] : []),
    ...more
      .filter(({ reads }, index) => reads > rows[index]!.reads)
      .map(
        ({ versions }) =>
          `Reads returned ${versions} versions more often than the next lower number of versions.`,
      ),
  ];
}
