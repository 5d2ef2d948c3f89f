/**
 * Some nodes with real replicas, and the mail between them. A fixture adds the parts that it tests,
 * and says which of them takes a message. In {@link Machines} a message arrives when the test says
 * so, in {@link LinkedMachines} when its time has come.
 *
 * Invariant: a message leaves only after the turn that sent it is committed.
 */

import type { Admission } from '../../../actors/replica/admission.ts';
import { RequestIds } from '../../../actors/replica/request-ids.ts';
import { type ActorAddress, nodeAddress } from '../../../lib/core/base/address.ts';
import { ByteReader, ByteWriter } from '../../../lib/core/base/bytes.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { readMessage, writeMessage } from '../../../lib/core/protocol/frame.ts';
import { type Message, MessageKind } from '../../../lib/core/protocol/messages.ts';
import type { RingView } from '../../../lib/core/ring/ring-view.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import type { ReplicaMachine, ReplicaMachineOptions } from './replica-fixture.ts';

export interface Envelope {
  readonly source: ActorAddress;
  readonly target: ActorAddress;
  readonly message: Message;
}

/** A process ends before or after the commit of its turn; `null`: it goes on. */
type Crash = 'before' | 'after' | null;

export abstract class Machines<Node extends ReplicaMachine> {
  abstract readonly nodes: readonly Node[];
  readonly ring: RingView;
  /** The nodes that all others take to be down. */
  readonly down = new Set<ActorAddress>();
  /** Ids of `sometimes` whose condition has held. */
  readonly seen = new Set<string>();
  readonly admission: Pick<Admission, 'admit'> = { admit: () => true };
  /** How far each node's clock is ahead. */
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

  /** Hands a message to the part that takes it. */
  protected abstract receive(context: Context, node: Node, envelope: Envelope): void;

  /** The chance that a site of `buggify` takes its rare branch. */
  protected abstract rarenessOf(site: string): number;

  /** Options that make a machine one of these. */
  machineOptions(address: number): ReplicaMachineOptions {
    const { seed, ring, admission } = this;
    return {
      address,
      seed,
      ring,
      partitionCount: ring.ring.partitionCount,
      admission,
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

  /** Options that the background parts of a machine have in common. */
  partOptions({ address, config, parts }: ReplicaMachine) {
    const ids = new RequestIds();
    ids.start(this.random);
    return {
      ...parts,
      self: address,
      ring: this.ring,
      partitionCount: config.partitions,
      replicationFactor: config.replication.n,
      limits: config.limits,
      background: config.background,
      peers: { isDown: (peer: ActorAddress) => this.down.has(peer) },
      admission: this.admission,
      ids,
    };
  }

  /** Runs one turn of a node, commits it, and posts what it has sent. */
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
    // A question may be on its way although the power takes the epoch that it begins.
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
  /** Share of messages that are lost, and that come twice. @default 0 */
  loss?: number;
  repetition?: number;
  /** Milliseconds that a message may take beyond 1. @default 0 */
  delayMs?: number;
  /** Share of background work that is told to wait. @default 0 */
  refusal?: number;
  /** Share of `buggify` calls that take their rare branch. @default 0 */
  buggify?: number;
}

/**
 * Machines on links that lose, repeat and delay messages. Time is virtual and jumps from one event
 * to the next.
 */
export abstract class LinkedMachines<Node extends ReplicaMachine> extends Machines<Node> {
  faults: Faults;
  /** Messages that were sent, whether they arrived or not. */
  sent: Envelope[] = [];
  private readonly events: { readonly atMs: number; readonly run: () => void }[] = [];

  constructor(ring: RingView, seed: number, faults: Faults) {
    super(ring, seed);
    this.faults = faults;
    this.admission.admit = () => !this.random.chance(this.faults.refusal ?? 0);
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

/** Copies a message by writing and reading it, as a link does. */
function overTheWire(message: Message): Message {
  const writer = new ByteWriter();
  writeMessage(writer, message);
  return readMessage(new ByteReader(writer.take()));
}
