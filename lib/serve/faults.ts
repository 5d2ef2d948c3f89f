/**
 * The faults of a served cluster on command. Nodes and links fail in the cluster itself. The rest is
 * drawn for each request: a share of them is refused, or gets no answer.
 *
 * Invariant: the same seed and the same requests for an item in the same order give the same draws, whatever
 * other requests there are, as long as few of them wait for their second attempt. Each kind has draws of its own, so switching one on does not change another.
 */
import { hostTime } from '../../workers/system/host-time.ts';
import {
  checkBoolean,
  checkNumber,
  invalidOption,
  readOptions,
  shorten,
} from '../core/base/check.ts';
import { Prng } from '../core/base/prng.ts';
import type { Cluster } from '../index.ts';
import type { Lags } from './dynamo/tables/catalog.ts';
import {
  type DrawnFault,
  drawnFaults,
  type FaultName,
  type FaultOptions,
  type FaultsMet,
  faultNames,
  type MetFault,
} from './fault-options.ts';
import type { FaultSelector } from './fault-selector.ts';
import type { Sender } from './sender.ts';

/** Decides what requests meet. */
export interface FaultDraws {
  readonly options: FaultOptions;
  /** Single requests may meet faults. Otherwise nobody has to {@link begin} them. */
  readonly isOn: boolean;
  /** Counts all requests. */
  readonly log: Pick<FaultLog, 'requestCount'>;
  /**
   * @param operation Such as `GetItem`.
   * @param about The item, or what else the request is about.
   */
  begin(operation: string, about: string, sender?: Sender | null): DrawnRequest;
  /** Whether a change of a table comes from somebody who may meet faults. */
  mayInject(fault: FaultName, sender: Sender | null): boolean;
}

/** A request that may meet faults. */
export interface DrawnRequest {
  /**
   * Decides whether it meets this fault.
   *
   * @param part Names a part of the request that is drawn for itself, such as an item of a batch.
   */
  draw(kind: DrawnFault, part?: string): boolean;
  /** Tosses a seeded coin, for the details of a fault that was drawn. */
  toss(): boolean;
  /**
   * Notes that it met a fault: one that was not drawn, or a stale read that found an old value.
   *
   * @returns false if the fault shall not take place
   */
  inject(fault: FaultName): boolean;
  /** Whether it may meet a fault that is not drawn. */
  mayInject(fault: FaultName): boolean;
  /** Whether a read that is old may miss this change. */
  mayMiss(change: { readonly writer: Sender | null }): boolean;
  /**
   * It belongs to a program that `ringlet try` runs. What such a request has missed once is known from then on, and no answer
   * gets lost without harm.
   */
  readonly isTried: boolean;
  /** Tells how it was answered: `ok`, or the name of an error. */
  end(outcome: string): void;
}

/** A request that meets nothing. */
export const undisturbed: DrawnRequest = {
  draw: () => false,
  toss: () => false,
  inject: () => false,
  mayInject: () => false,
  mayMiss: () => false,
  isTried: false,
  end: () => {},
};

export const noFaults: FaultDraws = {
  options: {},
  isOn: false,
  log: { requestCount: 0 },
  begin: () => undisturbed,
  mayInject: () => false,
};

/** The part of a cluster that faults use. */
export type FaultyCluster = Pick<Cluster, 'network' | 'node' | 'nodeIds'>;

/** Stale reads miss what was written since then. */
export const STALE_MS = 1000;

export function lagsOf(options: FaultOptions): Lags {
  const { staleReads = 0, indexLagMs = 0, tableLagMs = 0, expiryLagMs = 0 } = options;
  const readMs = Math.max(staleReads > 0 ? STALE_MS : 0, indexLagMs);
  return { readMs, tableMs: tableLagMs, expiryMs: expiryLagMs };
}

const LAG_RULE = 'serve: late copies';

const LATENCY_MS_MAX = 60_000;
const BURST_SECONDS_MAX = 300;
/** Some days, as with the service. */
const EXPIRY_LAG_MS_MAX = 7 * 24 * 3_600_000;

/** Faults after which SDKs send the same request again. */
const retriedBySdk: ReadonlySet<DrawnFault> = new Set(['lostAnswers', 'throttled']);

/** Faults that do not fail a request, and count only if they turn out to have an effect. */
const countedOnEffect: ReadonlySet<DrawnFault> = new Set([
  'staleReads',
  'smallPages',
  'partialTransactions',
]);

export class Faults implements FaultDraws {
  private readonly cluster: FaultyCluster;
  private readonly seed: number;
  private sampler: FaultSampler;
  /** Requests, and parts of them, that met a fault: see {@link FaultOptions.retriesSucceed}. */
  private readonly exemptions = new RetryExemptions();
  private readonly selector: FaultSelector | null;
  options: FaultOptions = {};
  isOn = false;
  log = new FaultLog();
  /** The faults that {@link log} are about. */
  private loggedFaults: FaultOptions = {};
  /** Nodes that were killed here, and not by the program itself. */
  private readonly killed = new Set<string>();
  private changing: Promise<void> = Promise.resolve();

  constructor(cluster: FaultyCluster, seed: number, selector: FaultSelector | null = null) {
    this.selector = selector;
    this.cluster = cluster;
    this.seed = seed;
    this.sampler = new FaultSampler(seed);
  }

  /**
   * Replaces all faults by these, and begins the draws anew. Without any everything heals.
   *
   * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID, RINGLET_FAULT_SPEC
   */
  set(options: FaultOptions = {}): Promise<void> {
    const selector = readOptions('fault', options, faultNames);
    for (const name of drawnFaults) checkNumber(name, selector[name] ?? 0, 0, 1);
    checkNumber('latencyMs', selector.latencyMs ?? 0, 0, LATENCY_MS_MAX);
    checkNumber('indexLagMs', selector.indexLagMs ?? 0, 0, LATENCY_MS_MAX);
    checkNumber('tableLagMs', selector.tableLagMs ?? 0, 0, LATENCY_MS_MAX);
    checkNumber('expiryLagMs', selector.expiryLagMs ?? 0, 0, EXPIRY_LAG_MS_MAX);
    checkNumber('burstSeconds', selector.burstSeconds ?? 0, 0, BURST_SECONDS_MAX);
    checkBoolean('retriesSucceed', selector.retriesSucceed ?? false);
    for (const name of ['killed', 'cutOff'] as const) {
      const nodes = selector[name] ?? [];
      if (!Array.isArray(nodes)) throw invalidOption(name, nodes, 'an array of node ids');
    }
    const changed = this.changing.then(() => this.apply(selector));
    this.changing = changed.catch(() => {});
    return changed;
  }

  begin(operation: string, about: string, sender: Sender | null = null): DrawnRequest {
    const name = `${operation} ${about}`;
    const { exemptions, activeSelector: selector } = this;
    const isExempt = exemptions.take(name, sender);
    const selection = selector?.begin(operation, about, sender, hostTime.wallMs) ?? null;
    const met = new Map<FaultName, boolean>();
    const inject = (fault: FaultName) => {
      // A request counts once, however many of its parts met the fault.
      if (!met.has(fault)) {
        met.set(fault, selection?.inject(fault) ?? true);
        this.log.add(fault, operation, about);
      }
      return met.get(fault)!;
    };
    return {
      draw: (kind, part) => {
        const { [kind]: rate = 0, retriesSucceed } = this.options;
        if (rate === 0 || selection?.mayInject(kind) === false) return false;
        const drawn = part === undefined ? name : `${operation} ${part}`;
        if (countedOnEffect.has(kind)) return this.sampler.next(`${kind} ${drawn}`, rate);
        const isWaiting = retriedBySdk.has(kind) && exemptions.isFull;
        if (part === undefined ? isExempt || isWaiting : exemptions.take(drawn)) return false;
        if (!this.sampler.next(`${kind} ${drawn}`, rate)) return false;
        if (!inject(kind)) return false;
        if (retriesSucceed) exemptions.add(drawn, retriedBySdk.has(kind) ? sender : null);
        return true;
      },
      toss: () => this.sampler.next(`toss ${name}`, 0.5),
      inject,
      mayInject: (fault) => selection?.mayInject(fault) ?? true,
      mayMiss: ({ writer }) => selection?.mayMiss(writer) ?? true,
      isTried: selection !== null,
      end: (outcome) => {
        selection?.end(outcome);
        // Its first attempt may be in its way. Whoever begins anew, as with a lock, must come to an end too.
        if (isExempt && outcome !== 'ok') exemptions.add(name);
      },
    };
  }

  mayInject(fault: FaultName, sender: Sender | null): boolean {
    const { activeSelector: selector } = this;
    return (
      selector === null || (selector.options.faults.includes(fault) && !selector.isByTest(sender))
    );
  }

  /** The program that is being tried; `null` outside of `ringlet try`. */
  private get activeSelector(): FaultSelector | null {
    return this.selector?.isPaused ? null : this.selector;
  }

  /** What requests met since the last time that any faults were set, or since the start. */
  get met(): FaultsMet {
    return this.log.read(this.loggedFaults);
  }

  private async apply(selector: FaultOptions): Promise<void> {
    const { network } = this.cluster;
    const { killed = [], cutOff = [], latencyMs = 0, staleReads = 0 } = selector;
    for (const id of [...killed, ...cutOff]) this.cluster.node(id);
    await network.heal();
    await network.setDefault(latencyMs === 0 ? null : { latencyMs });
    const groups = [...new Set(cutOff)].map((id) => [id]);
    if (groups.length > 0) await network.partition(groups);
    if (staleReads > 0) await this.delayReplication();
    for (const id of this.killed) {
      if (killed.includes(id)) continue;
      if (!this.cluster.node(id).isUp) await this.cluster.node(id).restart();
      this.killed.delete(id);
    }
    for (const id of killed) {
      if (!this.cluster.node(id).isUp) continue;
      await this.cluster.node(id).kill();
      this.killed.add(id);
    }
    this.options = selector;
    const perRequest = [...drawnFaults, 'indexLagMs', 'tableLagMs'] as const;
    this.isOn = selector.burstSeconds !== undefined || perRequest.some((name) => selector[name]);
    this.sampler = new FaultSampler(this.seed);
    this.exemptions.clear();
    // After a test has ended and all is healed, people may still ask what it met.
    if (Object.keys(selector).length === 0) return;
    this.log = new FaultLog();
    this.loggedFaults = selector;
  }

  /**
   * Makes copies late that each node sends to the next one. So every write still reaches two of three
   * nodes at once. Nodes do not compare their copies meanwhile, which would bring some earlier.
   */
  private async delayReplication(): Promise<void> {
    const { nodeIds, network } = this.cluster;
    const verdict = { type: 'delay', delayMs: STALE_MS } as const;
    for (const [index, from] of nodeIds.entries()) {
      const to = nodeIds[(index + 1) % nodeIds.length]!;
      const filter = { from: [from], to: [to], kinds: ['ReplicaPut'] } as const;
      await network.rule(`${LAG_RULE} from ${from}`, filter, verdict);
    }
    // Also those that have begun.
    const kinds = ['SyncRoots', 'SyncLeaves', 'SyncKeys'] as const;
    await network.rule('serve: no comparisons', { kinds }, { type: 'drop' });
  }
}

/** The rows that were used last. An older one begins anew. */
const SEQUENCE_COUNT_MAX = 10_000;

/**
 * Draws which requests meet a fault, from a seed. Each row of requests has draws of its own: those for the same
 * item and operation. So what one test does changes nothing for another that runs beside it.
 */
class FaultSampler {
  private readonly random: Prng;
  private readonly sequences = new Map<string, DrawSequence>();

  constructor(seed: number) {
    this.random = new Prng(seed);
  }

  /** @param rate The same for all draws of a row. */
  next(key: string, rate: number): boolean {
    const sampler = this.sequences.get(key) ?? new DrawSequence(this.random.split(key), rate);
    // The last row of a `Map` is the one that was set last.
    this.sequences.delete(key);
    this.sequences.set(key, sampler);
    if (this.sequences.size > SEQUENCE_COUNT_MAX)
      this.sequences.delete(this.sequences.keys().next().value!);
    return sampler.next();
  }
}

const GROUP_SIZE = 5;

/**
 * Draws in shuffled groups of five, each of which has its share of faults. So a test that sends a request a few
 * times meets about as many as its share says.
 */
class DrawSequence {
  private readonly random: Prng;
  private readonly rate: number;
  private group: boolean[] = [];
  /** The part of a fault that earlier groups left over, since a group has whole ones. */
  private remainder: number;

  constructor(random: Prng, rate: number) {
    this.random = random;
    this.rate = rate;
    this.remainder = random.float();
  }

  next(): boolean {
    if (this.group.length === 0) {
      const due = this.remainder + this.rate * GROUP_SIZE;
      const count = Math.floor(due);
      this.remainder = due - count;
      const inOrder = Array.from({ length: GROUP_SIZE }, (_, index) => index < count);
      this.group = this.random.shuffle(inOrder);
    }
    return this.group.pop()!;
  }
}

/** Older ones are forgotten. */
const COUNT_MAX = 10_000;

/**
 * SDKs allow only so many second attempts at a time: with more, some requests would fail for good.
 */
const AWAITED_COUNT_MAX = 20;
/** SDKs wait for up to a second before they try again, and longer on a busy machine. */
const AWAITED_MS = 10_000;

/**
 * Requests that met a fault and go through when they come again, for `retriesSucceed`. SDKs name each request, so one that
 * comes again is known among others for the same item. Until then the next request for the item is spared too.
 */
class RetryExemptions {
  private readonly names = new Set<string>();
  /** Requests whose second attempt has not come yet, with the time of the first. */
  private readonly awaited = new Map<string, number>();

  /** @param name Requests for the same item have the same. @param sender Missing if a program itself has to try again. */
  add(name: string, sender: Sender | null = null): void {
    const invocation = sender?.invocation;
    // The SDK may not try again, but the program.
    this.names.add(name);
    if (invocation != null) {
      this.names.add(invocation);
      this.awaited.set(invocation, hostTime.wallMs);
    }
    for (const oldest of this.names) {
      if (this.names.size <= COUNT_MAX) break;
      this.names.delete(oldest);
    }
  }

  /** Whether a request is spared. One with a name may come several times. */
  take(name: string, sender: Sender | null = null): boolean {
    const invocation = sender?.invocation;
    if (invocation != null && this.names.has(invocation)) {
      this.awaited.delete(invocation);
      this.names.delete(name);
      return true;
    }
    return this.names.delete(name);
  }

  /** No further request may fail now. */
  get isFull(): boolean {
    if (this.awaited.size < AWAITED_COUNT_MAX) return false;
    const sinceMs = hostTime.wallMs - AWAITED_MS;
    for (const [name, timeMs] of this.awaited) if (timeMs < sinceMs) this.awaited.delete(name);
    return this.awaited.size >= AWAITED_COUNT_MAX;
  }

  clear(): void {
    this.names.clear();
    this.awaited.clear();
  }
}

const LAST_COUNT_MAX = 1000;
const SHOWN_LENGTH_MAX = 300;

/** Faults that no single request has. */
const clusterWide = ['killed', 'cutOff', 'latencyMs', 'expiryLagMs'] as const;

/** Counts the faults that requests have met since faults were set, and keeps the last ones. */
export class FaultLog {
  requestCount = 0;
  private readonly counts = new Map<FaultName, number>();
  private last: MetFault[] = [];

  add(fault: FaultName, operation: string, about: string): void {
    this.counts.set(fault, (this.counts.get(fault) ?? 0) + 1);
    const shown = shorten(about, SHOWN_LENGTH_MAX);
    this.last.push({ fault, operation, about: shown, timeMs: hostTime.wallMs });
    if (this.last.length > 2 * LAST_COUNT_MAX) this.last = this.last.slice(-LAST_COUNT_MAX);
  }

  /** @param options The faults since these notes began. */
  read(options: FaultOptions): FaultsMet {
    const { requestCount } = this;
    const met = clusterWide.filter((name) => {
      const given = options[name];
      return typeof given === 'number' ? given > 0 : given !== undefined && given.length > 0;
    });
    const counts = [...met.map((name) => [name, requestCount] as const), ...this.counts];
    return {
      requestCount,
      counts: Object.fromEntries(counts.filter(([, count]) => count > 0)),
      last: this.last.slice(-LAST_COUNT_MAX),
    };
  }
}
