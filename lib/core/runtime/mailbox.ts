/**
 * A node's mailbox, which consists of four bounded FIFO queues (lanes). They are drained in this
 * order of priority:
 *
 * 1. Control messages. Data messages cannot fill this lane, so an overloaded node still replies to
 *    health probes.
 * 2. Reads and replies from other nodes. Whatever a node handles before the first write of a turn
 *    does not have to wait for that turn's fsync.
 * 3. All other messages from other nodes.
 * 4. Client requests. Work in progress comes first, because otherwise no request would finish in
 *    time under overload.
 *
 * Invariants:
 * 1. No lane exceeds its limit on messages or bytes. A message that does not fit is rejected
 *    (backpressure).
 * 2. A message in the second lane overtakes one in the third only if it arrived at most
 *    {@link LEAD_MS_MAX} later.
 */
import { type ActorAddress, isClientAddress, type RequestId } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import {
  type ClientPut,
  type Message,
  MessageKind,
  messageTraits,
  requestIn,
} from '../protocol/messages.ts';

/**
 * The maximum time by which a read or reply may overtake other messages from nodes. It is longer
 * than an fsync on a slow disk, so reads and replies always come first unless the node is
 * overloaded.
 */
const LEAD_MS_MAX = 100;

/** The placeholder for `takenSource` before a lane has returned any message. */
const NO_SOURCE = -1 as ActorAddress;

export interface MailboxLimits {
  readonly mailboxCountMax: number;
  readonly mailboxBytesMax: number;
  readonly controlCountMax: number;
}

/**
 * A FIFO queue of messages, implemented as a ring buffer whose size is a power of two and doubles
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
  /**
   * The sender of the message that {@link shift} last returned. `takenArrivalMs` is that message's
   * arrival time.
   */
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

  /** The arrival time of the message at the head of the lane. */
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

  /** Removes a client's write from the lane and returns it, or returns `null` if it is not there. */
  removePut(client: ActorAddress, requestId: RequestId): ClientPut | null {
    const { head, sources, messages, sizes, arrivals } = this;
    const indexAt = (position: number) => (head + position) & (messages.length - 1);
    for (let position = 0; position < this.count; position++) {
      const index = indexAt(position);
      const put = requestIn(messages[index]!);
      if (put.kind !== MessageKind.ClientPut) continue;
      if (put.requestId !== requestId || sources[index] !== client) continue;
      // The write moves to the head, and the messages before it keep their order.
      for (const column of [sources, messages, sizes, arrivals] as unknown[][]) {
        const removed = column[index];
        for (let to = position; to > 0; to--) column[indexAt(to)] = column[indexAt(to - 1)];
        column[head] = removed;
      }
      this.shift();
      return put;
    }
    return null;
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
   * The lane for messages from other nodes that rarely modify the store: replica reads, replies to
   * reads and writes, and tombstone GC checks.
   */
  readonly readsAndReplies = new Lane();
  /**
   * The queue for all other messages from nodes, such as writes and repairs. They must stay in
   * order, because a repair first sends records to a node and then asks which records the node has.
   */
  readonly data = new Lane();
  /** The lane for requests from clients. */
  readonly requests = new Lane();
  private readonly limits: MailboxLimits;
  /** The number of messages that were rejected because their lane was full. */
  rejectedCount = 0;
  /** The number of requests that were rejected because they had waited too long. */
  expiredCount = 0;
  /**
   * The number of messages that turns have dequeued. `waitedMs` is their total time in the mailbox.
   */
  takenCount = 0;
  waitedMs = 0;

  constructor(limits: MailboxLimits) {
    this.limits = limits;
  }

  get bytes(): number {
    return this.control.bytes + this.readsAndReplies.bytes + this.data.bytes + this.requests.bytes;
  }

  get count(): number {
    return this.control.count + this.readsAndReplies.count + this.data.count + this.requests.count;
  }

  /**
   * Enqueues a message in its lane.
   *
   * @param nowMs The arrival time.
   * @returns `false` if the message was rejected because the lane is full
   */
  offer(source: ActorAddress, message: Message, size: number, nowMs: number): boolean {
    const lane = this.laneOf(source, message);
    const countMax =
      lane === this.control ? this.limits.controlCountMax : this.limits.mailboxCountMax;
    // An empty lane accepts a message of any size. Otherwise, a message larger than the limit could
    // never be delivered.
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
      // A tombstone GC check shares this queue so that reads cannot overtake it. The check
      // announces a new GC epoch, which reads carry too. A node would reject the check if it had
      // already learned the epoch from a read.
      case MessageKind.CollectCheck:
        return this.readsAndReplies;
      default:
        return this.data;
    }
  }

  /**
   * Returns the lane whose message should be handled next, or `null` if there is none.
   *
   * @param isWaiting True to consider only control messages.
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
   * True if writes from other nodes have waited too long behind reads. Without this limit, a node
   * that is saturated with reads would starve its writes.
   */
  private get isDataLate(): boolean {
    const { readsAndReplies, data } = this;
    return readsAndReplies.nextArrivalMs - data.nextArrivalMs > LEAD_MS_MAX;
  }
}
