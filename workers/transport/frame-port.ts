/**
 * Batches messages into frames over a message link, with credit-based flow control. A turn normally
 * sends one frame to each peer. Credits provide the backpressure that Node.js lacks between
 * threads. Shared memory would be faster only if the receiver slept in `Atomics.wait`, which a
 * thread with files, timers and ports cannot do.
 *
 * Invariants:
 * 1. A frame is sent only while fewer than `linkCreditBytes` are in flight, meaning sent but not
 *    yet acknowledged.
 * 2. At most about `linkBacklogBytes` are queued here, and further messages are rejected. Read
 *    responses are instead stripped of their records, so that the reader retries.
 * 3. The receiver acknowledges before the sender runs out of credit, so there is no deadlock.
 */

import type { ActorAddress } from '../../lib/core/base/address.ts';
import {
  bytesOfFrame,
  FrameBuilder,
  FrameReader,
  type FrameSink,
} from '../../lib/core/protocol/frame.ts';
import { MessageKind } from '../../lib/core/protocol/message-kind.ts';
import type { Message } from '../../lib/core/protocol/messages.ts';
import { withoutRecords } from '../../lib/core/protocol/rejections.ts';
import { isDeferrable } from '../../lib/core/protocol/send-rules.ts';
import { isPort } from '../system/channels.ts';
import { performance } from '../system/host-time.ts';
import type { MessageLink } from './message-link.ts';

export interface FramePortLimits {
  readonly linkCreditBytes: number;
  readonly linkBacklogBytes: number;
}

/**
 * A receiver acknowledges immediately once it has received this fraction of the sender's credit.
 */
const ACKNOWLEDGE_FRACTION = 0.25;

/**
 * Frames up to this size go to another thread as strings, and larger ones as transferred buffers. A
 * buffer is allocated outside the heap, which costs more than copying a short string twice.
 */
const TEXT_BYTES_MAX = 4096;

/**
 * Direct writes and the replies to direct reads leave early once their frame has this size. A frame of
 * several megabytes would be copied whenever its buffer grows, and again by its receiver.
 */
const EARLY_BYTES_MIN = 256 * 1024;

function leavesEarly({ kind }: Message): boolean {
  return kind === MessageKind.DirectPut || kind === MessageKind.NodeReadReply;
}

export class FramePort {
  private readonly port: MessageLink;
  private readonly limits: FramePortLimits;
  private readonly sink: FrameSink;
  private readonly deferMs: number;
  private readonly builder = new FrameBuilder();
  /** The remaining send credit in bytes. The last frame may overdraw it. */
  private creditBytes: number;
  /** The number of received bytes that have not been acknowledged yet. */
  private unackedBytes = 0;
  /**
   * The number of unacknowledged bytes that triggers an acknowledgment even if there is nothing
   * else to send.
   */
  private readonly unackedBytesMax: number;
  /** The time at which the first message was added to the pending frame. */
  private firstMs = 0;
  /** True if all messages in the pending frame can be deferred. */
  private isWaiting = true;
  /**
   * The smallest difference seen between a frame's timestamp and its arrival. It estimates the
   * offset between the two clocks, which have different origins.
   */
  private clockOffsetMs = Number.POSITIVE_INFINITY;
  /**
   * The extra delay of the current incoming frame, compared with the fastest frame so far.
   * Receivers count it as time in the mailbox, so that late requests are rejected.
   */
  delayMs = 0;

  /**
   * @param deferMs The longest time for which deferrable messages wait to share a frame with an
   * urgent one. If it is not 0, the caller must call {@link flush} at {@link dueMs}.
   */
  constructor(port: MessageLink, limits: FramePortLimits, sink: FrameSink, deferMs = 0) {
    this.deferMs = deferMs;
    this.port = port;
    this.limits = limits;
    this.sink = sink;
    this.creditBytes = limits.linkCreditBytes;
    this.unackedBytesMax = limits.linkCreditBytes * ACKNOWLEDGE_FRACTION;
    port.on('message', this.receive);
  }

  /**
   * Adds a message to the pending frame. Returns `false` if the backlog is full and the message was
   * dropped.
   */
  send(source: ActorAddress, target: ActorAddress, message: Message): boolean {
    const { builder } = this;
    // An empty frame accepts a message of any size, because one that exceeds the limit must still
    // get through.
    if (builder.count === 0) this.firstMs = performance.now();
    const isFull = builder.count > 0 && builder.size >= this.limits.linkBacklogBytes;
    const taken = isFull ? withoutRecords(message) : message;
    if (taken === null) return false;
    builder.add(source, target, taken);
    this.isWaiting &&= isDeferrable(taken);
    if (builder.size >= EARLY_BYTES_MIN && leavesEarly(taken)) this.flush();
    return true;
  }

  /**
   * The time at which {@link flush} must be called to send the deferred messages, or Infinity if
   * there is no need.
   */
  get dueMs(): number {
    const isDue = this.isWaiting && this.builder.count > 0 && this.creditBytes > 0;
    return isDue ? this.firstMs + this.deferMs : Number.POSITIVE_INFINITY;
  }

  /**
   * Sends the pending frame if there is credit and the frame cannot be deferred. Without credit,
   * the frame is sent when the peer acknowledges.
   */
  flush(): void {
    const { builder } = this;
    if (builder.count > 0 && this.creditBytes > 0) {
      if (this.isWaiting && performance.now() < this.dueMs) return;
      this.isWaiting = true;
      this.creditBytes -= this.post(builder, this.firstMs);
    } else if (this.unackedBytes >= this.unackedBytesMax) {
      // A pure acknowledgment needs no credit. Otherwise two peers without credit would deadlock.
      this.post(new FrameBuilder(0), 0);
    }
  }

  /** Posts a frame together with the pending acknowledgment, and returns its size. */
  private post(builder: FrameBuilder, firstMs: number): number {
    const { port, unackedBytes } = this;
    const { size } = builder;
    this.unackedBytes = 0;
    if (size <= TEXT_BYTES_MAX && isPort(port)) {
      port.postMessage(builder.takeText(unackedBytes, firstMs));
    } else {
      const frame = builder.take(unackedBytes, firstMs);
      port.postMessage(frame, [frame.buffer]);
    }
    return size;
  }

  private readonly receive = (sent: Uint8Array | string): void => {
    const frame = new FrameReader(bytesOfFrame(sent));
    const hadCredit = this.creditBytes > 0;
    this.creditBytes += frame.acknowledgedBytes;
    // Pure acknowledgments are not acknowledged themselves, or the exchange would never end.
    if (frame.count > 0) {
      this.unackedBytes += sent.length;
      const differenceMs = performance.now() - frame.firstMs;
      this.clockOffsetMs = Math.min(this.clockOffsetMs, differenceMs);
      this.delayMs = differenceMs - this.clockOffsetMs;
      frame.deliver(this.sink);
    }
    // Deferred messages that were waiting for credit are sent now, because no timer was set for
    // them.
    if (!hadCredit) this.isWaiting = false;
    // In all other cases, the next outgoing frame carries the acknowledgment.
    if (!hadCredit || this.unackedBytes >= this.unackedBytesMax) this.flush();
  };

  close(): void {
    this.port.close();
  }
}
