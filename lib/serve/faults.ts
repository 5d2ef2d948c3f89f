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
  readonly notes: Pick<FaultNotes, 'requestCount'>;
  /**
   * @param operation Such as `GetItem`.
   * @param about The item, or what else the request is about.
   */
  begin(operation: string, about: string, sender?: Sender | null): DrawnRequest;
  /** Whether a change of a table comes from somebody who may meet faults. */
  mayMeet(fault: FaultName, sender: Sender | null): boolean;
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
  meet(fault: FaultName): boolean;
  /** Whether it may meet a fault that is not drawn. */
  mayMeet(fault: FaultName): boolean;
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
  meet: () => false,
  mayMeet: () => false,
  mayMiss: () => false,
  isTried: false,
  end: () => {},
};

export const noFaults: FaultDraws = {
  options: {},
  isOn: false,
  notes: { requestCount: 0 },
  begin: () => undisturbed,
  mayMeet: () => false,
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
const sentAgain: ReadonlySet<DrawnFault> = new Set(['lostAnswers', 'throttled']);

/** Faults that do not fail a request, and count only if they turn out to have an effect. */
const metLater: ReadonlySet<DrawnFault> = new Set([
  'staleReads',
  'smallPages',
  'partialTransactions',
]);

export class Faults implements FaultDraws {
  private readonly cluster: FaultyCluster;
  private readonly seed: number;
  private draws: ShareDraws;
  /** Requests, and parts of them, that met a fault: see {@link FaultOptions.retriesSucceed}. */
  private readonly spared = new SparedRequests();
  private readonly given: FaultSelector | null;
  options: FaultOptions = {};
  isOn = false;
  notes = new FaultNotes();
  /** The faults that {@link notes} are about. */
  private noted: FaultOptions = {};
  /** Nodes that were killed here, and not by the program itself. */
  private readonly killed = new Set<string>();
  private changing: Promise<void> = Promise.resolve();

  constructor(cluster: FaultyCluster, seed: number, trial: FaultSelector | null = null) {
    this.given = trial;
    this.cluster = cluster;
    this.seed = seed;
    this.draws = new ShareDraws(seed);
  }

  /**
   * Replaces all faults by these, and begins the draws anew. Without any everything heals.
   *
   * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID, RINGLET_FAULT_SPEC
   */
  set(options: FaultOptions = {}): Promise<void> {
    const given = readOptions('fault', options, faultNames);
    for (const name of drawnFaults) checkNumber(name, given[name] ?? 0, 0, 1);
    checkNumber('latencyMs', given.latencyMs ?? 0, 0, LATENCY_MS_MAX);
    checkNumber('indexLagMs', given.indexLagMs ?? 0, 0, LATENCY_MS_MAX);
    checkNumber('tableLagMs', given.tableLagMs ?? 0, 0, LATENCY_MS_MAX);
    checkNumber('expiryLagMs', given.expiryLagMs ?? 0, 0, EXPIRY_LAG_MS_MAX);
    checkNumber('burstSeconds', given.burstSeconds ?? 0, 0, BURST_SECONDS_MAX);
    checkBoolean('retriesSucceed', given.retriesSucceed ?? false);
    for (const name of ['killed', 'cutOff'] as const) {
      const nodes = given[name] ?? [];
      if (!Array.isArray(nodes)) throw invalidOption(name, nodes, 'an array of node ids');
    }
    const changed = this.changing.then(() => this.apply(given));
    this.changing = changed.catch(() => {});
    return changed;
  }

  begin(operation: string, about: string, sender: Sender | null = null): DrawnRequest {
    const name = `${operation} ${about}`;
    const { spared, trial } = this;
    const isSpared = spared.take(name, sender);
    const tried = trial?.begin(operation, about, sender, hostTime.wallMs) ?? null;
    const met = new Map<FaultName, boolean>();
    const meet = (fault: FaultName) => {
      // A request counts once, however many of its parts met the fault.
      if (!met.has(fault)) {
        met.set(fault, tried?.meet(fault) ?? true);
        this.notes.add(fault, operation, about);
      }
      return met.get(fault)!;
    };
    return {
      draw: (kind, part) => {
        const { [kind]: share = 0, retriesSucceed } = this.options;
        if (share === 0 || tried?.mayMeet(kind) === false) return false;
        const drawn = part === undefined ? name : `${operation} ${part}`;
        if (metLater.has(kind)) return this.draws.next(`${kind} ${drawn}`, share);
        const isWaiting = sentAgain.has(kind) && spared.isFull;
        if (part === undefined ? isSpared || isWaiting : spared.take(drawn)) return false;
        if (!this.draws.next(`${kind} ${drawn}`, share)) return false;
        if (!meet(kind)) return false;
        if (retriesSucceed) spared.add(drawn, sentAgain.has(kind) ? sender : null);
        return true;
      },
      toss: () => this.draws.next(`toss ${name}`, 0.5),
      meet,
      mayMeet: (fault) => tried?.mayMeet(fault) ?? true,
      mayMiss: ({ writer }) => tried?.mayMiss(writer) ?? true,
      isTried: tried !== null,
      end: (outcome) => {
        tried?.end(outcome);
        // Its first attempt may be in its way. Whoever begins anew, as with a lock, must come to an end too.
        if (isSpared && outcome !== 'ok') spared.add(name);
      },
    };
  }

  mayMeet(fault: FaultName, sender: Sender | null): boolean {
    const { trial } = this;
    return trial === null || (trial.options.faults.includes(fault) && !trial.isByTest(sender));
  }

  /** The program that is being tried; `null` outside of `ringlet try`. */
  private get trial(): FaultSelector | null {
    return this.given?.isPaused ? null : this.given;
  }

  /** What requests met since the last time that any faults were set, or since the start. */
  get met(): FaultsMet {
    return this.notes.read(this.noted);
  }

  private async apply(given: FaultOptions): Promise<void> {
    const { network } = this.cluster;
    const { killed = [], cutOff = [], latencyMs = 0, staleReads = 0 } = given;
    for (const id of [...killed, ...cutOff]) this.cluster.node(id);
    await network.heal();
    await network.setDefault(latencyMs === 0 ? null : { latencyMs });
    const groups = [...new Set(cutOff)].map((id) => [id]);
    if (groups.length > 0) await network.partition(groups);
    if (staleReads > 0) await this.delayCopies();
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
    this.options = given;
    const perRequest = [...drawnFaults, 'indexLagMs', 'tableLagMs'] as const;
    this.isOn = given.burstSeconds !== undefined || perRequest.some((name) => given[name]);
    this.draws = new ShareDraws(this.seed);
    this.spared.clear();
    // After a test has ended and all is healed, people may still ask what it met.
    if (Object.keys(given).length === 0) return;
    this.notes = new FaultNotes();
    this.noted = given;
  }

  /**
   * Makes copies late that each node sends to the next one. So every write still reaches two of three
   * nodes at once. Nodes do not compare their copies meanwhile, which would bring some earlier.
   */
  private async delayCopies(): Promise<void> {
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
const ROW_COUNT_MAX = 10_000;

/**
 * Draws which requests meet a fault, from a seed. Each row of requests has draws of its own: those for the same
 * item and operation. So what one test does changes nothing for another that runs beside it.
 */
class ShareDraws {
  private readonly random: Prng;
  private readonly rows = new Map<string, Row>();

  constructor(seed: number) {
    this.random = new Prng(seed);
  }

  /** @param share The same for all draws of a row. */
  next(row: string, share: number): boolean {
    const draws = this.rows.get(row) ?? new Row(this.random.split(row), share);
    // The last row of a `Map` is the one that was set last.
    this.rows.delete(row);
    this.rows.set(row, draws);
    if (this.rows.size > ROW_COUNT_MAX) this.rows.delete(this.rows.keys().next().value!);
    return draws.next();
  }
}

const GROUP_SIZE = 5;

/**
 * Draws in shuffled groups of five, each of which has its share of faults. So a test that sends a request a few
 * times meets about as many as its share says.
 */
class Row {
  private readonly random: Prng;
  private readonly share: number;
  private group: boolean[] = [];
  /** The part of a fault that earlier groups left over, since a group has whole ones. */
  private remainder: number;

  constructor(random: Prng, share: number) {
    this.random = random;
    this.share = share;
    this.remainder = random.float();
  }

  next(): boolean {
    if (this.group.length === 0) {
      const due = this.remainder + this.share * GROUP_SIZE;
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
class SparedRequests {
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
const lasting = ['killed', 'cutOff', 'latencyMs', 'expiryLagMs'] as const;

/** Counts the faults that requests have met since faults were set, and keeps the last ones. */
export class FaultNotes {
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
    const met = lasting.filter((name) => {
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
