/**
 * The state of one simulated link from one node to another: its faults, bandwidth queue, random
 * stream and counters.
 *
 * Invariant: `sent + duplicated = delivered + all dropped + waiting`.
 */
import type { ActorAddress } from '../base/address.ts';
import type { Prng } from '../base/prng.ts';
import { messageBytes } from '../protocol/frame.ts';
import type { Message } from '../protocol/messages.ts';
import { hasEffect, type LinkSettings, type NetworkCommand } from './rules.ts';

/**
 * The reason why the network dropped a message.
 *
 * - `partition`: a network partition or a block disconnects the link.
 * - `loss`: the link's `loss` setting dropped it at random.
 * - `rule`: a message rule dropped it.
 * - `queue`: the link's bandwidth queue was full.
 * - `limit`: too many messages were already held or delayed.
 */
export type DropReason = 'partition' | 'loss' | 'rule' | 'queue' | 'limit';

/**
 * The message counters of one link. Messages are counted only while a fault, rule or observer is
 * active.
 */
export interface LinkCounters {
  /** The address of the sending node. */
  source: ActorAddress;
  /** The address of the receiving node. */
  target: ActorAddress;
  /** The number of messages sent, excluding duplicates. */
  sent: number;
  /** The number of duplicates that the link's settings or a rule created. */
  duplicated: number;
  /** The number of messages delivered, immediately or after a delay, including duplicates. */
  delivered: number;
  /** The number of messages that were delayed, including duplicates. */
  delayed: number;
  /** The number of messages that a held link or a rule held back, including duplicates. */
  held: number;
  /** The number of held messages that were later released. */
  released: number;
  /** The number of messages dropped, by reason. */
  dropped: Record<DropReason, number>;
  /** The number of messages that are currently held or delayed. */
  waiting: number;
}

export class Link {
  readonly source: ActorAddress;
  readonly target: ActorAddress;
  /** The link's own random stream, which makes its draws independent of traffic on other links. */
  readonly random: Prng;
  readonly counters: LinkCounters;
  /** The link's own settings, or `null` if it uses the network's default settings. */
  settings: LinkSettings | null = null;
  isBlocked = false;
  isHeld = false;
  /**
   * The number of delayed messages that must not be overtaken. While there are any, later messages
   * arrive no earlier than `lastDueMs`.
   */
  orderedCount = 0;
  /** The due time of the last delayed message that must not be overtaken. */
  lastDueMs = 0;
  /** The time at which the link will have transmitted everything in its bandwidth queue. */
  private freeAtMs = 0;
  /** The settings under which `freeAtMs` was computed. */
  private queueSettings: LinkSettings | null = null;

  constructor(source: ActorAddress, target: ActorAddress, random: Prng) {
    this.source = source;
    this.target = target;
    this.random = random;
    this.counters = {
      source,
      target,
      sent: 0,
      duplicated: 0,
      delivered: 0,
      delayed: 0,
      held: 0,
      released: 0,
      dropped: { partition: 0, loss: 0, rule: 0, queue: 0, limit: 0 },
      waiting: 0,
    };
  }

  get isFaulty(): boolean {
    return (this.settings !== null && hasEffect(this.settings)) || this.isBlocked || this.isHeld;
  }

  /** Returns the commands that recreate this link's faults on another network. */
  activeFaultCommands(): NetworkCommand[] {
    const { source, target, settings } = this;
    const commands: NetworkCommand[] = [];
    if (settings !== null) commands.push({ type: 'set-link', source, target, settings });
    if (this.isBlocked) commands.push({ type: 'block', sources: [source], targets: [target] });
    if (this.isHeld) commands.push({ type: 'hold', source, target });
    return commands;
  }

  /**
   * Passes a message through the link's bandwidth queue. The queue is reset when the settings
   * change.
   *
   * @returns the time at which transmission completes, or `null` if the queue is full
   */
  passBandwidth(settings: LinkSettings, message: Message, nowMs: number): number | null {
    const { bandwidthBytesPerSecond, queueBytesMax } = settings;
    if (bandwidthBytesPerSecond === null) return nowMs;
    if (settings !== this.queueSettings) {
      this.queueSettings = settings;
      this.freeAtMs = nowMs;
    }
    const bytes = messageBytes(message);
    const startMs = Math.max(nowMs, this.freeAtMs);
    const queuedBytes = ((startMs - nowMs) * bandwidthBytesPerSecond) / 1000;
    if (queuedBytes > 0 && queuedBytes + bytes > queueBytesMax) return null;
    this.freeAtMs = startMs + (bytes * 1000) / bandwidthBytesPerSecond;
    return this.freeAtMs;
  }
}
