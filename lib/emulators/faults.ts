/**
 * Fault injection for a served cluster. Node and link faults are applied to the cluster itself. The
 * other faults, such as throttling or lost responses, are drawn at random for each request at the
 * configured rates.
 *
 * Invariant: the same seed and the same sequence of requests for an item produce the same faults,
 * regardless of requests for other items, as long as few requests are awaiting a retry. Each kind
 * of fault has its own random sequence, so turning one on does not change another.
 */
import { hostTime } from '../../workers/system/host-time.ts';
import { checkBoolean, checkNumber, invalidOption, readOptions } from '../core/base/check.ts';
import { zoneNamed } from '../core/config/zones.ts';
import type { Cluster } from '../index.ts';
import type { Exchange } from './dynamo/exchange.ts';
import type { Lags } from './dynamo/tables/catalog.ts';
import { FaultLog } from './fault-log.ts';
import {
  type DrawnFault,
  drawnFaults,
  type FaultName,
  type FaultOptions,
  type FaultsMet,
  faultNames,
} from './fault-options.ts';
import { FaultSampler } from './fault-sampler.ts';
import type { FaultSelector } from './fault-selector.ts';
import { type HealScope, LinkFaults, STALE_MS } from './link-faults.ts';
import { RetryExemptions } from './retry-exemptions.ts';
import type { Sender } from './sender.ts';

/** The interface through which the servers find out which faults to inject into a request. */
export interface FaultDraws {
  readonly options: FaultOptions;
  /** True if any per-request fault is set. Otherwise the servers can skip {@link begin}. */
  readonly isOn: boolean;
  /** The fault log, in which the servers count every request. */
  readonly log: Pick<FaultLog, 'requestCount'>;
  /**
   * Registers a request, and returns the object that draws its faults.
   * @param operation The request's operation, such as `GetItem`.
   * @param about The request's target, such as a table and a key.
   */
  begin(operation: string, about: string, sender?: Sender | null): DrawnRequest;
  /**
   * True if this fault may be applied to a table operation from this sender. Under `ringlet try`,
   * test code is exempt.
   */
  mayInject(fault: FaultName, sender: Sender | null): boolean;
  /** The object through which `ringlet try` observes requests, or `null` outside of that command. */
  readonly selector?: Pick<FaultSelector, 'onInvalidTable'> | null;
}

/** Draws and records the faults of one request. */
export interface DrawnRequest {
  /**
   * Draws at random whether to inject this fault into the request.
   * @param part Identifies a part of the request that has its own draw, such as one item of a
   * batch.
   */
  draw(kind: DrawnFault, part?: string): boolean;
  /**
   * Returns a seeded random boolean, which decides details of an injected fault, such as which
   * items it affects.
   */
  toss(): boolean;
  /**
   * Records a fault that `draw` does not record: one without a rate, or one that counts only when
   * it has an effect, such as a stale read.
   * @returns false if the fault must not be injected
   */
  inject(fault: FaultName): boolean;
  /** True if a fault that has no rate, such as index lag, may be injected into this request. */
  mayInject(fault: FaultName): boolean;
  /** True if a stale read by this request may miss the given write. */
  mayMiss(change: { readonly writer: Sender | null }): boolean;
  /**
   * True if the request is part of a run of `ringlet try`. In such a run, a write that a stale read
   * has missed once is visible from then on, and a write's response is lost only if a retry would
   * have a visible effect.
   */
  readonly isTried: boolean;
  /** Records the result of a DynamoDB request. */
  end(exchange: Exchange): void;
}

/** A request into which no fault is ever injected. */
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

/** The part of the cluster API that fault injection uses. */
export type FaultyCluster = Pick<
  Cluster,
  'network' | 'node' | 'nodeIds' | 'ring' | 'config' | 'events'
>;

export function lagsOf(options: FaultOptions): Lags {
  const { staleReads = 0, indexLagMs = 0, tableLagMs = 0, expiryLagMs = 0 } = options;
  const readMs = Math.max(staleReads > 0 ? STALE_MS : 0, indexLagMs);
  return { readMs, tableMs: tableLagMs, expiryMs: expiryLagMs };
}

/** Lists the active faults, except those of nodes and links, which the cluster reports itself. */
function describeRequestFaults(options: FaultOptions): string {
  const { killed: _killed, cutOff: _cutOff, latencyMs: _latencyMs, ...faults } = options;
  return Object.entries(faults)
    .filter(([name, value]) => value || (name === 'burstSeconds' && value === 0))
    .map(([name, value]) => `${name}=${value}`)
    .join(' ');
}

const LATENCY_MS_MAX = 60_000;
const BURST_SECONDS_MAX = 300;
/** The maximum of `expiryLagMs`. DynamoDB itself may take a few days to delete an expired item. */
const EXPIRY_LAG_MS_MAX = 7 * 24 * 3_600_000;

/** The faults after which an SDK automatically retries the request. */
const retriedBySdk: ReadonlySet<DrawnFault> = new Set(['lostAnswers', 'throttled']);

/** Faults that do not fail a request, and count only if they turn out to have an effect. */
const countedOnEffect: ReadonlySet<DrawnFault> = new Set([
  'staleReads',
  'smallPages',
  'partialTransactions',
]);

/** @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID */
export function checkFaults(options: FaultOptions): FaultOptions {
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
  return given;
}

export class Faults implements FaultDraws {
  private readonly cluster: FaultyCluster;
  private readonly links: LinkFaults;
  private readonly seed: number;
  private sampler: FaultSampler;
  /**
   * The requests and batch items that an injected fault has failed, and whose retries therefore get
   * no fault under {@link FaultOptions.retriesSucceed}.
   */
  private readonly exemptions = new RetryExemptions();
  readonly selector: FaultSelector | null;
  options: FaultOptions = {};
  isOn = false;
  log = new FaultLog();
  /** The faults that were set when the current {@link log} was started. */
  private loggedFaults: FaultOptions = {};
  /**
   * The nodes that fault injection has killed and that have been down since. Nodes that the
   * application or the REPL killed are not restarted.
   */
  private readonly killed = new Set<string>();
  /** Receives a description of the request faults whenever they change. */
  onRequestFaults: (description: string) => Promise<void> = async () => {};
  private changing: Promise<void> = Promise.resolve();

  constructor(
    cluster: FaultyCluster,
    seed: number,
    selector: FaultSelector | null = null,
    healScope: HealScope = 'all',
  ) {
    this.links = new LinkFaults(cluster, healScope);
    this.selector = selector;
    this.cluster = cluster;
    this.seed = seed;
    this.sampler = new FaultSampler(seed);
  }

  /**
   * Replaces all faults and restarts the random sequences. Empty options heal all nodes and links.
   * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID, RINGLET_FAULT_SPEC
   */
  set(options: FaultOptions = {}): Promise<void> {
    const selector = checkFaults(options);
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
      // A request is counted once per fault, however many of its parts the fault affects.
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
      end: (exchange) => {
        selection?.end(exchange);
        // A retry can fail because its first attempt was applied. The next request for the item is
        // then exempt from faults too, so that an application that starts over, for example to
        // acquire a lock, also finishes.
        if (isExempt && exchange.error !== null) exemptions.add(name);
      },
    };
  }

  mayInject(fault: FaultName, sender: Sender | null): boolean {
    const { activeSelector: selector } = this;
    return (
      selector === null || (selector.options.faults.includes(fault) && !selector.isByTest(sender))
    );
  }

  /**
   * The object through which `ringlet try` selects the faults to inject. It is `null` outside of
   * `ringlet try`, and while a test has set its own faults.
   */
  private get activeSelector(): FaultSelector | null {
    return this.selector?.isPaused ? null : this.selector;
  }

  /** The report of the faults that were injected since faults were last set, or since startup. */
  get met(): FaultsMet {
    return this.log.read(this.loggedFaults);
  }

  /** Replaces the name of each zone with the IDs of its nodes. */
  private expandZones(names: readonly string[]): string[] {
    const { cluster } = this;
    return names.flatMap(
      (name) => zoneNamed(name, cluster.nodeIds, cluster.ring().members) ?? name,
    );
  }

  private async apply(given: FaultOptions): Promise<void> {
    const selector: FaultOptions = {
      ...given,
      ...(given.killed && { killed: this.expandZones(given.killed) }),
      ...(given.cutOff && { cutOff: this.expandZones(given.cutOff) }),
    };
    const { killed = [], cutOff = [] } = selector;
    for (const id of [...killed, ...cutOff]) this.cluster.node(id);
    await this.links.set(selector);
    for (const id of this.killed) {
      if (killed.includes(id)) continue;
      // The node may have been removed from the cluster since it was killed.
      const node = this.cluster.nodeIds.includes(id) ? this.cluster.node(id) : null;
      if (node?.isUp === false) await node.restart();
      this.killed.delete(id);
    }
    for (const id of killed) {
      if (!this.cluster.node(id).isUp) continue;
      await this.cluster.node(id).kill();
      this.killed.add(id);
      const unsubscribe = this.cluster.events.on('up', ({ node }) => {
        if (node !== id) return;
        this.killed.delete(id);
        unsubscribe();
      });
    }
    const description = describeRequestFaults(selector);
    if (description !== describeRequestFaults(this.options))
      await this.onRequestFaults(description);
    this.options = selector;
    const perRequest = [...drawnFaults, 'indexLagMs', 'tableLagMs'] as const;
    this.isOn = selector.burstSeconds !== undefined || perRequest.some((name) => selector[name]);
    this.sampler = new FaultSampler(this.seed);
    this.exemptions.clear();
    // Turning faults off keeps the log, so that it can still be read after a test has ended.
    if (Object.keys(selector).length === 0) return;
    this.log = new FaultLog();
    this.loggedFaults = selector;
  }
}
