/**
 * Measures how much faster writes are if only one of the N replicas fsyncs before it responds
 * (Dynamo §5, §6.1).
 *
 * The experiment runs in the simulator, where durability can be set for each node. There are three
 * racks, and only the nodes of one rack fsync. The replicas of a key are in different racks, so
 * exactly one of them fsyncs. A different replica node coordinates the write and waits for any W
 * acknowledgments.
 */

import { type ActorAddress, nodeAddress } from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import { Prng } from '../../core/base/prng.ts';
import type { NodeOptions } from '../../index.ts';
import type { Series } from '../charts/line-chart.ts';
import type { ExperimentOptions, ExperimentReport } from './experiment.ts';
import {
  cellsOf,
  distribution,
  type Latency,
  percentileAxis,
  ratiosOf,
  summarize,
} from './measure/distribution.ts';
import { type ChooseWriter, SimulatedLoad, withLinkDelays } from './measure/simulated-load.ts';

const NODE_COUNT = 12;
/** The number of racks, which equals the replication factor N. */
const RACK_COUNT = 3;
/** The mean duration of an fsync. */
const SYNC_MS = 10;
/** The time between two writes. */
const WRITE_MS = 5;

const variants = [
  { durable: 'all', name: 'All three replicas fsync' },
  { durable: 'one', name: 'One replica fsyncs, and the write need not wait for it' },
  { durable: 'none', name: 'No replica fsyncs' },
] as const;
type Durable = (typeof variants)[number]['durable'];

interface Row extends Latency {
  /** The replicas that fsync before they respond. */
  readonly durable: Durable;
}

/**
 * Runs the durability experiment, which takes about ten seconds.
 * @param writeCount The number of writes for each of the three configurations.
 */
export async function durable(
  options: ExperimentOptions,
  writeCount = 20_000,
): Promise<ExperimentReport> {
  const rows: Row[] = [];
  const series: Series[] = [];
  for (const [index, { durable, name }] of variants.entries()) {
    const onProgress = (fraction: number) =>
      options.onProgress((index + fraction) / variants.length);
    const durationsMs = await measure(durable, writeCount, { ...options, onProgress });
    // The three durability configurations get the same random network delays, so that they differ
    // only in how many replicas fsync.
    const latenciesMs = withLinkDelays(durationsMs, new Prng(options.seed).split('journeys'));
    rows.push({ durable, ...summarize(latenciesMs) });
    series.push({ name, points: distribution(latenciesMs), hasMarks: true });
  }
  const ratios = ratiosOf(rows[0]!, rows[1]!);
  return {
    table: [
      ['synced copies', 'write: mean ms', 'write: p99.9 ms'],
      ...rows.map((row) => [row.durable, ...cellsOf(row)]),
    ],
    chart: {
      title: `Write latency by number of replicas that fsync, ${NODE_COUNT} nodes, N=3 W=2`,
      x: percentileAxis,
      y: { label: 'Latency (ms)', scale: 'logarithmic' },
      series,
    },
    result: { nodes: NODE_COUNT, syncMs: SYNC_MS, rows, ratios },
    deviations: Object.entries(ratios)
      .filter(([, ratio]) => ratio <= 1)
      .map(
        ([name]) =>
          `The ${name === 'mean' ? name : 'p99.9'} write latency is no lower with one replica that fsyncs than with three.`,
      ),
  };
}

async function measure(
  durable: Durable,
  writeCount: number,
  options: ExperimentOptions,
): Promise<readonly number[]> {
  const { seed } = options;
  const nodes = Array.from({ length: NODE_COUNT }, (_, index): NodeOptions => {
    return { id: `node-${index}`, rack: `rack-${rackOf(nodeAddress(index))}` };
  });
  const isSynced = (node: ActorAddress) =>
    durable === 'all' || (durable === 'one' && rackOf(node) === 0);
  const load = new SimulatedLoad({
    nodes,
    seed,
    syncMs: SYNC_MS,
    durabilityOf: (id) =>
      isSynced(nodeAddress(nodes.findIndex((node) => node.id === id))) ? 'full' : 'normal',
  });
  const random = new Prng(seed).split('requests');
  const chooseWriter: ChooseWriter = (owners) => {
    const others = owners.filter((node) => !isSynced(node));
    assert(durable !== 'one' || others.length === RACK_COUNT - 1, 'one copy is synced');
    return random.pick(others.length > 0 ? others : owners);
  };
  const durationsMs: number[] = [];
  await load.runAll(writeCount, options, () =>
    load.request('write', random, WRITE_MS, (ms) => durationsMs.push(ms), chooseWriter),
  );
  return durationsMs;
}

function rackOf(node: ActorAddress): number {
  return node % RACK_COUNT;
}
