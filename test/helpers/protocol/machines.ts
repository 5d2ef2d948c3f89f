/**
 * Base classes for fixtures with several nodes that have real replicas and exchange messages. A
 * subclass adds the components under test and dispatches messages to them. In {@link Machines} the
 * test delivers each message, and in {@link LinkedMachines} messages arrive on a virtual clock.
 *
 * Invariant: a message is sent only after the turn that produced it is committed.
 */

import { RequestIds } from '../../../actors/replica/request-ids.ts';
import { type ActorAddress, nodeAddress } from '../../../lib/core/base/address.ts';
import { ByteReader, ByteWriter } from '../../../lib/core/base/bytes.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { readMessage, writeMessage } from '../../../lib/core/protocol/frame.ts';
import { type Message, MessageKind } from '../../../lib/core/protocol/messages.ts';
import type { RingView } from '../../../lib/core/ring/ring-view.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { instantLosses } from './instant-losses.ts';
import type { ReplicaMachine, ReplicaMachineOptions } from './replica-fixture.ts';

export interface Envelope {
  readonly source: ActorAddress;
  readonly target: ActorAddress;
  readonly message: Message;
}

/**
 * Whether the process crashes before or after the turn's commit, or `null` if it does not crash.
 */
type Crash = 'before' | 'after' | null;

export abstract class Machines<Node extends ReplicaMachine> {
  abstract readonly nodes: readonly Node[];
  readonly ring: RingView;
  /** The nodes that all other nodes consider to be down. */
  readonly down = new Set<ActorAddress>();
  /** The IDs of the `sometimes` assertions whose condition has been true. */
  readonly seen = new Set<string>();
  /** The wall clock skew of each node. */
  readonly skewsMs: number[] = [];
  mail: Envelope[] = [];
  nowMs = 0;
  protected readonly random: Prng;
  private readonly seed: number;
  private readonly outbox: Envelope[] = [];

  constructor(ring: RingView, seed: number) {
    this.ring = ring;
    this.seed = seed;
    this.random = new Prng(seed).split('fixture');
  }

  /** Dispatches a message to the component that handles it. */
  protected abstract receive(context: Context, node: Node, envelope: Envelope): void;

  /** Returns the probability that a `buggify` site takes its rare branch. */
  protected abstract rarenessOf(site: string): number;

  /** Returns the options that connect a new machine to this fixture. */
  machineOptions(address: number): ReplicaMachineOptions {
    const { seed, ring } = this;
    return {
      address,
      seed,
      ring,
      partitionCount: ring.ring.partitionCount,
      send: (target, message) =>
        this.outbox.push({ source: nodeAddress(address), target, message }),
      probe: {
        buggify: (site) => this.random.chance(this.rarenessOf(site)),
        sometimes: (id, condition) => {
          if (condition) this.seen.add(id);
        },
      },
    };
  }

  /** Returns the options that a machine's background components share. */
  partOptions({ address, config, parts }: ReplicaMachine) {
    const ids = new RequestIds();
    ids.start(this.random);
    return {
      ...parts,
      outlines: parts.store.outlines,
      self: address,
      ring: this.ring,
      partitionCount: config.partitions,
      replicationFactor: config.replication.n,
      limits: config.limits,
      background: config.background,
      peers: { isDown: (peer: ActorAddress) => this.down.has(peer) },
      losses: instantLosses((peer) => this.down.has(peer)),
      ids,
    };
  }

  /** Runs one turn of a node, commits it, and sends its buffered messages. */
  turn<T>(
    address: number,
    step: (context: Context, parts: Node['parts']) => T,
    crash: Crash = null,
  ): T {
    const node = this.nodes[address]!;
    node.nowMs = this.nowMs;
    node.wallMs = this.nowMs + (this.skewsMs[address] ?? 0);
    const result = step(node.context, node.parts);
    if (crash !== 'before') node.parts.store.commit();
    // A `CollectCheck` does not wait for the fsync, so it can be in flight although a power loss
    // discards the GC epoch that it starts.
    const hasLeft = ({ message }: Envelope) =>
      crash === null || (crash === 'before' && message.kind === MessageKind.CollectCheck);
    for (const envelope of this.outbox.splice(0).filter(hasLeft)) this.post(envelope);
    if (crash !== null) node.restart();
    return result;
  }

  protected post(envelope: Envelope): void {
    this.mail.push(envelope);
  }

  deliver(envelope: Envelope, crash: Crash = null): void {
    const { target } = envelope;
    this.turn(target, (context) => this.receive(context, this.nodes[target]!, envelope), crash);
  }
}

export interface Faults {
  /**
   * The fraction of messages that are lost. `repetition` is the fraction that are duplicated.
   * @default 0
   */
  loss?: number;
  repetition?: number;
  /** The maximum random delay of a message, in addition to a base latency of 1 ms. @default 0 */
  delayMs?: number;
  /** The fraction of background ticks that the scheduler postpones. @default 0 */
  refusal?: number;
  /** The fraction of `buggify` calls that take their rare branch. @default 0 */
  buggify?: number;
}

/**
 * Machines connected by links that drop, duplicate and delay messages. The virtual clock jumps from
 * one event to the next.
 */
export abstract class LinkedMachines<Node extends ReplicaMachine> extends Machines<Node> {
  faults: Faults;
  /** All messages that were sent, including those that were dropped. */
  sent: Envelope[] = [];
  private readonly events: { readonly atMs: number; readonly run: () => void }[] = [];

  constructor(ring: RingView, seed: number, faults: Faults) {
    super(ring, seed);
    this.faults = faults;
  }

  protected rarenessOf(): number {
    return this.faults.buggify ?? 0;
  }

  protected override post(envelope: Envelope): void {
    this.sent.push(envelope);
    const { loss = 0, repetition = 0, delayMs = 0 } = this.faults;
    for (let count = this.random.chance(repetition) ? 2 : 1; count > 0; count--) {
      if (this.random.chance(loss)) continue;
      const copy = { ...envelope, message: overTheWire(envelope.message) };
      this.after(1 + this.random.int(delayMs + 1), () => {
        if (!this.down.has(copy.target)) this.deliver(copy);
      });
    }
  }

  protected after(delayMs: number, run: () => void): void {
    const event = { atMs: this.nowMs + delayMs, run };
    const later = this.events.findIndex(({ atMs }) => atMs > event.atMs);
    this.events.splice(later < 0 ? this.events.length : later, 0, event);
  }

  /** Runs all events of the next `durationMs`. */
  run(durationMs: number): void {
    const untilMs = this.nowMs + durationMs;
    for (let event = this.events[0]; event !== undefined; event = this.events[0]) {
      if (event.atMs > untilMs) break;
      this.events.shift();
      this.nowMs = event.atMs;
      event.run();
    }
    this.nowMs = untilMs;
  }
}

/** Copies a message by encoding and decoding it, as a real link does. */
function overTheWire(message: Message): Message {
  const writer = new ByteWriter();
  writeMessage(writer, message);
  return readMessage(new ByteReader(writer.take()));
}
