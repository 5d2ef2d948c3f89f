/**
 * Table 2 of the Dynamo paper (§6.4): the latency of client-driven coordination, in which the
 * client chooses the coordinator, and of server-driven coordination, in which a load balancer picks
 * any node.
 *
 * The coordinators' time is measured in the simulator, with the real nodes and client library. The
 * link delays between application and coordinator are added afterwards. A client-driven request
 * crosses one link. A server-driven request crosses one link to the load balancer, one to a random
 * node, and a third if that node forwards it.
 */

import { clientAddress, type RequestId } from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import { Prng } from '../../core/base/prng.ts';
import { NO_RULE } from '../../core/base/quorum-size.ts';
import type { ObservedEnvelope } from '../../simulator/internal.ts';
import { clientGet, MessageKind } from '../../simulator/internal.ts';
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
import {
  type LoadOperation,
  loadOperations,
  SimulatedLoad,
  withLinkDelays,
} from './measure/simulated-load.ts';
import { drawDelayMs } from './measure/slow-links.ts';

const NODE_COUNT = 30;
/** The replication factor N. */
const REPLICATION_FACTOR = 3;
/**
 * The time between two requests. Its value does not affect the result, because simulated nodes take
 * no CPU time.
 */
const REQUEST_MS = 0.5;
/** The time that the load balancer adds to a request, and again to its response. */
const BALANCER_MS = 0.2;

/** The factors by which client-driven coordination is expected to lower the latency. */
const goal = { mean: 2.1, p999: 2.2 } as const;

/**
 * The kinds of request that are measured. A replica node of the key coordinates `read` and `write`,
 * and a random node coordinates `read anywhere`.
 */
const tasks = ['read', 'write', 'read anywhere'] as const;
type Task = (typeof tasks)[number];

/** A combination of routing method and operation, which gives one row of the table. */
interface Scenario {
  readonly coordination: 'server-driven' | 'any node reads' | 'client-driven';
  readonly operation: LoadOperation;
  readonly name: string;
  readonly paper: Latency | null;
}

const scenarios: readonly Scenario[] = [
  {
    coordination: 'server-driven',
    operation: 'read',
    name: 'Server-driven reads: via load balancer and random node to a replica',
    paper: { meanMs: 3.9, p999Ms: 68.9 },
  },
  {
    coordination: 'server-driven',
    operation: 'write',
    name: 'Server-driven writes',
    paper: { meanMs: 4.02, p999Ms: 68.5 },
  },
  {
    coordination: 'any node reads',
    operation: 'read',
    name: 'Reads by any node: via load balancer to a random node',
    paper: null,
  },
  {
    coordination: 'client-driven',
    operation: 'read',
    name: 'Client-driven reads: directly to a replica',
    paper: { meanMs: 1.55, p999Ms: 30.4 },
  },
  {
    coordination: 'client-driven',
    operation: 'write',
    name: 'Client-driven writes',
    paper: { meanMs: 1.9, p999Ms: 30.4 },
  },
];

type Row = Pick<Scenario, 'coordination' | 'operation' | 'paper'> & Latency;

/**
 * Runs the coordination experiment, which takes about 20 seconds.
 * @param requestCount The number of simulated requests.
 */
export async function table2(
  options: ExperimentOptions,
  requestCount = 120_000,
): Promise<ExperimentReport> {
  const coordinationMs = await measure(options, requestCount);
  const random = new Prng(options.seed).split('journeys');
  const rows: Row[] = [];
  const series: Series[] = [];
  for (const scenario of scenarios) {
    const drawMs = () => drawTravelMs(scenario, random);
    const { coordination, operation, name, paper } = scenario;
    const task = coordination === 'any node reads' ? 'read anywhere' : operation;
    const latenciesMs = withLinkDelays(coordinationMs[task], random, drawMs);
    rows.push({ coordination, operation, ...summarize(latenciesMs), paper });
    const reference = paper === null ? [] : ([[1000, paper.p999Ms]] as const);
    series.push({ name, points: distribution(latenciesMs), hasMarks: true, reference });
  }
  const ratios = loadOperations.map((operation) => ratioOf(rows, operation));
  return {
    table: tableOf(rows),
    chart: {
      title: `Client-driven and server-driven coordination, ${NODE_COUNT} nodes, N=3 R=2 W=2`,
      x: percentileAxis,
      y: { label: 'Latency (ms)', scale: 'logarithmic' },
      series,
      referenceName: 'The Dynamo paper (p99.9 from Table 2)',
    },
    result: { nodes: NODE_COUNT, goal, rows, ratios },
    deviations: ratios.flatMap(deviationsOf),
  };
}

/** Samples the round-trip network delay between the application and the coordinator. */
function drawTravelMs({ coordination }: Scenario, random: Prng): number {
  const isBalanced = coordination !== 'client-driven';
  const isHandedOn =
    coordination === 'server-driven' && !random.chance(REPLICATION_FACTOR / NODE_COUNT);
  let travelMs = isBalanced ? 2 * BALANCER_MS : 0;
  const linkCount = 1 + (isBalanced ? 1 : 0) + (isHandedOn ? 1 : 0);
  for (let link = 0; link < 2 * linkCount; link++) travelMs += drawDelayMs(random);
  return travelMs;
}

/**
 * Measures how long coordinators take for each kind of request, without the network delay to the
 * application.
 */
async function measure(
  options: ExperimentOptions,
  requestCount: number,
): Promise<Readonly<Record<Task, readonly number[]>>> {
  const { seed } = options;
  const durationsMs: Record<Task, number[]> = { read: [], write: [], 'read anywhere': [] };
  /** The start times of the in-flight reads that random nodes coordinate. */
  const readsAnywhere = new Map<RequestId, number>();
  const onMessage = ({ message, timeMs }: ObservedEnvelope): void => {
    if (message.kind !== MessageKind.ClientGetReply) return;
    const startMs = readsAnywhere.get(message.requestId);
    if (readsAnywhere.delete(message.requestId))
      durationsMs['read anywhere'].push(timeMs - startMs!);
  };
  const observer = { onMessage };
  const load = new SimulatedLoad({ nodes: NODE_COUNT, seed, durability: 'memory', observer });
  const random = new Prng(seed).split('requests');
  let nextRequestId = 1;
  await load.runAll(requestCount, options, () => {
    const task = random.pick(tasks);
    if (task !== 'read anywhere')
      return load.request(task, random, REQUEST_MS, (ms) => durationsMs[task].push(ms));
    const requestId = nextRequestId++ as RequestId;
    load.world.at(load.nextMs, () => {
      readsAnywhere.set(requestId, load.world.nowMs);
      readAnywhere(load, requestId, random);
    });
    load.nextMs += REQUEST_MS;
  });
  assert(readsAnywhere.size === 0, 'every read is answered');
  return durationsMs;
}

/** Injects a read into a random node as a message, because the client library would choose a replica node. */
function readAnywhere(load: SimulatedLoad, requestId: RequestId, random: Prng): void {
  const { world, settings } = load;
  const { n, r, pr, strict } = settings.replication;
  const message = clientGet({
    requestId,
    ...load.drawKey(random),
    replicationFactor: n,
    readQuorum: r,
    quorumRule: NO_RULE,
    primaryQuorum: pr,
    isStrict: strict,
    zone: null,
    fanout: 'quorum',
    timeoutMs: settings.timeoutMs,
    required: [],
    ringEpoch: world.ring.epoch,
  });
  world.inject({ source: clientAddress(0), target: random.pick(world.nodes), message });
}

/** Divides the server-driven latency by the client-driven latency. */
function ratioOf(rows: readonly Row[], operation: LoadOperation) {
  const latencyOf = (coordination: Scenario['coordination']) =>
    rows.find((row) => row.coordination === coordination && row.operation === operation)!;
  return { operation, ...ratiosOf(latencyOf('server-driven'), latencyOf('client-driven')) };
}

function tableOf(rows: readonly Row[]): string[][] {
  const cells = (latency: Latency | null) => (latency === null ? ['-', '-'] : cellsOf(latency));
  return [
    ['coordination', 'operation', 'mean ms', 'p99.9 ms', 'paper: mean ms', 'paper: p99.9 ms'],
    ...rows.map((row) => [row.coordination, row.operation, ...cells(row), ...cells(row.paper)]),
  ];
}

function deviationsOf(ratio: ReturnType<typeof ratioOf>): string[] {
  return (['mean', 'p999'] as const)
    .filter((name) => ratio[name] < goal[name])
    .map(
      (name) =>
        `Server-driven ${ratio.operation}s have ${ratio[name]}× the ${name === 'mean' ? name : 'p99.9'} latency of client-driven ones; expected at least ${goal[name]}×.`,
    );
}
