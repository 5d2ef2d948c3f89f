/** Tests that tombstone GC resurrects no deleted value under any node or message fault. */
import test from 'ava';
import fc from 'fast-check';
import { NO_REPLY } from '../../../actors/replica/request-ids.ts';
import { nodeAddress, type RecordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import {
  contextOf,
  decodeVersionSet,
  encodeVersionSet,
  isDeleted,
  mergeVersionSets,
} from '../../../lib/core/clock/version-set.ts';
import {
  counterOf,
  nodeOfActor,
  type VersionVector,
  type VersionVectorEntry,
} from '../../../lib/core/clock/version-vector.ts';
import type { CollectionEpoch } from '../../../lib/core/protocol/messages.ts';
import {
  COLLECT_MS,
  HOME,
  k,
  l,
  Members,
  valuesOf,
} from '../../helpers/protocol/collecting-members.ts';
import { putOf, putOfCopy } from '../../helpers/protocol/copies.ts';
import '../../helpers/runner/same-cases.ts';

/** A stored write, with its dot and the context that it replaced. */
interface Written {
  readonly key: RecordKey;
  readonly dot: VersionVectorEntry;
  readonly context: VersionVector;
  readonly value: string | null;
}

/** A record that a coordinator has read from some replica. */
interface ReadRecord {
  readonly key: RecordKey;
  readonly record: Uint8Array;
  readonly epoch: CollectionEpoch;
}

/**
 * Runs random writes, repairs, crashes, and lost, duplicated or delayed messages during tombstone
 * GC.
 */
class Storm {
  readonly members: Members;
  readonly writes: Written[] = [];
  private readonly random: Prng;
  private readonly reads: ReadRecord[] = [];
  private readonly keys = [k, l];

  constructor(seed: number) {
    this.members = new Members(5, { spentCountMax: 1 }, seed);
    this.random = new Prng(seed);
  }

  private get node(): number {
    return this.random.int(5);
  }

  private get crash(): 'before' | 'after' | null {
    if (this.random.chance(0.97)) return null;
    return this.random.chance(0.5) ? 'before' : 'after';
  }

  step(): void {
    const { random, members } = this;
    members.rareness = 0.02;
    members.nowMs += random.int(50);
    const what = random.int(100);
    if (what < 6) this.write();
    else if (what < 10) this.read();
    else if (what < 14) this.repair();
    else if (what < 20) this.synchronise(this.node, this.node, random.pick(this.keys));
    else if (what < 30) this.tick(this.node);
    else if (what < 32) members.nodes[this.node]!.restart();
    else if (what < 35) this.calm();
    else this.deliver();
  }

  private write(): void {
    const { random, members } = this;
    const node = this.node;
    const key = random.pick(this.keys);
    const hintFor = node < 3 ? null : nodeAddress(random.int(3));
    // This test is not about the dots that a fallback may make after it has handed its earlier ones
    // over.
    if (node >= 3 && !this.hasItsOwn(node, key)) return;
    const seen = random.chance(0.2) ? null : this.readAt(this.node, key);
    const context = seen === null ? [] : contextOf(decodeVersionSet(seen.record));
    const value = random.chance(0.5) ? null : `${this.writes.length}`;
    const crash = this.crash;
    members.turn(
      node,
      (turn, { replica }) => {
        const put = putOf(HOME, key, value, { context });
        const result = replica.coordinate(turn, put, hintFor);
        if (result.status !== 'stored') return;
        if (crash !== 'before') this.writes.push({ key, dot: result.dot, context, value });
        for (const target of [0, 1, 2, 3, 4].filter((other) => other !== node)) {
          const hintFor = target < 3 ? null : nodeAddress(random.int(3));
          if (hintFor !== null && random.chance(0.7)) continue;
          const { record, epoch } = result;
          const copy = { partition: HOME, key, record, epoch, hintFor };
          turn.send(nodeAddress(target), putOfCopy(NO_REPLY, copy));
        }
      },
      crash,
    );
  }

  private hasItsOwn(node: number, key: RecordKey): boolean {
    const held = this.readAt(node, key);
    const vector = held === null ? [] : contextOf(decodeVersionSet(held.record));
    return this.writes
      .filter((write) => write.key === key && nodeOfActor(write.dot.actor) === node)
      .every(({ dot }) => counterOf(vector, dot.actor) >= dot.counter);
  }

  private readAt(node: number, key: RecordKey): ReadRecord | null {
    const { replica, hints } = this.members.nodes[node]!.parts;
    const record = node < 3 ? replica.read(HOME, key) : hints.read(HOME, key);
    if (!(record instanceof Uint8Array)) return null;
    return { key, record, epoch: replica.epochOf(HOME) };
  }

  private read(): void {
    const read = this.readAt(this.node, this.random.pick(this.keys));
    if (read !== null) this.reads.push(read);
  }

  /**
   * Merges records that may have been read at different times, and sends the result to a replica.
   */
  private repair(): void {
    const key = this.random.pick(this.keys);
    const parts = this.random.shuffle(this.reads.filter((read) => read.key === key)).slice(0, 2);
    if (parts.length === 0) return;
    const merged = parts.map(({ record }) => decodeVersionSet(record)).reduce(mergeVersionSets);
    const epoch = Math.min(...parts.map((part) => part.epoch));
    const record = encodeVersionSet(merged);
    const message = putOfCopy(NO_REPLY, { partition: HOME, key, record, epoch });
    const [source, target] = [nodeAddress(this.node), nodeAddress(this.random.int(3))];
    this.members.mail.push({ source, target, message });
  }

  private synchronise(source: number, target: number, key: RecordKey): void {
    if (source > 2 || target > 2 || source === target) return;
    if (this.members.recordAt(source, key) === null) return;
    this.members.mail.push(this.members.put(source, target, key));
  }

  private tick(node: number): void {
    const part = this.random.chance(0.5) ? 'collector' : 'handoff';
    this.members.turn(node, (context, parts) => parts[part].tick(context), this.crash);
  }

  private deliver(): void {
    const { random, members } = this;
    if (members.mail.length === 0) return;
    // Usually the oldest message is delivered, so that requests complete. Otherwise a random one
    // is, so that some stay in flight for a long time.
    const place = random.chance(0.7) ? 0 : random.int(members.mail.length);
    const envelope = members.mail[place]!;
    if (!random.chance(0.1)) members.mail.splice(place, 1);
    if (!random.chance(0.03)) members.deliver(envelope, this.crash);
  }

  /**
   * Runs a fault-free period in which the leader can collect. Earlier messages usually stay in
   * flight.
   */
  private calm(): void {
    const { members, random } = this;
    const late = random.chance(0.8) ? members.mail.splice(0) : [];
    members.rareness = 0;
    if (random.chance(0.7)) this.synchroniseAll();
    for (let count = 0; count < 12; count++) {
      for (const node of [0, 1, 2, 3, 4]) {
        members.turn(node, (context, { handoff }) => handoff.tick(context));
      }
      members.deliverAll();
      members.tick(0);
      members.deliverAll();
    }
    members.nowMs += random.int(3 * COLLECT_MS);
    members.mail.push(...late);
  }

  synchroniseAll(): void {
    // Several rounds are needed, because a sender with a stale epoch learns the current one when it
    // is rejected.
    for (let round = 0; round < 3; round++) {
      for (const source of [0, 1, 2]) {
        for (const target of [0, 1, 2]) {
          for (const key of this.keys) this.synchronise(source, target, key);
        }
      }
      this.members.deliverAll();
    }
  }

  /** Ends all faults, delivers the messages in flight, and lets the cluster converge. */
  settle(): void {
    const { members } = this;
    members.rareness = 0;
    members.deliverAll();
    for (let count = 0; count < 40; count++) {
      for (const node of [0, 1, 2, 3, 4]) {
        members.turn(node, (context, { handoff }) => handoff.tick(context));
        members.deliverAll();
      }
      this.synchroniseAll();
      for (const node of [0, 1, 2, 3, 4]) members.run(node, COLLECT_MS / 2);
    }
  }

  /** The writes that no stored write has replaced. */
  expected(key: RecordKey): string[] {
    const writes = this.writes.filter((write) => write.key === key);
    return writes
      .filter(
        ({ dot, value }) =>
          value !== null &&
          writes.every(({ context }) => counterOf(context, dot.actor) < dot.counter),
      )
      .map(({ value }) => value!)
      .toSorted();
  }
}

test('tombstone GC resurrects no deleted value and loses no write under random faults [slow]', (t) => {
  let collectedCount = 0;
  let shortenedCount = 0;
  const seen = new Set<string>();
  fc.assert(
    fc.property(fc.nat(2 ** 31), (seed) => {
      const storm = new Storm(seed);
      const { members } = storm;
      for (let count = 0; count < 400; count++) storm.step();
      storm.settle();
      for (const key of [k, l]) {
        const expected = storm.expected(key);
        for (const node of [0, 1, 2]) {
          const record = members.recordAt(node, key);
          t.deepEqual(valuesOf(record).toSorted(), expected, `seed ${seed} node ${node}`);
          const isTombstone = record instanceof Uint8Array && isDeleted(decodeVersionSet(record));
          t.false(isTombstone, `seed ${seed} node ${node}: a tombstone is left`);
        }
      }
      for (const { parts } of members.nodes) {
        t.is(parts.hints.count, 0);
        t.true(parts.handoff.isIdle && parts.collector.isIdle);
        collectedCount += parts.collector.counters.collectedCount;
        shortenedCount += parts.collector.counters.shortenedCount;
      }
      for (const id of members.seen) seen.add(id);
    }),
    { numRuns: 60 },
  );
  t.true(collectedCount > 100, `${collectedCount}`);
  t.true(shortenedCount > 20, `${shortenedCount}`);
  t.true(seen.has('tombstone GC: a member learns of an epoch before its check'));
  t.true(seen.has('handoff: a target has a later GC epoch'));
  t.true(seen.has('replica: a record has an outdated GC epoch'));
});
