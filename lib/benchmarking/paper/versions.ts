/**
 * Section 6.3 of the Dynamo paper: how many versions (siblings) a read of a shopping cart returns.
 *
 * The experiment runs in the simulator, with slow links and no failures. A cart gets siblings when
 * several writers update it concurrently. The next update is based on all siblings and replaces
 * them with one version.
 */
import { bucketPrefix, type RecordKey, recordKey } from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import { Prng } from '../../core/base/prng.ts';
import { decodeVersionSet, partitionOf, siblingCount, vectorOf } from '../../simulator/internal.ts';
import { type ExperimentOptions, type ExperimentReport, failedChecks } from './experiment.ts';
import { SimulatedLoad } from './measure/simulated-load.ts';
import { drawDelayMs } from './measure/slow-links.ts';

const NODE_COUNT = 10;
const CART_COUNT = 10_000;
const CART = new Uint8Array(100);
/** The time between two updates, over all carts. */
const CHANGE_MS = 1;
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
  const rows = rowsOf(await measure(options, changeCount, robotShare));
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

/**
 * Updates random shopping carts. The writers of an update read the cart concurrently, and each writes its own version.
 * @returns the number of reads of an existing cart, keyed by the number of versions that they returned
 */
async function measure(
  options: ExperimentOptions,
  changeCount: number,
  robotShare: number,
): Promise<Map<number, number>> {
  const { seed } = options;
  const load = new SimulatedLoad({ nodes: NODE_COUNT, seed, durability: 'memory' });
  const { world, settings } = load;
  const [changes, links] = [new Prng(seed).split('changes'), new Prng(seed).split('links')];
  const counts = new Map<number, number>();
  const onFailed = (error: Error) => assert(false, error.message);
  const readAndWrite = (key: RecordKey): void => {
    const partition = partitionOf(world.ring, key);
    const client = links.pick(world.clients);
    const onRead = ({ record }: { readonly record: Uint8Array | null }) => {
      if (record !== null) {
        const versions = siblingCount(decodeVersionSet(record));
        counts.set(versions, (counts.get(versions) ?? 0) + 1);
      }
      const context = vectorOf(record);
      const write = { value: CART, context, preferred: null, lastWriterWins: false };
      // The write arrives after two link delays, one for the read's response and one for the write
      // itself.
      const writeMs = world.nowMs + drawDelayMs(links) + drawDelayMs(links);
      world.at(writeMs, () => client.startPut(partition, key, write, settings, () => {}, onFailed));
    };
    client.startGet(partition, key, 'quorum', settings, onRead, onFailed);
  };
  await load.runAll(changeCount, options, () => {
    const key = recordKey(bucketPrefix('carts'), `${changes.int(CART_COUNT)}`);
    const writerCount = changes.chance(robotShare) ? drawWriterCount(changes) : 1;
    for (let count = 0; count < writerCount; count++)
      world.at(load.nextMs + drawDelayMs(links), () => readAndWrite(key));
    load.nextMs += CHANGE_MS;
  });
  return counts;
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
  return failedChecks(
    [
      one!.percent < GOAL_PERCENT,
      `Only ${one!.percent}% of reads returned one version; expected at least ${GOAL_PERCENT}%.`,
    ],
    [more.length === 0, 'No read returned more than one version.'],
    ...more.map(({ reads, versions }, index): [boolean, string] => [
      isSignificantlyMore(reads, rows[index]!.reads),
      `Reads returned ${versions} versions more often than the next lower number of versions.`,
    ]),
  );
}
