/**
 * Frames over a message port: one for each peer and turn, and credits, because Node.js
 * itself has no back-pressure between threads. Shared memory would be faster only if the receiver slept in
 * `Atomics.wait`, which a thread with files, timers and ports cannot.
 *
 * Invariants:
 * 1. A frame leaves only while less than `linkCreditBytes` are in flight: sent and not yet acknowledged by the peer.
 * 2. No more than about `linkBacklogBytes` wait here; what exceeds them is refused, never queued. Of answers to reads
 *    that much is left that they are asked for again.
 * 3. A peer that receives acknowledges before its sender runs out of credit, so nobody waits for ever.
 */
import { MessagePort } from 'node:worker_threads';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import {
  bytesOfFrame,
  FrameBuilder,
  FrameReader,
  type FrameSink,
} from '../../lib/core/protocol/frame.ts';
import type { Message } from '../../lib/core/protocol/messages.ts';
import { withoutRecords } from '../../lib/core/protocol/rejections.ts';
import { isDeferrable } from '../../lib/core/protocol/send-rules.ts';
import { performance } from '../system/host-time.ts';
import type { MessageLink } from './message-link.ts';

export interface FramePortLimits {
  readonly linkCreditBytes: number;
  readonly linkBacklogBytes: number;
}

/** A peer that has received this share of the credit gives it back at once. */
const ACKNOWLEDGE_FRACTION = 0.25;

/** Messages that may wait leave with the next that may not, or after this time: each frame wakes its receiver. */
const WAIT_MS_MAX = 4;

/**
 * Frames up to this size go to another thread as strings, longer ones as transferred buffers. A buffer is
 * allocated outside the heap, which costs more than copying a short string twice.
 */
const TEXT_BYTES_MAX = 4096;

export class FramePort {
  private readonly port: MessageLink;
  private readonly limits: FramePortLimits;
  private readonly sink: FrameSink;
  private readonly builder = new FrameBuilder();
  /** Bytes that may still leave. The last frame may go beyond them. */
  private creditBytes: number;
  /** Bytes of frames that have arrived and were not acknowledged yet. */
  private unackedBytes = 0;
  /** This many bytes are acknowledged even if there is nothing else to send. */
  private readonly unackedBytesMax: number;
  /** When the oldest message of the next frame was added. */
  private firstMs = 0;
  /** All messages of the next frame may wait for others. */
  private isWaiting = true;
  /** The least difference between the clocks of both ends that a frame has shown. They have different origins. */
  private clockOffsetMs = Number.POSITIVE_INFINITY;
  /**
   * How long the frame that is being read was on its way, or waited to leave, beyond the fastest one.
   * Receivers count it as time in the mailbox, so that late requests are refused.
   */
  delayMs = 0;

  constructor(port: MessageLink, limits: FramePortLimits, sink: FrameSink) {
    this.port = port;
    this.limits = limits;
    this.sink = sink;
    this.creditBytes = limits.linkCreditBytes;
    this.unackedBytesMax = limits.linkCreditBytes * ACKNOWLEDGE_FRACTION;
    port.on('message', this.receive);
  }

  /** Adds a message to the next frame. @returns `false` if too much waits already: the message was not taken. */
  send(source: ActorAddress, target: ActorAddress, message: Message): boolean {
    const { builder } = this;
    // An empty frame takes a message of any size: one larger than the limit must still get through.
    if (builder.count === 0) this.firstMs = performance.now();
    const isFull = builder.count > 0 && builder.size >= this.limits.linkBacklogBytes;
    const taken = isFull ? withoutRecords(message) : message;
    if (taken === null) return false;
    builder.add(source, target, taken);
    this.isWaiting &&= isDeferrable(taken);
    return true;
  }

  /** When {@link flush} has to be called although nothing else was added; Infinity: never. */
  get dueMs(): number {
    const isDue = this.isWaiting && this.builder.count > 0 && this.creditBytes > 0;
    return isDue ? this.firstMs + WAIT_MS_MAX : Number.POSITIVE_INFINITY;
  }

  /** Sends what was added and may not wait, if there is credit. The rest leaves when the peer acknowledges. */
  flush(): void {
    const { builder } = this;
    if (builder.count > 0 && this.creditBytes > 0) {
      if (this.isWaiting && performance.now() < this.dueMs) return;
      this.isWaiting = true;
      this.creditBytes -= this.post(builder, this.firstMs);
    } else if (this.unackedBytes >= this.unackedBytesMax) {
      // It needs no credit: else two peers without any would wait for each other.
      this.post(new FrameBuilder(0), 0);
    }
  }

  /** @returns the size of the frame */
  private post(builder: FrameBuilder, firstMs: number): number {
    const { port, unackedBytes } = this;
    const { size } = builder;
    this.unackedBytes = 0;
    if (size <= TEXT_BYTES_MAX && port instanceof MessagePort) {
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
    // Frames of nothing but an acknowledgement are not acknowledged, or they would never end.
    if (frame.count > 0) {
      this.unackedBytes += sent.length;
      const differenceMs = performance.now() - frame.firstMs;
      this.clockOffsetMs = Math.min(this.clockOffsetMs, differenceMs);
      this.delayMs = differenceMs - this.clockOffsetMs;
      frame.deliver(this.sink);
    }
    // Late messages that have waited for credit leave now: no timer was set for them.
    if (!hadCredit) this.isWaiting = false;
    // Otherwise the next frame of this end brings the acknowledgement.
    if (!hadCredit || this.unackedBytes >= this.unackedBytesMax) this.flush();
  };

  close(): void {
    this.port.close();
  }
}
