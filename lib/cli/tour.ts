/**
 * `ringlet tour`, the demo that `npm start` runs. It partitions the network and kills a node while
 * clients write, and finally verifies that no acknowledged write was lost.
 *
 * Clients add unique numbers to baskets and record the acknowledged ones. A full basket is replaced
 * by a new one, so that values stay small. At the end, the tour reads every basket and checks that
 * it contains its recorded numbers.
 */
import { hostTime } from '../../workers/system/host-time.ts';
import { shortList } from '../core/base/short-list.ts';
import { applyFault, type FaultTarget } from '../faults/apply-fault.ts';
import type { Fault } from '../faults/fault.ts';
import { ExitStatus } from '../terminal/exit.ts';
import { addCounts, Latencies, type OperationSummary } from '../terminal/latencies.ts';
import { type ClusterArguments, clusterOptionsOf, clusterSettings } from '../terminal/options.ts';
import { formatCount, formatMs, formatTable, type Output, plural } from '../terminal/output.ts';
import { showProgress } from '../terminal/progress.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';
import { basketCodec, mergeBaskets, Shoppers } from './demo/shoppers.ts';

/** The options of `ringlet tour`, as parsed by Commander. */
export interface TourArguments extends ClusterArguments {
  readonly seconds: number;
  readonly clients: number;
}

/** With two threads, the tour exercises messages both within a thread and between threads. */
const THREADS_DEFAULT = 2;

/**
 * A busy machine needs a timeout of several hundred milliseconds. With a much longer one, clients
 * would spend most of the network partition waiting.
 */
const REQUEST_TIMEOUT_MS = 1000;

/** The explanations of the expected errors. Other errors are shown by their codes. */
const errorTexts: Readonly<Record<string, string>> = {
  RINGLET_TIMEOUT: `timed out after ${REQUEST_TIMEOUT_MS} ms`,
  RINGLET_QUORUM_UNMET: `did not reach a quorum of replicas within ${REQUEST_TIMEOUT_MS} ms`,
};

interface Phase {
  /** The key of the phase in the output of `--json`. */
  readonly name: string;
  /** The label of the phase in the table of results. */
  readonly title: string;
  /** A headline and an explanation, which are printed when the phase begins. */
  readonly narration: readonly string[];
  /** The phase's fraction of the tour's duration. */
  readonly fraction: number;
  /** The fault that is injected or removed at the start of the phase. */
  readonly fault?: Fault;
}

/**
 * Returns a partition that separates the first 40% of the nodes (two of five) from the others, or
 * `null` for a single node.
 */
function minoritySplit(nodeIds: readonly string[]): (readonly string[])[] | null {
  if (nodeIds.length < 2) return null;
  const size = Math.max(1, Math.floor((nodeIds.length * 2) / 5));
  return [nodeIds.slice(0, size), nodeIds.slice(size)];
}

function phasesOf(nodeIds: readonly string[]): readonly Phase[] {
  const cut = minoritySplit(nodeIds);
  const sides = cut?.map((ids) => shortList(ids)) ?? null;
  const node = nodeIds[Math.floor(nodeIds.length / 2)]!;
  return [
    {
      name: 'all is well',
      title: 'healthy',
      narration: ['All nodes are healthy.'],
      fraction: 0.2,
    },
    {
      name: 'links cut',
      title: 'network partitioned',
      narration:
        sides === null
          ? ['A single node cannot be partitioned, so the network stays healthy.']
          : [
              `Network partition: ${sides.join(' cannot reach ')}.`,
              'Clients still reach both sides, and both sides accept writes. A cart',
              'that changes on both sides now has two versions, called siblings.',
            ],
      fraction: 0.2,
      ...(cut !== null && { fault: { type: 'partition', groups: cut } }),
    },
    {
      name: 'healed',
      title: 'network healed',
      narration:
        sides === null
          ? []
          : [
              'The network is healed.',
              'The two sides exchange the writes that they missed. A client that',
              'reads a cart with siblings merges them, so that no item is dropped.',
            ],
      fraction: 0.15,
      fault: { type: 'heal' },
    },
    {
      name: 'a node down',
      title: `node ${node} down`,
      narration: [
        `Node ${node} is killed.`,
        ...(sides === null
          ? ['There is no other node, so requests fail.']
          : [
              'The other nodes serve its keys and store the writes that it misses',
              'as hints (hinted handoff).',
            ]),
      ],
      fraction: 0.25,
      fault: { type: 'kill', names: [node] },
    },
    {
      name: 'restarted',
      title: `node ${node} restarted`,
      narration: [
        `Node ${node} is restarted.`,
        ...(sides === null ? [] : ['The other nodes deliver their hints, and it catches up.']),
      ],
      fraction: 0.2,
      fault: { type: 'restart', names: [node] },
    },
  ];
}

interface PhaseResult {
  readonly name: string;
  readonly title: string;
  readonly total: OperationSummary;
  /** The number of errors, keyed by error code. */
  readonly errorsByCode: Readonly<Record<string, number>>;
}

/** The result of the tour, as `--json` prints it. */
interface Outcome {
  readonly phases: Readonly<Record<string, OperationSummary>>;
  readonly operations: number;
  readonly errors: number;
  readonly errorsByCode: Readonly<Record<string, number>>;
  readonly siblingsResolved: number;
  readonly indefinite: number;
  readonly acknowledged: number;
  readonly lost: number;
}

export async function tour(given: TourArguments, terminal: Terminal): Promise<ExitStatus> {
  const { output } = terminal;
  const options = {
    ...clusterOptionsOf(given),
    threads: given.threads ?? Math.min(THREADS_DEFAULT, given.nodes ?? THREADS_DEFAULT),
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
  };
  return withCluster(options, terminal, async (cluster) => {
    const { config } = cluster;
    const { n, w } = config.replication;
    const nodes = `${plural(config.nodes.length, 'node')} (${shortList(cluster.nodeIds)})`;
    output.say(`Ringlet is running a cluster of ${nodes} in this process.`);
    output.say(`It stores shopping carts, with ${plural(n, 'replica')} of each cart. A write is`);
    output.say(`acknowledged as soon as it is stored on ${plural(w, 'node')}.`);
    output.say();
    output.say(
      `For ${plural(given.seconds, 'second')}, ${plural(given.clients, 'client')} will read carts and add items while the tour`,
    );
    output.say('injects failures. Then it checks that no acknowledged write was lost.');
    output.say();
    const store = cluster.bucket('baskets', { codec: basketCodec, resolve: mergeBaskets });
    const shoppers = new Shoppers(store, config.seed, terminal.signal);
    const results = await runPhases(phasesOf(cluster.nodeIds), given, shoppers, cluster, output);
    const { siblingsResolved, indefinite, writes: acknowledged } = shoppers.store.counts;
    const outcome: Outcome = {
      phases: Object.fromEntries(results.map(({ name, total }) => [name, total])),
      operations: results.reduce((sum, { total }) => sum + total.operations, 0),
      errors: results.reduce((sum, { total }) => sum + total.errors, 0),
      errorsByCode: addCounts(results.map(({ errorsByCode }) => errorsByCode)),
      siblingsResolved,
      indefinite,
      acknowledged,
      lost: await shoppers.countLost(),
    };
    report(results, outcome, output);
    output.result({ ...outcome, settings: clusterSettings(config) });
    return outcome.lost === 0 && acknowledged > 0 ? ExitStatus.Ok : ExitStatus.Failed;
  });
}

/** Runs the clients through all phases, the last of which leaves no fault. */
async function runPhases(
  phases: readonly Phase[],
  given: TourArguments,
  shoppers: Shoppers,
  cluster: FaultTarget,
  output: Output,
): Promise<PhaseResult[]> {
  const results: PhaseResult[] = [];
  const totalMs = given.seconds * 1000;
  const started = performance.now();
  const progress = showProgress('tour', given.seconds, () =>
    Math.floor((performance.now() - started) / 1000),
  );
  const shopping = shoppers.shop(given.clients);
  try {
    for (const { name, title, narration, fraction, fault } of phases) {
      if (fault !== undefined) await applyFault(fault, cluster);
      const startMs = performance.now();
      const time = `${((startMs - started) / 1000).toFixed(1)} s`;
      for (const [index, line] of narration.entries()) {
        output.say(`${(index === 0 ? time : '').padStart(8)}  ${line}`);
      }
      const latencies = new Latencies();
      shoppers.latencies = latencies;
      await Promise.race([hostTime.sleep(totalMs * fraction), shopping]);
      const total = latencies.total((performance.now() - startMs) / 1000);
      results.push({ name, title, total, errorsByCode: latencies.errorsByCode() });
    }
  } finally {
    shoppers.stop();
    progress.stop();
    await shopping;
  }
  return results;
}

function report(results: readonly PhaseResult[], outcome: Outcome, output: Output): void {
  const { errorsByCode, siblingsResolved, acknowledged, lost } = outcome;
  const rows = [
    ['phase', 'operations', 'ops/s', 'p50', 'p99', 'errors'],
    ...results.map(({ title, total }) => [
      title,
      formatCount(total.operations),
      formatCount(total.opsPerSecond),
      ...[total.p50, total.p99].map((ms) => (ms === 0 ? '-' : `${formatMs(ms)} ms`)),
      formatCount(total.errors),
    ]),
  ];
  output.say();
  for (const line of formatTable(rows)) output.say(line);
  output.say('(p50 is the median latency, and p99 is the 99th percentile.)');
  output.say();
  for (const [code, count] of Object.entries(errorsByCode)) {
    output.say(`${plural(count, 'operation')} ${errorTexts[code] ?? `failed with ${code}`}.`);
  }
  if (outcome.errors > 0) {
    output.say('Such errors are expected during a failure. An application would retry.');
  }
  if (siblingsResolved > 0) {
    output.say(
      `Clients merged ${plural(siblingsResolved, 'sibling')} that concurrent writes had created.`,
    );
  }
  const verdict = lost === 0 ? 'none lost' : `${formatCount(lost)} LOST`;
  output.say(`Result: ${plural(acknowledged, 'acknowledged write')}, ${verdict}.`);
  output.say();
  // A source checkout has no built command, so `npx ringlet` would fail there.
  const ringlet = import.meta.url.endsWith('.ts') ? 'npm run ringlet --' : 'npx ringlet';
  output.say('To break a cluster yourself in the REPL and the web UI, run:');
  output.say(`  ${ringlet} start --page`);
}
