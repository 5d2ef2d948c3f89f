/**
 * The simulated network between nodes, which implements network fault injection. It decides what
 * happens to each message, and stores the messages that it delays or holds. It has no timer or
 * thread of its own, so each call passes the current time.
 *
 * Each thread has a network for the messages that its own nodes send, and all of these networks
 * receive the same commands.
 *
 * The first applicable step decides the fate of a message:
 * 1. A disconnected link (by a network partition or a block) drops it.
 * 2. A held link holds it.
 * 3. The first matching message rule determines its verdict.
 * 4. The link's settings, or the default settings, may drop, delay, duplicate or reorder it.
 *
 * A message between nodes in different zones is also delayed by the zone latency. That latency is
 * not a fault, so no command changes it.
 *
 * Invariants:
 * 1. Each message and each duplicate is delivered, dropped or waiting, and is counted as such.
 * 2. The messages on a link arrive in the order in which they were sent, regardless of jitter and
 *    changes of settings. The only exceptions are `reordering` and message rules.
 * 3. At most `heldCountMax` messages are waiting. Further messages are dropped.
 * 4. Below that limit, the verdicts on a link depend only on the seed, the commands and the
 *    messages sent over that link.
 */
import { type ActorAddress, isClientAddress } from '../base/address.ts';
import { assert, unreachable } from '../base/assert.ts';
import { DelayQueue } from '../base/delay-queue.ts';
import { latencyBetween, type ZoneLatency } from '../config/zone-latency.ts';
import type { Message, MessageKind } from '../protocol/messages.ts';
import { NetworkFaults } from './faults.ts';
import { drawLatencyMs } from './latency.ts';
import type { DropReason, Link, LinkCounters } from './link.ts';
import { type VerdictEvent, type VerdictFilter, VerdictObservers } from './observers.ts';
import type { LinkSettings, NetworkCommand, RuleVerdict } from './rules.ts';

/** The callback that receives a delivered message. It must not call back into the network. */
type Deliver = (source: ActorAddress, target: ActorAddress, message: Message) => void;

interface NetworkOptions {
  /** The cluster's seed, which is the same on every thread. */
  readonly seed: number;
  /** The maximum number of delayed and held messages, across all links. */
  readonly heldCountMax: number;
  /** The latency between nodes in different zones. @default none */
  readonly zoneLatency?: ZoneLatency;
}

/** The zone of each node. A node without an entry is in a zone of its own. */
export type NodeZones = ReadonlyMap<ActorAddress, string>;

/** The current time and the delivery callback of one call into the network. */
interface Step {
  readonly nowMs: number;
  readonly deliver: Deliver;
}

interface DelayedEnvelope {
  readonly link: Link;
  readonly message: Message;
  /** True if the message must not overtake earlier messages on its link. */
  readonly isOrdered: boolean;
}

interface HeldEnvelope {
  readonly link: Link;
  readonly message: Message;
  /** The ID of the rule that holds the message, or `null` if the link itself is held. */
  readonly ruleId: string | null;
}

/**
 * Simulates the links between nodes, and decides whether each message is delivered, delayed,
 * dropped, duplicated or held. It has no timer: callers pass the current time.
 */
export class Network {
  private readonly heldCountMax: number;
  private readonly zoneLatency: ZoneLatency;
  private zones: NodeZones = new Map();
  private readonly faults: NetworkFaults;
  private readonly observers = new VerdictObservers();
  private readonly delayed = new DelayQueue<DelayedEnvelope>();
  /** The held messages, in the order in which they were sent. */
  private held: HeldEnvelope[] = [];
  /** True if there are no faults, no rules, no zone latency and no waiting messages. */
  isFaultFree = true;
  /**
   * True if {@link isFaultFree} is true and there are no observers. The caller may then deliver
   * messages without calling {@link admit}, and no message is ever due.
   */
  canBypass = true;

  constructor({ seed, heldCountMax, zoneLatency = { zoneLatencyMs: 0 } }: NetworkOptions) {
    assert(heldCountMax >= 1, 'heldCountMax');
    this.faults = new NetworkFaults(seed);
    this.heldCountMax = heldCountMax;
    this.zoneLatency = zoneLatency;
    this.updateFlags();
  }

  /** Replaces the zones of all nodes, for the messages that are sent from now on. */
  setZones(zones: NodeZones): void {
    this.zones = zones;
  }

  /**
   * Applies a fault command to messages sent from now on. Messages that are already delayed still
   * arrive, even if the command disconnects their link.
   *
   * @throws {RingletError} RINGLET_FAULT_SPEC if there would be too many rules.
   */
  apply(command: NetworkCommand, nowMs: number, deliver: Deliver): void {
    this.faults.execute(command);
    this.releaseHeld(command, { nowMs, deliver });
    this.updateFlags();
  }

  /**
   * Decides what happens to a message. `deliver` is called immediately, later by {@link releaseDue}
   * or {@link apply}, or never.
   */
  admit(
    nowMs: number,
    source: ActorAddress,
    target: ActorAddress,
    message: Message,
    deliver: Deliver,
  ): void {
    if (this.canBypass || source === target || isClientAddress(source) || isClientAddress(target)) {
      deliver(source, target, message);
      return;
    }
    const link = this.faults.linkBetween(source, target);
    link.counters.sent++;
    this.decide(link, message, { nowMs, deliver });
  }

  /** Returns when {@link releaseDue} must next be called, or Infinity if no message is delayed. */
  dueMs(): number {
    return this.delayed.dueMs;
  }

  /** Returns true if a message of a matching kind is delayed. It scans all delayed messages. */
  hasDelayed(isWanted: (kind: MessageKind) => boolean): boolean {
    return this.delayed.some(({ message }) => isWanted(message.kind));
  }

  /** Delivers the delayed messages that are due, in order. */
  releaseDue(nowMs: number, deliver: Deliver): void {
    if (this.delayed.dueMs > nowMs) return;
    while (this.delayed.dueMs <= nowMs) {
      const { link, message, isOrdered } = this.delayed.pop();
      if (isOrdered) link.orderedCount--;
      link.counters.waiting--;
      link.counters.delivered++;
      deliver(link.source, link.target, message);
    }
    this.updateFlags();
  }

  /** Drops all delayed and held messages. */
  dropWaiting(): void {
    const lose = ({ counters }: Link) => {
      counters.waiting--;
      counters.dropped.loss++;
    };
    while (this.delayed.size > 0) {
      const { link, isOrdered } = this.delayed.pop();
      if (isOrdered) link.orderedCount--;
      lose(link);
    }
    for (const { link } of this.held.splice(0)) lose(link);
    this.updateFlags();
  }

  /**
   * Returns the counters of each link that carried a message while a fault, rule or observer was
   * active, sorted by source and target.
   */
  counters(): LinkCounters[] {
    return [...this.faults.links]
      .filter((link) => link.counters.sent > 0)
      .map(({ counters }) => ({ ...counters, dropped: { ...counters.dropped } }))
      .sort((a, b) => a.source - b.source || a.target - b.target);
  }

  /**
   * Calls `callback` with each verdict on a message that matches `filter`. The callback must not
   * call the network.
   *
   * @returns A function that stops observing.
   */
  observe(filter: VerdictFilter, callback: (event: VerdictEvent) => void): () => void {
    const remove = this.observers.add(filter, callback);
    this.updateFlags();
    return () => {
      remove();
      this.updateFlags();
    };
  }

  /**
   * Returns the commands that recreate the current faults on a new network, such as that of a
   * restarted thread.
   */
  activeFaultCommands(): NetworkCommand[] {
    return this.faults.activeFaultCommands();
  }

  // ------------------------------------------------------ Deciding what happens to a message

  private decide(link: Link, message: Message, step: Step): void {
    if (this.faults.isDisconnected(link)) {
      this.drop(link, message, 'partition', step);
      return;
    }
    if (link.isHeld) {
      this.hold(link, message, null, step);
      return;
    }
    const chosen = this.faults.ruleFor(link, message);
    if (chosen !== null) {
      const [id, { verdict }] = chosen;
      this.applyRule(id, verdict, link, message, step);
      return;
    }
    const settings = this.faults.settingsOf(link);
    if (settings === null) this.forward(link, message, step.nowMs, true, step);
    else this.applySettings(settings, link, message, step);
  }

  private applyRule(
    id: string,
    verdict: RuleVerdict,
    link: Link,
    message: Message,
    step: Step,
  ): void {
    switch (verdict.type) {
      case 'deliver':
        this.forward(link, message, step.nowMs, false, step);
        return;
      case 'delay':
        this.forward(link, message, step.nowMs + verdict.delayMs, false, step);
        return;
      case 'drop':
        this.drop(link, message, 'rule', step);
        return;
      case 'duplicate':
        this.forward(link, message, step.nowMs, false, step);
        this.countDuplicate(link, message, step);
        this.forward(link, message, step.nowMs + verdict.delayMs, false, step);
        return;
      case 'hold':
        this.hold(link, message, id, step);
        return;
      default:
        unreachable(verdict);
    }
  }

  private applySettings(settings: LinkSettings, link: Link, message: Message, step: Step): void {
    if (link.random.chance(settings.loss)) {
      this.drop(link, message, 'loss', step);
      return;
    }
    this.transmit(settings, link, message, step);
    if (link.random.chance(settings.duplication)) {
      this.countDuplicate(link, message, step);
      this.transmit(settings, link, message, step);
    }
  }

  private transmit(settings: LinkSettings, link: Link, message: Message, step: Step): void {
    const sentMs = link.passBandwidth(settings, message, step.nowMs);
    if (sentMs === null) {
      this.drop(link, message, 'queue', step);
      return;
    }
    const arrivalMs = sentMs + drawLatencyMs(settings, link.random);
    const isReordered = link.random.chance(settings.reordering);
    const dueMs = isReordered ? arrivalMs + settings.reorderMs : arrivalMs;
    this.forward(link, message, dueMs, !isReordered, step);
  }

  // ------------------------------------------------- Delivering, holding and dropping messages

  /**
   * Delivers a message now, or queues it until `readyMs` plus the zone latency. An ordered message
   * also waits for the earlier ordered messages on its link.
   */
  private forward(
    link: Link,
    message: Message,
    readyMs: number,
    isOrdered: boolean,
    step: Step,
  ): void {
    const dueMs = readyMs + this.zoneLatencyOf(link);
    const isBehind = isOrdered && link.orderedCount > 0;
    if (dueMs <= step.nowMs && !isBehind) {
      link.counters.delivered++;
      this.observers.report(step.nowMs, link, message, { type: 'deliver' });
      step.deliver(link.source, link.target, message);
      return;
    }
    if (!this.hasRoom()) {
      this.drop(link, message, 'limit', step);
      return;
    }
    const queuedMs = isBehind ? Math.max(dueMs, link.lastDueMs) : dueMs;
    if (isOrdered) {
      link.orderedCount++;
      link.lastDueMs = queuedMs;
    }
    link.counters.delayed++;
    link.counters.waiting++;
    const delayMs = queuedMs - step.nowMs;
    this.observers.report(step.nowMs, link, message, { type: 'delay', delayMs });
    this.delayed.push(queuedMs, { link, message, isOrdered });
  }

  private zoneLatencyOf({ source, target }: Link): number {
    return latencyBetween(this.zoneLatency, this.zones.get(source), this.zones.get(target));
  }

  private hold(link: Link, message: Message, ruleId: string | null, step: Step): void {
    if (!this.hasRoom()) {
      this.drop(link, message, 'limit', step);
      return;
    }
    link.counters.held++;
    link.counters.waiting++;
    this.observers.report(step.nowMs, link, message, { type: 'hold' });
    this.held.push({ link, message, ruleId });
  }

  /**
   * Delivers the held messages that a fault command releases. If the link itself held them, rather
   * than a rule, they arrive after the messages that are currently delayed on that link.
   */
  private releaseHeld(command: NetworkCommand, step: Step): void {
    if (this.held.length === 0) return;
    const { released = [], kept = [] } = Object.groupBy(this.held, (envelope) =>
      isReleasedBy(command, envelope) ? 'released' : 'kept',
    );
    this.held = kept;
    for (const { link, message, ruleId } of released) {
      link.counters.waiting--;
      link.counters.released++;
      this.forward(link, message, step.nowMs, ruleId === null, step);
    }
  }

  private drop(link: Link, message: Message, reason: DropReason, step: Step): void {
    link.counters.dropped[reason]++;
    this.observers.report(step.nowMs, link, message, { type: 'drop', reason });
  }

  private countDuplicate(link: Link, message: Message, step: Step): void {
    link.counters.duplicated++;
    this.observers.report(step.nowMs, link, message, { type: 'duplicate' });
  }

  private hasRoom(): boolean {
    return this.delayed.size + this.held.length < this.heldCountMax;
  }

  /** The state of the links as the read gate publishes it. */
  get linkState(): 'intact' | 'faulty' | 'zone-latency' {
    if (this.isFaultFree) return 'intact';
    return this.faults.hasAny || this.zoneLatency.zoneLatencyMs === 0 ? 'faulty' : 'zone-latency';
  }

  /**
   * Recomputes the fast-path flags. It must be called after each command, after delayed messages
   * are delivered, and when an observer is added or removed. Held messages need no check, because
   * the fault that holds them is still active.
   */
  private updateFlags(): void {
    this.isFaultFree =
      !this.faults.hasAny && this.zoneLatency.zoneLatencyMs === 0 && this.delayed.size === 0;
    this.canBypass = this.isFaultFree && this.observers.count === 0;
  }
}

function isReleasedBy(command: NetworkCommand, { link, ruleId }: HeldEnvelope): boolean {
  switch (command.type) {
    case 'rule':
    case 'remove-rule':
      return ruleId === command.id;
    case 'release':
      return ruleId === null && link.source === command.source && link.target === command.target;
    case 'heal':
      return true;
    default:
      return false;
  }
}
