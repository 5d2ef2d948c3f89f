/**
 * The mailbox router, which delivers every message that the nodes of one thread send or receive.
 *
 * Each node is an actor with an address and a mailbox, which is its bounded queue of incoming
 * messages (`lib/core/runtime/mailbox.ts`). Nodes never call each other, and do not know on which
 * thread a recipient runs. Each thread has one router, which picks the path by the target address:
 *
 * | Target                   | Path                                                       |
 * | ------------------------ | ---------------------------------------------------------- |
 * | A node on this thread    | Simulated link, then its mailbox, without serialization    |
 * | A node on another thread | Simulated link, then that thread's port, then its router   |
 * | A client                 | The client's port                                          |
 *
 * Outgoing messages come from the turn runner, which calls {@link MailboxRouter.route} as soon as a
 * message may leave its node's outbox. A port batches its messages into one frame, which
 * {@link MailboxRouter.flush} sends at the end of the turn (`workers/transport/frame-port.ts`).
 * Incoming frames from other threads and from clients are unpacked into the mailboxes. Each arrival
 * schedules a turn, in which `node-thread.ts` lets the nodes handle their messages.
 *
 * The simulated links (`lib/core/network/`) inject network faults: they can drop, delay, hold,
 * duplicate or reorder a message. While there is no fault and no observer, the router bypasses them.
 *
 * Delivery is best effort, as on a real network. The router never retries. It drops and counts a
 * message if the recipient is down, if the port's backlog is full or if the frame is malformed. The
 * protocol recovers through timeouts, hints and repair. A full mailbox applies backpressure: a
 * request gets a rejection as its reply, a read's reply is replaced with a small `overloaded` one,
 * and any other message is dropped. The mailbox counts those, not the router.
 *
 * Invariants:
 * 1. The router never runs a handler. A message to a node on the same thread is input to a later
 *    turn, never to the turn that sent it.
 * 2. A message between nodes passes the simulated links only on the sender's thread. Messages to and
 *    from clients never pass them.
 */
import { type ActorAddress, isClientAddress } from '../../lib/core/base/address.ts';
import { Network } from '../../lib/core/network/network.ts';
import type { NetworkCommand } from '../../lib/core/network/rules.ts';
import { type FrameSink, messageBytes } from '../../lib/core/protocol/frame.ts';
import type { Message } from '../../lib/core/protocol/messages.ts';
import type { TurnRunner } from '../../lib/core/runtime/turn.ts';
import { performance } from '../system/host-time.ts';
import { FramePort, type FramePortLimits } from '../transport/frame-port.ts';
import type { MessageLink } from '../transport/message-link.ts';
import type { ThreadTask } from '../transport/thread-messages.ts';

/**
 * The longest time for which deferrable messages to another thread wait to share a frame with an
 * urgent one. Batching matters because each frame wakes its receiver.
 */
const THREAD_DEFER_MS = 4;

/**
 * The same limit for deferred acknowledgments to a client. It is longer, because the client only
 * needs them to notice a replica that has missed a write.
 */
const CLIENT_DEFER_MS = 20;

/** The mailboxes of the nodes on this thread, which the turn runner owns. */
type Mailboxes = Pick<TurnRunner, 'deliver'>;

/** The part of the thread's startup configuration that the router needs. */
type RouterTask = Pick<ThreadTask, 'config' | 'threadIndex' | 'threadOf'>;

export class MailboxRouter {
  /** The simulated links from the nodes on this thread to all other nodes. */
  readonly network: Network;
  /** The number of messages that were malformed or could not be delivered. */
  droppedCount = 0;
  /**
   * The time at which the first message since the start of the last turn reached a local mailbox, or
   * `null` if none has.
   */
  arrivalMs: number | null = null;
  private readonly threadIndex: number;
  private readonly limits: FramePortLimits;
  /** The routing table, which maps each node address to the index of the node's thread. */
  private readonly threadOf: number[];
  private readonly threads = new Map<number, FramePort>();
  private readonly clients = new Map<ActorAddress, FramePort>();
  private readonly scheduleTurn: () => void;
  private mailboxes!: Mailboxes;

  /** @param scheduleTurn Called whenever a message has arrived for a node on this thread. */
  constructor({ config, threadIndex, threadOf }: RouterTask, scheduleTurn: () => void) {
    this.threadIndex = threadIndex;
    this.limits = config.limits;
    this.threadOf = [...threadOf];
    this.scheduleTurn = scheduleTurn;
    this.network = new Network({
      seed: config.seed,
      heldCountMax: config.limits.networkHeldCountMax,
      zoneLatency: config,
    });
  }

  // ----------------------------------------------------- Connecting mailboxes, threads and clients

  /**
   * Connects the local mailboxes, which must happen before the first message. This is a separate step
   * because the turn runner needs {@link route} when it is created.
   */
  attachMailboxes(mailboxes: Mailboxes): void {
    this.mailboxes = mailboxes;
  }

  /** Records in the routing table on which thread a node runs. */
  assignNode(address: ActorAddress, threadIndex: number): void {
    this.threadOf[address] = threadIndex;
  }

  /** Returns true if the node at this address runs on this thread. */
  isLocal(address: ActorAddress): boolean {
    return this.threadOf[address] === this.threadIndex;
  }

  attachThread(threadIndex: number, port: MessageLink): void {
    this.threads.set(threadIndex, this.openFramePort(port, THREAD_DEFER_MS));
  }

  detachThread(threadIndex: number): void {
    this.threads.get(threadIndex)?.close();
    this.threads.delete(threadIndex);
  }

  attachClient(address: ActorAddress, port: MessageLink): void {
    // A request's time in transit counts as time in the mailbox, so the node rejects late requests.
    // The client has already timed them out, and a late write could overwrite a newer one.
    const clientPort: FramePort = this.openFramePort(
      port,
      CLIENT_DEFER_MS,
      (source, target, message, size) =>
        this.enqueue(source, target, message, size, clientPort.delayMs),
    );
    this.clients.set(address, clientPort);
  }

  detachClient(address: ActorAddress): void {
    this.clients.get(address)?.close();
    this.clients.delete(address);
  }

  private openFramePort(
    port: MessageLink,
    deferMs: number,
    deliver: FrameSink['deliver'] = this.enqueue,
  ): FramePort {
    const malformed = () => {
      this.droppedCount++;
    };
    return new FramePort(port, this.limits, { deliver, malformed }, deferMs);
  }

  /** Closes the ports to all other threads and clients. */
  close(): void {
    for (const port of [...this.threads.values(), ...this.clients.values()]) port.close();
  }

  // --------------------------------------------------------------- Routing and delivering messages

  /** Routes a message from a local node, either to a client or through the simulated links to a node. */
  readonly route = (source: ActorAddress, target: ActorAddress, message: Message): void => {
    if (isClientAddress(target)) {
      if (this.clients.get(target)?.send(source, target, message) !== true) this.droppedCount++;
    } else if (this.network.canBypass) this.forward(source, target, message);
    else this.network.admit(performance.now(), source, target, message, this.forward);
  };

  /** Hands a message that has passed the simulated links to a local mailbox or to another thread. */
  private readonly forward = (
    source: ActorAddress,
    target: ActorAddress,
    message: Message,
  ): void => {
    const threadIndex = this.threadOf[target];
    if (threadIndex === this.threadIndex) {
      this.enqueue(source, target, message, messageBytes(message));
    } else if (this.threads.get(threadIndex!)?.send(source, target, message) !== true) {
      this.droppedCount++;
    }
  };

  /**
   * Puts a message into the mailbox of a node on this thread, and schedules a turn.
   *
   * @param delayMs The message's time in transit, by which its arrival time is backdated.
   */
  readonly enqueue = (
    source: ActorAddress,
    target: ActorAddress,
    message: Message,
    size: number,
    delayMs = 0,
  ): void => {
    // All messages between two turns share the arrival time of the first, which avoids reading the
    // clock for each message.
    this.arrivalMs ??= performance.now();
    const nowMs = this.arrivalMs;
    if (!this.mailboxes.deliver(source, target, message, size, nowMs - delayMs))
      this.droppedCount++;
    this.scheduleTurn();
  };

  /** Sends the pending frame of each port to its thread or client. */
  flush(): void {
    for (const port of this.threads.values()) port.flush();
    for (const port of this.clients.values()) port.flush();
  }

  /** The time at which the next delayed message or deferred frame is due, or Infinity if there is none. */
  get dueMs(): number {
    let dueMs = this.network.canBypass ? Number.POSITIVE_INFINITY : this.network.dueMs();
    for (const port of this.threads.values()) dueMs = Math.min(dueMs, port.dueMs);
    for (const port of this.clients.values()) dueMs = Math.min(dueMs, port.dueMs);
    return dueMs;
  }

  // ------------------------------------------------------------ Simulating network faults on links

  /** Applies a command that adds or removes simulated faults, and forwards any messages that it releases. */
  applyNetwork(command: NetworkCommand): void {
    this.network.apply(command, performance.now(), this.forward);
  }

  /** Forwards the messages whose simulated delay has elapsed. */
  releaseDue(nowMs: number): void {
    if (!this.network.canBypass) this.network.releaseDue(nowMs, this.forward);
  }
}
