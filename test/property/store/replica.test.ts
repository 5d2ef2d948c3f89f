/**
 * Compares in-memory replicas with a model that tracks every write and its causal past. Writes,
 * merges, hinted handoff, tombstone GC, crashes, rollbacks and corruption occur in any order.
 *
 * 1. A dot of a key always identifies the same write.
 * 2. A write that was not replaced is always in some store.
 * 3. A replaced write eventually leaves all stores, and a collected key never reappears.
 * 4. Hints stay within their limits, and their counts match the stored hints.
 */
import { fc, testProp } from '@fast-check/ava';
import { KEEP_MS } from '../../../actors/replica/collected-records.ts';
import { decodeHint } from '../../../actors/replica/hint-table.ts';
import {
  type ActorAddress,
  nodeAddress,
  type PartitionId,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import { equalBytes } from '../../../lib/core/base/bytes.ts';
import {
  contextOf,
  type DottedSibling,
  decodeVersionSet,
  isDeleted,
  isEqualVersionSet,
  mergeVersionSets,
  siblingsOf,
  type VersionSet,
} from '../../../lib/core/clock/version-set.ts';
import {
  type ActorId,
  counterOf,
  type VersionVector,
} from '../../../lib/core/clock/version-vector.ts';
import type { CollectionEpoch } from '../../../lib/core/protocol/messages.ts';
import type { MemoryImage } from '../../../lib/core/store/memory-store.ts';
import { putOf } from '../../helpers/protocol/copies.ts';
import {
  owning,
  ReplicaMachine,
  type ReplicaParts,
} from '../../helpers/protocol/replica-fixture.ts';
import '../../helpers/runner/same-cases.ts';

const HOME = 1 as PartitionId;
const keys = ['\x01bk', '\x01bl'] as RecordKey[];
const HINT_BYTES_MAX = 150;

/** A write in the model. */
interface Write {
  readonly key: RecordKey;
  readonly actor: ActorId;
  readonly counter: number;
  readonly value: number | null;
  readonly context: VersionVector;
}

/** A record on its way, or the reply of a target that has stored a hint's record. */
type Mail =
  | {
      readonly type: 'put';
      readonly source: number;
      readonly target: number;
      readonly key: RecordKey;
      readonly record: Uint8Array;
      readonly epoch: CollectionEpoch;
      readonly hintFor: ActorAddress | null;
      readonly isHandoff: boolean;
    }
  | {
      readonly type: 'delivered';
      readonly source: number;
      readonly target: number;
      readonly key: RecordKey;
      readonly record: Uint8Array;
    };

/** A running or completed round of tombstone GC. Its commands may be repeated at any time. */
interface Round {
  readonly key: RecordKey;
  readonly epoch: CollectionEpoch;
  readonly tombstone: Uint8Array;
  readonly unasked: Set<number>;
  isClear: boolean;
  readonly removed: Set<number>;
}

interface ModelOptions {
  readonly nodeCount: number;
  readonly ownerCount: number;
  readonly lastWriterWins: boolean;
  readonly seed: number;
}

class Model {
  readonly machines: ReplicaMachine[];
  readonly options: ModelOptions;
  private readonly writes: Write[] = [];
  /** Contexts of any age that clients hold. */
  private readonly contexts = new Map(keys.map((key) => [key, [[]] as VersionVector[]]));
  private readonly rounds: Round[] = [];
  /** Writes whose only replica was on a store that lost data. They may be lost. */
  private readonly excused = new Set<Write>();
  private readonly hintCountMax: number;
  private readonly snapshots: (MemoryImage | null)[];
  private mail: Mail[] = [];
  private wallMs = 1_700_000_000_000;
  /** The store that has lost data and has not completed anti-entropy yet. */
  private forgetful: number | null = null;
  hasForgotten = false;

  constructor(options: ModelOptions) {
    this.options = options;
    const { nodeCount, ownerCount, seed } = options;
    this.hintCountMax = 1 + (seed % 2);
    this.snapshots = Array.from({ length: nodeCount }, () => null);
    this.machines = Array.from(
      { length: nodeCount },
      (_, address) =>
        new ReplicaMachine({
          address,
          seed,
          ring: owning(address < ownerCount ? [HOME] : []),
          limits: { hintCountMax: this.hintCountMax, hintBytesMax: HINT_BYTES_MAX },
        }),
    );
  }

  private isOwner(node: number): boolean {
    return node < this.options.ownerCount;
  }

  private get nodes(): number[] {
    return this.machines.map((_, node) => node);
  }

  private get owners(): number[] {
    return this.nodes.filter((node) => this.isOwner(node));
  }

  private turn<T>(node: number, step: (parts: ReplicaParts, machine: ReplicaMachine) => T): T {
    const machine = this.machines[node]!;
    machine.wallMs = ++this.wallMs;
    return machine.turn((parts) => step(parts, machine));
  }

  // ---------------------------------------------------------------------------------------- events

  /**
   * A client writes. @param aim Chooses the context, and the owner that a fallback stands in for.
   */
  write(node: number, key: RecordKey, isDelete: boolean, aim: number): void {
    const { lastWriterWins, ownerCount } = this.options;
    const context = this.contextFor(node, key, aim);
    const hintFor = this.isOwner(node) ? null : nodeAddress(aim % ownerCount);
    const value = isDelete ? null : this.writes.length;
    const result = this.turn(node, ({ replica }, { context: turn }) => {
      const options = { context, replicationFactor: ownerCount, lastWriterWins };
      return replica.coordinate(turn, putOf(HOME, key, value, options), hintFor);
    });
    if (result.status !== 'stored') {
      const isExpected = result.status === 'overloaded' && hintFor !== null;
      assert(isExpected || (result.status === 'unknown-dot' && this.hasForgotten), result.status);
      return;
    }
    const { dot, record, epoch } = result;
    this.writes.push({ key, ...dot, value, context });
    this.contexts.get(key)!.push(contextOf(decodeVersionSet(record)));
    for (const target of this.nodes) {
      if (target === node) continue;
      const hintFor = this.isOwner(target) ? null : nodeAddress((aim + target) % ownerCount);
      const put = { source: node, target, key, record, epoch, hintFor };
      this.mail.push({ type: 'put', ...put, isHandoff: false });
    }
  }

  /**
   * The client's context: none, an old one, or that of the node's record. After a store forgot
   * something, only the last.
   */
  private contextFor(node: number, key: RecordKey, aim: number): VersionVector {
    const read = this.copiesAt(node, key).map(contextOf);
    if (node === this.forgetful || aim % 3 === 0) return read[0] ?? [];
    const known = this.contexts.get(key)!;
    const context = known[aim % known.length]!;
    // The context may contain dots that no store has, which their authors would mistake for their
    // own data loss.
    return this.hasForgotten ? (read[0] ?? []) : context;
  }

  /** Delivers any message, which may be delivered again later. */
  deliver(index: number, isRepeated: boolean): void {
    if (this.mail.length === 0) return;
    const [mail] = this.mail.splice(index % this.mail.length, 1);
    if (isRepeated) this.mail.push(mail!);
    this.receive(mail!);
  }

  private deliverAll(): void {
    while (this.mail.length > 0) this.deliver(0, false);
  }

  private receive(mail: Mail): void {
    const { source, target, key, record } = mail;
    if (mail.type === 'delivered') {
      this.turn(target, ({ hints }, { context }) =>
        hints.acknowledge(context, HOME, key, record, nodeAddress(source)),
      );
      return;
    }
    const { epoch, hintFor, isHandoff } = mail;
    const status = this.turn(target, ({ replica }, { context }) =>
      replica.merge(context, HOME, key, record, epoch, hintFor),
    );
    if (status === 'stored' && isHandoff) {
      this.mail.push({ type: 'delivered', source: target, target: source, key, record });
    }
    if (status !== 'stale') return;
    // The sender learns the new epoch, and sends its current record.
    const known = this.machines[target]!.parts.metadata.epochOf(HOME);
    this.turn(source, ({ replica }, { context }) => replica.observeEpoch(context, HOME, known));
    if (!isHandoff) this.spread(source, target, key);
  }

  /** Anti-entropy: an owner sends its record. */
  spread(source: number, target: number, key: RecordKey): void {
    if (source === target || !this.isOwner(source) || !this.isOwner(target)) return;
    const { replica } = this.machines[source]!.parts;
    const record = replica.read(HOME, key);
    if (!(record instanceof Uint8Array)) return;
    const epoch = replica.epochOf(HOME);
    const put = { source, target, key, record, epoch, hintFor: null, isHandoff: false };
    this.mail.push({ type: 'put', ...put });
  }

  /** Hinted handoff: a hint is sent to its targets. */
  handOver(source: number, key: RecordKey): void {
    const { hints, metadata } = this.machines[source]!.parts;
    const hint = hints.get(HOME, key);
    if (!(hint instanceof Object)) return;
    for (const target of hint.targets) {
      const put = { source, target, key, record: hint.record, hintFor: null, isHandoff: true };
      this.mail.push({ type: 'put', ...put, epoch: metadata.epochOf(HOME) });
    }
  }

  /** The first owner begins to collect a key. */
  beginRound(key: RecordKey): void {
    const { metadata, hints, replica } = this.machines[0]!.parts;
    const tombstone = replica.read(HOME, key);
    if (!(tombstone instanceof Uint8Array) || !isDeleted(decodeVersionSet(tombstone))) return;
    if (metadata.isBehind(HOME) || hints.hasAny(HOME)) return;
    const epoch = metadata.epochOf(HOME) + 1;
    this.turn(0, () => metadata.raiseEpoch(HOME, epoch));
    const unasked = new Set(this.nodes.slice(1));
    this.rounds.push({ key, epoch, tombstone, unasked, isClear: true, removed: new Set() });
  }

  /** Asks a member, for the latest GC round, whether it is clear and which record it has. */
  ask(node: number): void {
    const round = this.rounds.at(-1);
    if (round === undefined || !round.unasked.delete(node)) return;
    const { key, epoch, tombstone } = round;
    round.isClear &&= this.turn(node, ({ metadata, hints, replica }) => {
      if (metadata.isBehind(HOME) || epoch <= metadata.epochOf(HOME)) return false;
      if (!metadata.raiseEpoch(HOME, epoch) || hints.hasAny(HOME)) return false;
      const record = replica.read(HOME, key);
      return record === null || (record instanceof Uint8Array && equalBytes(record, tombstone));
    });
  }

  /** Deletes a key and takes all steps to collect it. */
  collectNow(key: RecordKey): void {
    this.settle();
    this.deliverAll();
    for (const node of this.nodes) this.handOver(node, key);
    this.deliverAll();
    this.write(0, key, true, 0);
    this.deliverAll();
    for (const node of this.nodes) this.handOver(node, key);
    this.deliverAll();
    this.beginRound(key);
    for (const node of this.nodes) this.ask(node);
    for (const node of this.nodes.toReversed()) this.remove(node, this.rounds.length - 1);
  }

  /**
   * Tells an owner, perhaps again, to remove what all members have agreed on. The first owner
   * removes its copy when all others have.
   */
  remove(node: number, which: number): void {
    const completed = this.rounds.filter((round) => round.isClear && round.unasked.size === 0);
    if (completed.length === 0 || !this.isOwner(node)) return;
    const { key, epoch, tombstone, removed } = completed[which % completed.length]!;
    if (node === 0 && removed.size < this.owners.length - 1) return;
    this.turn(node, ({ metadata, removal, replica }, { context }) => {
      if (epoch > metadata.epochOf(HOME)) return;
      const record = replica.read(HOME, key);
      const isSame = record instanceof Uint8Array && equalBytes(record, tombstone);
      if (isSame) removal.collect(context, HOME, key);
      removed.add(node);
    });
  }

  restart(node: number): void {
    this.machines[node]!.restart();
  }

  /** The node takes a new incarnation, for a reason of its own. */
  renew(node: number): void {
    this.turn(node, ({ floor }) => floor.retireIncarnation());
  }

  // -------------------------------------------------------------------------------------- data loss

  snapshot(node: number): void {
    this.snapshots[node] = this.machines[node]!.snapshot();
  }

  /** Rolls a store back to a snapshot. Its node detects the rollback. */
  putBack(node: number): void {
    const image = this.snapshots[node]!;
    if (image === null || this.forgetful !== null) return;
    this.excuse(node, keys);
    this.forgetful = node;
    this.machines[node]!.putBack(image);
  }

  /** Restores a store to its state before a GC round in which it took part. */
  forgetCollection(node: number, key: RecordKey): void {
    this.snapshot(node);
    this.collectNow(key);
    this.putBack(node);
  }

  /** Damages a copy. The node finds out when it reads the copy. */
  damage(node: number, key: RecordKey): void {
    if (this.forgetful !== null) return;
    this.excuse(node, [key]);
    const space = this.isOwner(node) ? 'records' : 'hints';
    this.machines[node]!.damage(space, HOME, key);
  }

  private excuse(node: number, which: readonly RecordKey[]): void {
    this.hasForgotten = true;
    // Drops the confirmations that the node has sent and nobody has received yet.
    this.mail = this.mail.filter(({ type, source }) => type === 'put' || source !== node);
    for (const write of this.writes) {
      if (!which.includes(write.key)) continue;
      const others = this.nodes.filter((other) => other !== node);
      const isElsewhere = others.some((other) =>
        this.copiesAt(other, write.key).some(
          (set) => counterOf(contextOf(set), write.actor) >= write.counter,
        ),
      );
      if (!isElsewhere) this.excused.add(write);
    }
  }

  /**
   * The store that forgot something hands over its hints and is compared with all the others. Then
   * each owner has what any of them has.
   */
  settle(): void {
    const node = this.forgetful;
    if (node === null) return;
    this.forgetful = null;
    this.tellEpochs(node);
    for (const key of keys) {
      this.repairHint(node, key);
      this.apart(() => this.handOver(node, key));
      for (const owner of this.owners) {
        this.apart(() => this.spread(node, owner, key));
        this.apart(() => this.spread(owner, node, key));
      }
    }
    if (this.isOwner(node)) this.turn(node, ({ metadata }) => metadata.finishSync(HOME));
  }

  private tellEpochs(node: number): void {
    for (const { parts } of this.machines) {
      const epoch = parts.metadata.epochOf(HOME);
      this.turn(node, ({ replica }, { context }) => replica.observeEpoch(context, HOME, epoch));
    }
  }

  private repairHint(node: number, key: RecordKey): void {
    this.turn(node, ({ hints }, { context }) => hints.drop(context, HOME, key));
  }

  /** Delivers the messages that `send` causes, with their consequences. Other messages wait. */
  private apart(send: () => void): void {
    const before = this.mail;
    this.mail = [];
    send();
    this.deliverAll();
    this.mail = before;
  }

  /** Delivers everything, compares all owners with each other, and hands over all hints. */
  quiesce(): void {
    this.settle();
    // After this time copies of collected records are accepted again.
    for (const machine of this.machines) machine.nowMs += KEEP_MS;
    for (let pass = 0; pass < 4; pass++) {
      this.deliverAll();
      for (const node of this.nodes) this.tellEpochs(node);
      for (const key of keys) {
        for (const source of this.nodes) {
          this.repairHint(source, key);
          this.handOver(source, key);
          for (const target of this.owners) this.apart(() => this.spread(source, target, key));
        }
      }
    }
  }

  // ---------------------------------------------------------------------------------------- invariants

  private copiesAt(node: number, key: RecordKey): VersionSet[] {
    const machine = this.machines[node]!;
    return [machine.record(HOME, key), machine.hint(HOME, key)].filter((set) => set !== null);
  }

  private union(key: RecordKey): readonly DottedSibling[] {
    let union: VersionSet | null = null;
    for (const node of this.nodes) {
      for (const set of this.copiesAt(node, key)) {
        union = union === null ? set : mergeVersionSets(union, set);
      }
    }
    return union === null ? [] : siblingsOf(union);
  }

  /** True if another write replaced this one. @param counts Which writes may have done so. */
  private isReplaced(write: Write, counts: (other: Write) => boolean): boolean {
    return this.writes.some((other) => {
      if (other.key !== write.key || other === write || !counts(other)) return false;
      if (this.options.lastWriterWins) return other.counter > write.counter;
      return counterOf(other.context, write.actor) >= write.counter;
    });
  }

  check(): void {
    this.checkDots();
    for (const key of keys) {
      const union = this.union(key);
      for (const write of this.writes) {
        if (write.key !== key || write.value === null || this.excused.has(write)) continue;
        if (this.isReplaced(write, () => true)) continue;
        const isThere = union.some(
          ({ actor, counter }) => actor === write.actor && counter === write.counter,
        );
        assert(isThere, `write ${write.value} is lost`);
      }
      if (this.hasForgotten) continue;
      for (const sibling of union) this.checkWritten(key, sibling);
    }
    for (const { parts } of this.machines) checkHints(parts, this.hintCountMax);
  }

  /** Checks the stores at the end of a run. */
  checkConverged(): void {
    this.check();
    for (const key of keys) {
      for (const sibling of this.union(key)) this.checkWritten(key, sibling);
      // A damaged copy stays damaged if no owner has a readable one.
      const copies = this.owners.map((owner) => this.machines[owner]!.record(HOME, key));
      const [first = null, ...others] = copies;
      for (const other of others) {
        assert(
          other === null || first === null ? other === first : isEqualVersionSet(other, first),
          'the replicas differ',
        );
      }
    }
    for (const { parts } of this.machines)
      assert(parts.hints.count === 0, 'some hints were not delivered');
    if (this.hasForgotten) return;
    for (const { parts } of this.machines) {
      assert(
        parts.replica.counters.amnesiaCount === 0,
        'a node reported data loss although it lost nothing',
      );
    }
  }

  private checkWritten(key: RecordKey, { actor, counter }: DottedSibling): void {
    const write = this.writes.find(
      (other) => other.key === key && other.actor === actor && other.counter === counter,
    );
    assert(write !== undefined, `version ${actor}:${counter} was never written`);
    const isGone = this.isReplaced(write, (other) => !this.excused.has(other));
    assert(!isGone, `write ${write.value} was resurrected`);
  }

  private checkDots(): void {
    const values = new Map<string, number | null>();
    for (const { key, actor, counter, value } of this.writes) {
      const dot = `${key},${actor},${counter}`;
      assert(!values.has(dot), `version ${dot} was assigned twice`);
      values.set(dot, value);
    }
    for (const key of keys) {
      for (const node of this.nodes) {
        for (const set of this.copiesAt(node, key)) {
          for (const { actor, counter, value } of siblingsOf(set)) {
            const written = values.get(`${key},${actor},${counter}`);
            const stored = value === null ? null : value[0]! + value[1]! * 256;
            assert(written === stored, `${actor}:${counter} is ${written}, not ${stored}`);
          }
        }
      }
    }
  }
}

function checkHints({ store, hints }: ReplicaParts, countMax: number): void {
  let count = 0;
  let bytes = 0;
  for (const { key, record } of store.hints.entries(HOME, null, 1000)) {
    count++;
    // The table remembers the size that a damaged hint had.
    bytes += key.length + (record instanceof Uint8Array ? record.length : Number.NaN);
    if (record instanceof Uint8Array) assert(decodeHint(record).targets.length > 0, 'a target');
  }
  assert(hints.count === count && count <= countMax, `${hints.count} of ${count} hints`);
  assert(hints.hasAny(HOME) === count > 0, 'hasAny() disagrees with the hint count');
  assert(Number.isNaN(bytes) || hints.bytes === bytes, `${hints.bytes} of ${bytes} bytes`);
}

// ------------------------------------------------------------------------------------------ the commands

/** One event, and its description for a failure. */
interface Command {
  readonly text: string;
  readonly run: (model: Model) => void;
}

/**
 * An event and how often it is drawn. Numbers that stand for nodes are drawn for the largest
 * cluster.
 */
function happens<T extends unknown[]>(
  weight: number,
  name: string,
  args: { [K in keyof T]: fc.Arbitrary<T[K]> },
  run: (model: Model, ...args: T) => void,
) {
  const arbitrary = fc.tuple<T>(...args).map((values): Command => {
    const text = `${name} ${values.map((value) => JSON.stringify(value)).join(' ')}`;
    return { text, run: (model) => run(model, ...values) };
  });
  return { weight, arbitrary };
}

const key = fc.constantFrom(...keys);
const index = fc.nat(1000);
const flag = fc.boolean();

/** Events of runs in which stores keep everything that they committed. */
function soundCommands(nodeCount: number) {
  const node = fc.nat(nodeCount - 1);
  return [
    happens(8, 'write', [node, key, flag, index], (model, ...args) => model.write(...args)),
    happens(12, 'deliver', [index, flag], (model, ...args) => model.deliver(...args)),
    happens(3, 'spread', [node, node, key], (model, ...args) => model.spread(...args)),
    happens(4, 'hand over', [node, key], (model, ...args) => model.handOver(...args)),
    happens(1, 'restart', [node], (model, ...args) => model.restart(...args)),
    happens(1, 'renew', [node], (model, ...args) => model.renew(...args)),
    happens(3, 'begin round', [key], (model, ...args) => model.beginRound(...args)),
    happens(6, 'ask', [node], (model, ...args) => model.ask(...args)),
    happens(4, 'remove', [node, index], (model, ...args) => model.remove(...args)),
    happens(3, 'collect now', [key], (model, ...args) => model.collectNow(...args)),
  ];
}

/** Additional events, in which one store at a time loses something. */
function forgetfulCommands(nodeCount: number) {
  const node = fc.nat(nodeCount - 1);
  return [
    ...soundCommands(nodeCount),
    happens(2, 'snapshot', [node], (model, ...args) => model.snapshot(...args)),
    happens(2, 'put back', [node], (model, ...args) => model.putBack(...args)),
    happens(2, 'forget collection', [node, key], (model, ...args) =>
      model.forgetCollection(...args),
    ),
    happens(2, 'damage', [node, key], (model, ...args) => model.damage(...args)),
    happens(2, 'settle', [], (model) => model.settle()),
  ];
}

/** A cluster and the events of a run. */
function anyRun(commandsOf: typeof soundCommands) {
  return fc.integer({ min: 2, max: 4 }).chain((nodeCount) =>
    fc.record({
      nodeCount: fc.constant(nodeCount),
      ownerCount: fc.integer({ min: 1, max: Math.min(3, nodeCount) }),
      lastWriterWins: fc.boolean(),
      seed: fc.nat(1000),
      commands: fc.array(fc.oneof(...commandsOf(nodeCount)), {
        minLength: 10,
        maxLength: 80,
        size: 'max',
      }),
    }),
  );
}

function play(options: ModelOptions, commands: readonly Command[]): void {
  const model = new Model(options);
  let done = '';
  try {
    for (const { text, run } of commands) {
      done += `\n${text}`;
      run(model);
      model.check();
    }
    model.quiesce();
    model.checkConverged();
  } catch (error) {
    throw new Error(`${error}: ${JSON.stringify(options)}${done}`, { cause: error });
  }
}

testProp(
  'replicas never lose a write, resurrect a value or reuse a version under hinted handoff and tombstone GC [slow]',
  [anyRun(soundCommands)],
  (t, { commands, ...options }) => {
    play(options, commands);
    t.pass();
  },
  { numRuns: 400 },
);

testProp(
  'a rolled-back or corrupt replica causes the loss of only those writes that no other replica had [slow]',
  [anyRun(forgetfulCommands)],
  (t, { commands, ...options }) => {
    play(options, commands);
    t.pass();
  },
  { numRuns: 400 },
);
