/**
 * `ringlet tour`, which `npm start` runs: cuts links and kills a node while clients write, and proves at the end that no
 * acknowledged write is lost.
 *
 * Clients add numbers to baskets, each number once, and note the acknowledged ones. A full basket is replaced by a new
 * one, so that values stay small. At the end the tour reads every basket and looks for these numbers.
 */
import { hostTime } from '../../workers/system/host-time.ts';
import { ByteReader, ByteWriter } from '../base/bytes.ts';
import type { Codec } from '../base/codec.ts';
import { inParallel } from '../base/parallel.ts';
import { Prng } from '../base/prng.ts';
import { runOperations } from '../base/runner.ts';
import { isRingletError } from '../errors.ts';
import { Faults } from './chaos/faults.ts';
import { ExitStatus } from './terminal/exit.ts';
import { addCounts, Latencies, type OperationSummary } from './terminal/latencies.ts';
import { type ClusterArguments, clusterOptionsOf, clusterSettings } from './terminal/options.ts';
import { formatCount, formatMs, formatTable, type Output, plural } from './terminal/output.ts';
import { showProgress } from './terminal/progress.ts';
import { type Terminal, withCluster } from './terminal/with-cluster.ts';
import { Ledger } from './workload/ledger.ts';
import { CountedStore, type WorkloadStore } from './workload/store.ts';

/** The options, as commander parses them. */
export interface TourArguments extends ClusterArguments {
  readonly seconds: number;
  readonly clients: number;
}

/** A set of numbers. Siblings are merged by their union. */
export type Basket = ReadonlySet<number>;

export function mergeBaskets(siblings: readonly Basket[]): Basket {
  return new Set(siblings.flatMap((sibling) => [...sibling]));
}

export const basketCodec: Codec<Basket> = {
  name: 'basket',
  encode(basket) {
    const writer = new ByteWriter(64);
    for (const item of basket) writer.varint(item);
    return writer.take();
  },
  decode(bytes) {
    const reader = new ByteReader(bytes);
    const basket = new Set<number>();
    while (!reader.isAtEnd) basket.add(reader.varint());
    return basket;
  },
};

/** With two threads the tour has nodes that share a thread as well as messages between threads. */
const THREADS_DEFAULT = 2;

/** A busy machine needs some hundred milliseconds. With a longer timeout clients would mostly wait while links are cut. */
const REQUEST_TIMEOUT_MS = 1000;

/** Explanations of the usual errors. Others are shown by their codes. */
const errorTexts: Readonly<Record<string, string>> = {
  RINGLET_TIMEOUT: `got no answer within ${REQUEST_TIMEOUT_MS} ms`,
  RINGLET_QUORUM_UNMET: `reached too few copies within ${REQUEST_TIMEOUT_MS} ms`,
};

/** Explanations of the tour's events. The first that fits an event counts. */
const explanations: readonly (readonly [event: RegExp, ...lines: string[]])[] = [
  [
    /^links cut/,
    'The two sides cannot hear each other. Clients reach both, and both take items.',
    'A basket that is changed on both sides has two versions then.',
  ],
  [
    /^links healed/,
    'The sides tell each other what they missed.',
    'Whoever reads a basket with two versions puts them together.',
  ],
  [/restarted$/, 'It gets what it has missed.'],
  [/^node/, 'The other nodes take its work, and note what it misses.'],
];

/** Clients choose among this many baskets. A basket with {@link ITEMS_PER_BASKET} items is replaced by a new one. */
const OPEN_BASKETS = 128;
const ITEMS_PER_BASKET = 24;

/** How often the final check reads a basket that lacks something. */
const CHECK_ATTEMPTS = 20;
const CHECK_CLIENTS = 64;
const PAUSE_MS = 50;

interface Phase {
  readonly name: string;
  /** The share of the tour's time that the phase takes. */
  readonly share: number;
  /** Starts or ends a fault. */
  readonly enter?: (faults: Faults, forMs: number) => Promise<void>;
}

const phases: readonly Phase[] = [
  { name: 'all is well', share: 0.2 },
  { name: 'links cut', share: 0.2, enter: (faults, forMs) => faults.cut(forMs) },
  { name: 'healed', share: 0.15, enter: (faults) => faults.heal() },
  { name: 'a node down', share: 0.25, enter: (faults, forMs) => faults.kill(forMs) },
  { name: 'restarted', share: 0.2, enter: (faults) => faults.restart() },
];

interface PhaseResult {
  readonly name: string;
  readonly total: OperationSummary;
  /** Number of errors of each code. */
  readonly errorsByCode: Readonly<Record<string, number>>;
}

/** The result, as `--json` prints it. */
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
    const nodes = `${plural(config.nodes.length, 'node')} (${cluster.nodeIds.join(' ')})`;
    output.say(`${nodes} keep shopping baskets, ${plural(n, 'copy', 'copies')} of each.`);
    output.say(`An item is in its basket for good once ${w} of the copies have it.`);
    output.say(
      `${given.clients} clients add items for ${given.seconds} seconds. Will any be lost?`,
    );
    output.say();
    const store = cluster.bucket('baskets', { codec: basketCodec, resolve: mergeBaskets });
    const shoppers = new Shoppers(store, config.seed, terminal.signal);
    const started = performance.now();
    const faults = new Faults(cluster, (event) => {
      const second = (performance.now() - started) / 1000;
      output.say(`${second.toFixed(1).padStart(6)} s  ${event}`);
      const [, ...lines] = explanations.find(([start]) => start.test(event)) ?? [''];
      for (const line of lines) output.say(`          ${line}`);
    });
    const results = await runPhases(given, shoppers, faults);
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
    report(outcome, output);
    output.result({ ...outcome, settings: clusterSettings(config) });
    return outcome.lost === 0 && acknowledged > 0 ? ExitStatus.Ok : ExitStatus.Failed;
  });
}

/** Runs the clients through all phases, and ends all faults. */
async function runPhases(
  given: TourArguments,
  shoppers: Shoppers,
  faults: Faults,
): Promise<PhaseResult[]> {
  const results: PhaseResult[] = [];
  const totalMs = given.seconds * 1000;
  const started = performance.now();
  const progress = showProgress('tour', given.seconds, () =>
    Math.floor((performance.now() - started) / 1000),
  );
  const shopping = shoppers.shop(given.clients);
  try {
    for (const { name, share, enter } of phases) {
      await enter?.(faults, totalMs);
      const startMs = performance.now();
      const latencies = new Latencies();
      shoppers.latencies = latencies;
      await Promise.race([hostTime.sleep(totalMs * share), shopping]);
      const total = latencies.total((performance.now() - startMs) / 1000);
      results.push({ name, total, errorsByCode: latencies.errorsByCode() });
    }
  } finally {
    shoppers.stop();
    progress.stop();
    await shopping;
    await faults.end();
  }
  return results;
}

/** Clients that read baskets and add items to them. */
export class Shoppers {
  /** The latencies of the present phase. */
  latencies = new Latencies();
  /** The acknowledged items. */
  private readonly ledger = new Ledger();
  readonly store: CountedStore<Basket>;
  private readonly random: Prng;
  private readonly signal: AbortSignal;
  private readonly openBaskets: number[] = Array.from({ length: OPEN_BASKETS }, (_, i) => i);
  private nextBasket = OPEN_BASKETS;
  private nextItem = 0;
  private readonly addedCounts = new Map<number, number>();
  private isStopped = false;

  constructor(store: WorkloadStore<Basket>, seed: number, signal: AbortSignal) {
    this.store = new CountedStore(store);
    this.random = new Prng(seed).split('shoppers');
    this.signal = signal;
  }

  /** Runs `clientCount` clients until {@link stop} is called. */
  shop(clients: number): Promise<void> {
    return runOperations({
      clock: hostTime,
      clients,
      restMs: PAUSE_MS,
      next: () => (this.random.chance(0.5) ? 'READ' : 'UPDATE'),
      perform: (kind) =>
        kind === 'READ'
          ? this.store.get(keyOf(this.random.pick(this.openBaskets)))
          : this.addTo(keyOf(this.chooseForAdding())),
      finish: (kind, latencyMs, error) => this.latencies.record(kind, latencyMs, error),
      isStopped: () => this.isStopped || this.signal.aborted,
    });
  }

  stop(): void {
    this.isStopped = true;
  }

  /** Picks a basket for one more item, and opens a new one in its place if this fills it. */
  private chooseForAdding(): number {
    const index = this.random.int(OPEN_BASKETS);
    const basket = this.openBaskets[index]!;
    const count = (this.addedCounts.get(basket) ?? 0) + 1;
    if (count < ITEMS_PER_BASKET) this.addedCounts.set(basket, count);
    else {
      this.addedCounts.delete(basket);
      this.openBaskets[index] = this.nextBasket++;
    }
    return basket;
  }

  private async addTo(key: string): Promise<void> {
    const item = this.nextItem++;
    const { value, context } = await this.store.get(key);
    await this.store.put(key, new Set(value).add(item), { context });
    this.ledger.add(key, item);
  }

  /**
   * Reads all baskets and counts the acknowledged items that are missing.
   *
   * @param attemptCount How often a basket that lacks an item is read. An item that was written while its owners could
   * not be reached is at first held by a fallback, which reads do not ask.
   */
  async countLost(attemptCount = CHECK_ATTEMPTS): Promise<number> {
    let lost = 0;
    await inParallel(this.ledger.keys, CHECK_CLIENTS, async (key) => {
      const missingCount = await this.countMissing(key, attemptCount);
      lost += missingCount;
    });
    return lost;
  }

  private async countMissing(key: string, attemptCount: number): Promise<number> {
    for (let attempt = 1; ; attempt++) {
      const isLast = attempt === attemptCount || this.signal.aborted;
      try {
        const { value } = await this.store.get(key);
        const missingCount = this.ledger.lostOf(key, value ?? []).length;
        if (missingCount === 0 || isLast) return missingCount;
      } catch (error) {
        if (!isRingletError(error) || isLast) throw error;
      }
      await hostTime.sleep(PAUSE_MS * attempt);
    }
  }
}

function keyOf(basket: number): string {
  return `basket:${basket}`;
}

function report(outcome: Outcome, output: Output): void {
  const { phases, errorsByCode, siblingsResolved, acknowledged, lost } = outcome;
  const rows = [
    ['', 'requests', 'a second', 'half within', '99 of 100 within', 'failed'],
    ...Object.entries(phases).map(([name, total]) => [
      name,
      formatCount(total.operations),
      formatCount(total.opsPerSecond),
      `${formatMs(total.p50)} ms`,
      `${formatMs(total.p99)} ms`,
      formatCount(total.errors),
    ]),
  ];
  output.say();
  for (const line of formatTable(rows)) output.say(line);
  output.say();
  for (const [code, count] of Object.entries(errorsByCode)) {
    output.say(`${plural(count, 'request')} ${errorTexts[code] ?? `failed with ${code}`}.`);
  }
  if (siblingsResolved > 0) {
    output.say(
      `${plural(siblingsResolved, 'time')} clients had changed a basket at the same moment, and a reader put the versions together.`,
    );
  }
  const verdict = lost === 0 ? 'None is lost.' : `${formatCount(lost)} are LOST.`;
  output.say(`${plural(acknowledged, 'item')} went into baskets for good. ${verdict}`);
  output.say('To break a cluster yourself: `npx ringlet start --page`');
}
