/**
 * Measures how fast a ring change reaches all nodes (Dynamo §4.8.1), by gossip alone and with a
 * steward, which is a node that broadcasts (pushes) each change. The experiment runs in the
 * simulator with virtual time, and on threads with real time.
 *
 * The change increases the weight of one node. A node counts as knowing the change once it has
 * started to apply it, even if the new ring is not active yet.
 */

import type { ThreadHost } from '../../../workers/internal.ts';
import { openHost } from '../../../workers/internal.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import type { ActorAddress } from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import { defaultBackground } from '../../core/config/background.ts';
import type { Steward } from '../../core/config/cluster-options.ts';
import type { ClusterOptions } from '../../index.ts';
import type { ProposedChange } from '../../simulator/internal.ts';
import { resolveCommand, World } from '../../simulator/internal.ts';
import type { Series } from '../charts/line-chart.ts';
import {
  type ExperimentOptions,
  type ExperimentReport,
  failedChecks,
  reportProgress,
} from './experiment.ts';
import { median } from './measure/distribution.ts';

/** The delay of a message between any two nodes. */
const LATENCY_MS = 5;
const PARTITION_COUNT = 128;
/** The warm-up time, after which the timers of the nodes no longer fire in lockstep. */
const WARM_UP_MS = 2000;
/**
 * The cluster counts as idle when the nodes receive, on average, fewer messages than this within
 * {@link QUIET_MS}.
 */
const QUIET_COUNT_MAX = 20;
const QUIET_MS = 500;
const TIMEOUT_MS = 120_000;

/** The expected maximum number of gossip rounds for each doubling of the cluster size. */
const ROUNDS_MAX = 2;

/** The cluster sizes to measure, each with the number of runs whose median is reported. */
type Sizes = readonly (readonly [count: number, runCount: number])[];

interface ConvergenceScale {
  readonly simulated: Sizes;
  readonly onThreads: Sizes;
}

const fullScale: ConvergenceScale = {
  simulated: [
    [10, 7],
    [30, 7],
    [100, 3],
  ],
  // The largest cluster runs only once, because 100 nodes take longer to start than to converge.
  onThreads: [
    [10, 3],
    [30, 3],
    [100, 1],
  ],
};

/**
 * The median times in which a ring change reaches all nodes of a cluster, by gossip alone and when
 * one node broadcasts (pushes) it.
 */
interface Times {
  /** The number of nodes. */
  readonly count: number;
  readonly gossipMs: number;
  readonly pushMs: number;
}

interface Run {
  readonly count: number;
  readonly steward: Exclude<Steward, 'pinned'>;
  readonly seed: number;
}

/**
 * Runs the convergence experiment.
 * @param scale The cluster sizes and run counts, which tests reduce.
 */
export async function convergence(
  options: ExperimentOptions,
  scale = fullScale,
): Promise<ExperimentReport> {
  const { simulated, onThreads } = scale;
  const total = [...simulated, ...onThreads].reduce((sum, [, runs]) => sum + 2 * runs, 0);
  let doneCount = 0;
  /** Measures one cluster size with gossip alone and with a steward, and returns the medians of each time that `run` returns. */
  const measure = async ([count, runs]: Sizes[number], run: (run: Run) => Promise<number[]>) => {
    const results = { off: [] as number[][], auto: [] as number[][] };
    for (let index = 0; index < runs; index++) {
      for (const steward of ['off', 'auto'] as const) {
        results[steward].push(await run({ count, steward, seed: options.seed + index }));
        await reportProgress(options, ++doneCount / total);
      }
    }
    return results.off[0]!.map((_, column): Times => {
      const medianOf = (rows: number[][]) => Math.round(median(rows.map((row) => row[column]!)));
      return { count, gossipMs: medianOf(results.off), pushMs: medianOf(results.auto) };
    });
  };

  const [nodes, inForce, threads]: [Times[], Times[], Times[]] = [[], [], []];
  for (const size of simulated) {
    const [known, active] = await measure(size, simulate);
    nodes.push(known!);
    inForce.push(active!);
  }
  for (const size of onThreads) threads.push(...(await measure(size, runOnThreads)));
  return {
    table: tableOf(nodes, inForce, threads),
    notes: [
      'known: time until all nodes have learned of the change, in the simulator',
      'in force: time until the new ring is active on all nodes, in the simulator',
      'on threads: time until all nodes have learned of the change, on real threads',
    ],
    chart: {
      title: 'Time until all nodes learn of a ring change',
      x: { label: 'Nodes', scale: 'logarithmic' },
      y: { label: 'Time (ms)', scale: 'logarithmic' },
      series: [...seriesOf('in the simulator', nodes), ...seriesOf('on threads', threads)],
    },
    result: {
      latencyMs: LATENCY_MS,
      gossipPeriodMs: defaultBackground.gossipMs,
      nodes,
      inForce,
      threads,
    },
    deviations: nodes.flatMap(deviationsOf),
  };
}

function optionsOf({ count, steward, seed }: Run): ClusterOptions & { seed: number } {
  return {
    nodes: count,
    steward,
    seed,
    partitions: PARTITION_COUNT,
    requestTimeoutMs: TIMEOUT_MS,
    // Failure detection is slowed down, because no node fails and probes would be most of the work
    // of 100 nodes.
    background: { idleProbeMs: TIMEOUT_MS, downMs: 2 * TIMEOUT_MS },
  };
}

function changeOf(node: ActorAddress): ProposedChange {
  return { id: 1, request: { type: 'adjust', address: node, weight: 2, rack: null } };
}

async function simulate(run: Run): Promise<[knownMs: number, inForceMs: number]> {
  const world = new World(optionsOf(run));
  world.applyNetwork({ type: 'set-default', settings: { latencyMs: LATENCY_MS } });
  world.runUntil(WARM_UP_MS);
  const viewOf = (node: ActorAddress) => world.node(node).gossip.ring.current;
  const { epoch } = world.ring;
  const isInForce = (node: ActorAddress) => viewOf(node).settled.epoch > epoch;
  const isKnown = (node: ActorAddress) => viewOf(node).planned !== null || isInForce(node);
  /** Runs the simulation until the condition holds on all nodes, and returns the virtual time. */
  const reach = (isSo: (node: ActorAddress) => boolean): number => {
    const missing = [...world.nodes];
    world.runUntil(world.nowMs + TIMEOUT_MS, () => {
      while (missing.length > 0 && isSo(missing.at(-1)!)) missing.pop();
      return missing.length === 0;
    });
    return world.nowMs;
  };

  const settings = { timeoutMs: TIMEOUT_MS, signal: null };
  const [client] = world.clients;
  client!.startChangeRing(
    [changeOf(world.nodes[0]!)],
    settings,
    () => {},
    (error) => assert(false, error.message),
  );
  world.runUntil(world.nowMs + TIMEOUT_MS, () => world.nodes.some(isKnown));
  const startMs = world.nowMs;
  return [reach(isKnown) - startMs, reach(isInForce) - startMs];
}

async function runOnThreads(run: Run): Promise<[knownMs: number]> {
  const { host, environment, config } = await openHost({ ...optionsOf(run), durability: 'memory' });
  try {
    const latency = { type: 'set-default', settings: { latencyMs: LATENCY_MS } } as const;
    await host.applyNetwork(resolveCommand(latency, run.count));
    await untilQuiet(host);
    const settings = { timeoutMs: config.requestTimeoutMs, signal: null };
    await environment.client.changeRing([changeOf(host.nodes[0]!.address)], settings);
    const startMs = performance.now();
    const known = new Set<ActorAddress>();
    const { epoch } = environment.ring;
    while (known.size < run.count && host.membership.ring.epoch === epoch) {
      for (const { address, hasPlan } of await host.ringReports()) if (hasPlan) known.add(address);
      await hostTime.sleep(1);
    }
    return [performance.now() - startMs];
  } finally {
    await host.close();
  }
}

/** Waits until the burst of messages that follows the startup of the nodes has subsided. */
async function untilQuiet(host: ThreadHost): Promise<void> {
  for (let before = 0; ; ) {
    await hostTime.sleep(QUIET_MS);
    const stats = await host.stats();
    const count = stats.reduce((sum, { messageCount }) => sum + messageCount, 0);
    if (count - before < QUIET_COUNT_MAX * host.nodes.length) return;
    before = count;
  }
}

function tableOf(
  nodes: readonly Times[],
  inForce: readonly Times[],
  threads: readonly Times[],
): string[][] {
  const cellsOf = (times: Times | undefined) =>
    times === undefined ? ['-', '-'] : [String(times.gossipMs), String(times.pushMs)];
  const names = ['known', 'in force', 'on threads'];
  return [
    ['nodes', ...names.flatMap((name) => [`${name}: gossip ms`, `${name}: push ms`])],
    ...nodes.map((times, index) => [
      String(times.count),
      ...cellsOf(times),
      ...cellsOf(inForce[index]),
      ...cellsOf(threads.find(({ count }) => count === times.count)),
    ]),
  ];
}

function seriesOf(where: string, times: readonly Times[]): Series[] {
  if (times.length === 0) return [];
  const lines = [
    ['Gossip only', 'gossipMs'],
    ['Push from the steward', 'pushMs'],
  ] as const;
  return lines.map(([name, key]) => ({
    name: `${name}, ${where}`,
    points: times.map((entry) => [entry.count, Math.max(1, entry[key])]),
    hasMarks: true,
  }));
}

/**
 * Checks the convergence times against theory, because the paper gives no figures. In each gossip
 * round, every node that knows the ring change passes it to another node, so the number of informed
 * nodes should double.
 */
function deviationsOf({ count, gossipMs, pushMs }: Times): string[] {
  const gossipMsMax = ROUNDS_MAX * Math.log2(count) * defaultBackground.gossipMs;
  return failedChecks(
    [
      gossipMs > gossipMsMax,
      `With ${count} nodes, gossip took ${gossipMs} ms; expected at most ${Math.round(gossipMsMax)} ms.`,
    ],
    [
      pushMs > gossipMs,
      `With ${count} nodes, push took ${pushMs} ms, which is slower than gossip.`,
    ],
  );
}
