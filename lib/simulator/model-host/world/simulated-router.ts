/**
 * The simulator's counterpart of the mailbox router, which holds a world's messages in flight. A
 * message first passes the simulated links, and is then encoded and decoded. It travels in one
 * frame with all other messages that the same step sends to the same endpoint.
 *
 * The endpoints are the threads, the clients and the host. Each ordered pair of endpoints has a
 * FIFO channel. A channel that holds a frame is a runnable task, which delivers its oldest frame.
 * Messages between two nodes on one thread need no frame. They are still encoded, so that nodes
 * cannot accidentally share an object, which is impossible in a real cluster.
 *
 * Invariant: the frames of a channel arrive whole and in the order in which they were sent.
 */
import {
  type ActorAddress,
  CLIENT_ADDRESS_MIN,
  isClientAddress,
} from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import { ByteReader, ByteWriter } from '../../../core/base/bytes.ts';
import type { Network } from '../../../core/network/network.ts';
import { readMessage, writeMessage } from '../../../core/protocol/frame.ts';
import type { Message } from '../../../core/protocol/messages.ts';
import type { Fingerprint } from '../../shared/fingerprint.ts';
import type { RunQueue } from './run-queue.ts';

/** A message with its sender and recipient. */
export interface Envelope {
  /** The address of the sender. */
  readonly source: ActorAddress;
  /** The address of the recipient. */
  readonly target: ActorAddress;
  /** The decoded message. */
  readonly message: Message;
}

/** A message as it was observed when the simulated network let it through. */
export interface ObservedEnvelope extends Envelope {
  /** The virtual time of the observation, in milliseconds. */
  readonly timeMs: number;
  /** The simulation step of the observation. */
  readonly step: number;
  /** The message in its wire format. */
  readonly encoded: Uint8Array;
}

/** The host's notification to all nodes on a thread that a member has started or stopped. */
export interface Announcement {
  readonly member: ActorAddress;
  readonly status: 'up' | 'down';
}

/**
 * A batch of all messages that one simulation step sent from one endpoint (a thread, a client or
 * the host) to another.
 */
interface Frame {
  readonly step: number;
  readonly items: (Envelope | Announcement)[];
  /** The next batch of messages between the same two endpoints, or `null` if this is the newest. */
  next: Frame | null;
}

interface Channel {
  readonly task: number;
  readonly source: number;
  readonly target: number;
  /**
   * The head and tail of the channel's linked list of message batches (frames). Both are `null` if
   * it is empty.
   */
  first: Frame | null;
  last: Frame | null;
}

interface SimulatedRouterOptions {
  readonly threadCount: number;
  readonly clientCount: number;
  /**
   * The number by which the scheduler knows the first channel as a task. The other channels are
   * numbered consecutively.
   */
  readonly firstTask: number;
  readonly clock: { readonly nowMs: number; readonly stepCount: number };
  readonly network: Network;
  readonly runQueue: RunQueue;
  readonly hasher: Fingerprint;
  readonly onMessage: ((envelope: ObservedEnvelope) => void) | undefined;
  /** Called when a message arrives at its node or client. */
  readonly deliver: (envelope: Envelope) => void;
  /**
   * Called when the host's notification that a member has started or stopped arrives at a thread.
   */
  readonly announce: (thread: number, announcement: Announcement) => void;
}

export class SimulatedRouter {
  private readonly options: SimulatedRouterOptions;
  private readonly endpointCount: number;
  private readonly hostEndpoint: number;
  private readonly channels: readonly Channel[];
  private readonly writer = new ByteWriter();
  private reader = new ByteReader(new Uint8Array(0));
  /**
   * The messages to deliver at the end of the current step: those between nodes on one thread, and
   * the host's status notifications that have reached a thread.
   */
  private local: Envelope[] = [];
  /** The number of messages that the links have let through. */
  messageCount = 0;

  constructor(options: SimulatedRouterOptions) {
    this.options = options;
    this.hostEndpoint = options.threadCount + options.clientCount;
    this.endpointCount = this.hostEndpoint + 1;
    this.channels = createChannels(this.endpointCount, options.firstTask);
  }

  /** Sends a message over the simulated links, which may drop, delay or duplicate it. */
  readonly route = (source: ActorAddress, target: ActorAddress, message: Message): void => {
    const { network, clock } = this.options;
    network.admit(clock.nowMs, source, target, message, this.forward);
  };

  /** Sends a message that bypasses the links or has already passed them. */
  readonly forward = (source: ActorAddress, target: ActorAddress, message: Message): void => {
    const { hasher, onMessage, clock } = this.options;
    writeMessage(this.writer, message);
    const encoded = this.writer.takeSmall();
    const copy = this.decode(encoded);
    const envelope = { source, target, message: copy };
    this.messageCount++;
    hasher.word((source << 16) | target);
    hasher.bytes(encoded);
    const { nowMs: timeMs, stepCount: step } = clock;
    onMessage?.({ source, target, message: copy, timeMs, step, encoded });
    const sourceEndpoint = this.endpointOf(source);
    const targetEndpoint = this.endpointOf(target);
    if (sourceEndpoint === targetEndpoint) this.local.push(envelope);
    else this.post(sourceEndpoint, targetEndpoint, envelope);
  };

  /** Notifies all nodes of a thread that a member has started or stopped. */
  announce(thread: number, announcement: Announcement): void {
    this.post(this.hostEndpoint, thread, announcement);
  }

  /** Sends a message from the host to a client, bypassing the simulated links. */
  postFromHost(envelope: Envelope): void {
    this.post(this.hostEndpoint, this.endpointOf(envelope.target), envelope);
  }

  /** Queues a message for delivery at the end of the current step. */
  postLocally(envelope: Envelope): void {
    this.local.push(envelope);
  }

  /**
   * Decodes a message. The writer packs consecutive messages into large buffers, so one reader is
   * reused per buffer.
   */
  private decode(encoded: Uint8Array): Message {
    const { buffer, byteOffset, length } = encoded;
    if (this.reader.bytes.buffer !== buffer) this.reader = new ByteReader(new Uint8Array(buffer));
    this.reader.offset = byteOffset;
    const message = readMessage(this.reader);
    assert(this.reader.offset === byteOffset + length, 'a message is read to its end');
    return message;
  }

  private endpointOf(address: ActorAddress): number {
    const { threadCount } = this.options;
    if (isClientAddress(address)) return threadCount + address - CLIENT_ADDRESS_MIN;
    return address % threadCount;
  }

  private post(source: number, target: number, item: Envelope | Announcement): void {
    const { clock, runQueue } = this.options;
    const channel = this.channelOf(source, target);
    const { last } = channel;
    if (last?.step === clock.stepCount) {
      last.items.push(item);
      return;
    }
    const items = [item];
    channel.last = { step: clock.stepCount, items, next: null };
    if (last !== null) {
      last.next = channel.last;
      return;
    }
    channel.first = channel.last;
    runQueue.add(channel.task);
  }

  private channelOf(source: number, target: number): Channel {
    return this.channels[source * this.endpointCount + target]!;
  }

  /**
   * Delivers the oldest batch of messages in a channel, which the scheduler has picked by its task
   * number.
   */
  deliverFrame(task: number): void {
    const { firstTask, runQueue, deliver, announce } = this.options;
    const channel = this.channels[task - firstTask]!;
    const { first: frame, target } = channel;
    assert(frame !== null, 'a channel in the run queue has a frame');
    channel.first = frame.next;
    if (frame.next === null) channel.last = null;
    else runQueue.add(task);
    for (const item of frame.items) {
      if ('member' in item) announce(target, item);
      else deliver(item);
    }
  }

  /**
   * Delivers the messages within threads, and any immediate replies, such as the rejection from a
   * full mailbox.
   */
  deliverLocally(): void {
    while (this.local.length > 0) {
      const envelopes = this.local;
      this.local = [];
      for (const envelope of envelopes) this.options.deliver(envelope);
    }
  }

  /**
   * Delivers the host's pending status notifications to a thread immediately. Otherwise, a node
   * that starts on the thread would receive notifications from before its start.
   */
  deliverAnnouncements(thread: number): void {
    const channel = this.channelOf(this.hostEndpoint, thread);
    const { first } = channel;
    this.clear(channel);
    for (let frame = first; frame !== null; frame = frame.next) {
      for (const item of frame.items) if ('member' in item) this.options.announce(thread, item);
    }
  }

  /**
   * Drops all messages in flight to a thread, except the host's notifications that a member has
   * started or stopped.
   */
  dropSentTo(thread: number): void {
    for (const channel of this.channels) {
      if (channel.target === thread && channel.source !== this.hostEndpoint) this.clear(channel);
    }
  }

  private clear(channel: Channel): void {
    channel.first = null;
    channel.last = null;
    this.options.runQueue.remove(channel.task);
  }
}

/**
 * Creates a channel from every endpoint to every endpoint, ordered by source and then by target.
 */
function createChannels(endpointCount: number, firstTask: number): Channel[] {
  return Array.from({ length: endpointCount * endpointCount }, (_, index) => ({
    task: firstTask + index,
    source: Math.floor(index / endpointCount),
    target: index % endpointCount,
    first: null,
    last: null,
  }));
}
