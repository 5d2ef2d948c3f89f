/**
 * A node's mailbox: four lanes of limited size, which are emptied in this order.
 *
 * 1. Control messages. Data cannot fill their lane, so an overloaded node still answers probes.
 * 2. Other nodes' reads and answers. What a node handles before the first write of a turn need not
 *    wait for that turn's sync.
 * 3. Everything else that other nodes send.
 * 4. Clients' requests. Work that has begun is finished first: otherwise, under overload, no
 *    request would be finished in time.
 *
 * Invariants:
 * 1. No lane exceeds its limits, in messages or in bytes. A message that does not fit is refused.
 * 2. A message of the second lane overtakes one of the third only if it arrived at most
 *    {@link LEAD_MS_MAX} later.
 */
import { type ActorAddress, isClientAddress } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import { type Message, MessageKind, messageTraits } from '../protocol/messages.ts';

/**
 * Longer than a sync takes, even on a slow disk. So unless a node is overloaded its reads and
 * answers always come first.
 */
const LEAD_MS_MAX = 100;

/** The sender of the last message of a lane that has had none. */
const NO_SOURCE = -1 as ActorAddress;

export interface MailboxLimits {
  readonly mailboxCountMax: number;
  readonly mailboxBytesMax: number;
  readonly controlCountMax: number;
}

/**
 * A first-in-first-out queue of messages: a ring buffer whose size is a power of two and doubles
 * when it is full.
 */
export class Lane {
  private sources: ActorAddress[];
  private messages: (Message | null)[];
  private sizes: number[];
  private arrivals: number[];
  private head = 0;
  count = 0;
  bytes = 0;
  /** The sender of the message that {@link shift} returned last, and the time of its arrival. */
  takenSource = NO_SOURCE;
  takenArrivalMs = 0;

  constructor() {
    this.sources = new Array<ActorAddress>(16);
    this.messages = new Array<Message | null>(16).fill(null);
    this.sizes = new Array<number>(16).fill(0);
    this.arrivals = new Array<number>(16).fill(0);
  }

  push(source: ActorAddress, message: Message, size: number, nowMs: number): void {
    if (this.count === this.messages.length) this.grow();
    const index = (this.head + this.count) & (this.messages.length - 1);
    this.sources[index] = source;
    this.messages[index] = message;
    this.sizes[index] = size;
    this.arrivals[index] = nowMs;
    this.count++;
    this.bytes += size;
  }

  /** When the message arrived that {@link shift} returns next. */
  get nextArrivalMs(): number {
    assert(this.count > 0, 'lane is empty');
    return this.arrivals[this.head]!;
  }

  shift(): Message {
    assert(this.count > 0, 'lane is empty');
    const { head } = this;
    const message = this.messages[head]!;
    this.messages[head] = null;
    this.takenSource = this.sources[head]!;
    this.takenArrivalMs = this.arrivals[head]!;
    this.bytes -= this.sizes[head]!;
    this.head = (head + 1) & (this.messages.length - 1);
    this.count--;
    return message;
  }

  private grow(): void {
    const order = (index: number) => (this.head + index) & (this.count - 1);
    const size = this.count * 2;
    this.sources = Array.from({ length: size }, (_, i) => this.sources[order(i)]!);
    this.messages = Array.from({ length: size }, (_, i) =>
      i < this.count ? this.messages[order(i)]! : null,
    );
    this.sizes = Array.from({ length: size }, (_, i) =>
      i < this.count ? this.sizes[order(i)]! : 0,
    );
    this.arrivals = Array.from({ length: size }, (_, i) =>
      i < this.count ? this.arrivals[order(i)]! : 0,
    );
    this.head = 0;
  }
}

export class Mailbox {
  readonly control = new Lane();
  /**
   * From other nodes: reads of a record, answers to reads and writes, and collectors' questions. They
   * seldom change the store.
   */
  readonly readsAndReplies = new Lane();
  /**
   * From other nodes: everything else. These messages must stay in order: a node is sent copies
   * first, and is then asked what it has.
   */
  readonly data = new Lane();
  /** From clients. */
  readonly requests = new Lane();
  private readonly limits: MailboxLimits;
  /** Messages that were refused because their lane was full. */
  rejectedCount = 0;
  /** Requests that were refused because they had waited too long. */
  expiredCount = 0;
  /** Messages that turns have taken, and the sum of the times that they had waited. */
  takenCount = 0;
  waitedMs = 0;

  constructor(limits: MailboxLimits) {
    this.limits = limits;
  }

  get count(): number {
    return this.control.count + this.readsAndReplies.count + this.data.count + this.requests.count;
  }

  /**
   * Puts a message into its lane.
   *
   * @param nowMs The time of arrival.
   * @returns `false` if the lane is full, so that the message was refused
   */
  offer(source: ActorAddress, message: Message, size: number, nowMs: number): boolean {
    const lane = this.laneOf(source, message);
    const countMax =
      lane === this.control ? this.limits.controlCountMax : this.limits.mailboxCountMax;
    // An empty lane takes a message of any size. Otherwise one larger than the limit could never be
    // delivered.
    const isFull =
      lane.count >= countMax || (lane.count > 0 && lane.bytes + size > this.limits.mailboxBytesMax);
    if (isFull) {
      this.rejectedCount++;
      return false;
    }
    lane.push(source, message, size, nowMs);
    return true;
  }

  private laneOf(source: ActorAddress, { kind }: Message): Lane {
    if (messageTraits[kind].lane === 'control') return this.control;
    if (isClientAddress(source)) return this.requests;
    switch (kind) {
      case MessageKind.ReplicaGet:
      case MessageKind.ReplicaGetReply:
      case MessageKind.ReplicaPutReply:
      // The question of a collector announces a new collection epoch, and a node that already knows
      // the epoch refuses it. Reads carry the epoch too, so they must not overtake the question.
      case MessageKind.CollectCheck:
        return this.readsAndReplies;
      default:
        return this.data;
    }
  }

  /**
   * The lane of the next message; `null` if there is none.
   *
   * @param isWaiting Only control messages are taken.
   */
  next(isWaiting: boolean): Lane | null {
    if (this.control.count > 0) return this.control;
    if (isWaiting) return null;
    const { readsAndReplies, data } = this;
    if (readsAndReplies.count > 0 && (data.count === 0 || !this.isDataLate)) return readsAndReplies;
    if (data.count > 0) return data;
    return this.requests.count > 0 ? this.requests : null;
  }

  /**
   * True if other nodes' writes have waited too long behind reads. Without this limit a node with
   * more reads than it can answer would never store a copy.
   */
  private get isDataLate(): boolean {
    const { readsAndReplies, data } = this;
    return readsAndReplies.nextArrivalMs - data.nextArrivalMs > LEAD_MS_MAX;
  }
}
