/**
 * The oracle's causal history of one key: its writes, what each writer had actually read, and which
 * writes supersede which (Dynamo §4.4).
 *
 * The causal past of a write is the transitive closure of the writes that its writer had read. A
 * write supersedes its past:
 *
 * 1. w1 writes "a". There are no earlier writes, so its past is empty.
 * 2. A client reads "a" and writes "b" as w2. Its past is w1, so w2 supersedes w1.
 * 3. Another client writes "c" as w3 without reading. Its past is empty, so w2 and w3 are
 *    concurrent.
 *
 * The past is fixed when a write begins, and contains only writes that began earlier. Replacing
 * writes (`bucket.set`) are the exception. Their past also includes what the coordinator stored, so
 * it is fixed when they are committed.
 *
 * A run has many writes, so a past is never materialized as a set. Two techniques keep queries
 * fast:
 *
 * 1. When a write is acknowledged, its entire past is marked as superseded. The past of a marked
 *    write is already marked, so each write is marked only once.
 * 2. Other queries traverse the graph backward from the given writes. The traversal prunes writes
 *    that cannot have a target in their past: those that began before the targets, and those that
 *    were acknowledged before the targets were superseded. Only the few unacknowledged writes since
 *    then remain.
 */
import { assert } from '../../../core/base/assert.ts';
import { hashBytes } from '../../../core/base/hash.ts';
import type { ActorId, VersionVectorEntry } from '../../../core/clock/version-vector.ts';

/**
 * The outcome of a write as its client saw it, in Jepsen's terms. `pending` means still in flight.
 * `fail` means a definite error, so the write was not applied. `info` means an indefinite error, so
 * the write may have been applied.
 */
export type WriteOutcome = 'pending' | 'ok' | 'fail' | 'info';

/** The unique ID that a coordinator assigned to a write. */
type Dot = VersionVectorEntry;

/**
 * A sentinel that is greater than every event number and acknowledgment number. It is still a small
 * integer, which JavaScript engines store without an allocation.
 */
export const NEVER = 2 ** 30 - 1;

/** The oracle's record of one put or delete. Only the oracle and its helper classes modify it. */
export class Write {
  // The fields that most checks read come first, so that they share a CPU cache line. See
  // `bench/micro/oracle.bench.ts`.
  /** The write's dot (its unique version ID), or `null` until its coordinator commits it. */
  dot: Dot | null = null;
  outcome: WriteOutcome = 'pending';
  readonly isDelete: boolean;
  /** The size of the value in bytes, or 0 for a delete. */
  readonly size: number;
  /**
   * A hash that is kept instead of the value. Any change within four consecutive bytes changes the
   * hash, and larger changes almost always do.
   */
  private readonly hash: number;
  /** The position of this write among the acknowledged writes of its key, or `NEVER`. */
  acknowledgedAt = NEVER;
  /**
   * The `acknowledgedAt` of the first acknowledged write that supersedes this write, or `NEVER`.
   */
  supersededAt = NEVER;
  /**
   * Traversals of the causal graph are numbered. `visitedIn` is the last traversal that visited
   * this write. `wantedIn` is the last traversal that searched for this write without finding it.
   */
  visitedIn = 0;
  wantedIn = 0;
  /** The event number at which the write began. Events are numbered across all keys. */
  readonly id: number;
  /** A topological rank, which is greater than that of every write in this write's causal past. */
  order: number;
  /**
   * The direct causal predecessors: the writes that the writer had read, plus those that a
   * replacing write overwrote.
   */
  seen: readonly Write[];
  /** True if the write replaces all siblings that its coordinator stores, as `bucket.set` does. */
  isReplacing = false;
  /**
   * The tombstones that were this write's siblings when it was committed. The client never read
   * them, but the causal context in the write's response still covers them. That is harmless,
   * because tombstones have no value.
   */
  siblingTombstones: readonly Write[] = none;
  readonly history: KeyHistory;
  readonly session: number | null;
  readonly beganMs: number;
  boundAt = NEVER;
  boundMs = 0;
  endedAt = NEVER;
  endedMs = 0;

  constructor(
    id: number,
    history: KeyHistory,
    value: Uint8Array | null,
    seen: readonly Write[],
    session: number | null,
    beganMs: number,
  ) {
    this.isDelete = value === null;
    this.size = value === null ? 0 : value.length;
    this.hash = value === null ? 0 : hashValue(value);
    this.id = id;
    this.order = id;
    this.seen = seen;
    this.history = history;
    this.session = session;
    this.beganMs = beganMs;
  }

  get key(): string {
    return this.history.key;
  }

  /**
   * The writes that are covered by the causal context in this write's response. A later write with
   * that context may replace them.
   */
  get coveredWrites(): readonly Write[] {
    return this.siblingTombstones.length === 0 ? [this] : [this, ...this.siblingTombstones];
  }

  /** Returns true if this write stored exactly `value`, where `null` means a delete. */
  hasWritten(value: Uint8Array | null): boolean {
    if (value === null) return this.isDelete;
    return !this.isDelete && value.length === this.size && hashValue(value) === this.hash;
  }
}

function hashValue(value: Uint8Array): number {
  return hashBytes(value, 0) | 0;
}

/** The oracle's record of one get, in flight or completed. */
export interface Read {
  /** The event number at which the read began. Events are numbered across all keys. */
  readonly id: number;
  readonly history: KeyHistory;
  readonly session: number | null;
  /** True if the read's quorum guarantees that it sees every write acknowledged before it began. */
  readonly isRegular: boolean;
  /**
   * True if the read has a session token, so it must see everything that its session has seen, or
   * fail.
   */
  readonly isToken: boolean;
  readonly beganMs: number;
  /** The number of acknowledged writes that the key had when the read began. */
  readonly beganAt: number;
  /** The key's newest acknowledged writes when the read began. See {@link KeyHistory.frontier}. */
  readonly frontier: readonly Write[];
  /** The newest writes that the read's session had seen when the read began. */
  readonly floor: readonly Write[];
  /** The writes that the read returned. The array is empty until the read completes. */
  seen: readonly Write[];
  outcome: 'pending' | 'ok' | 'fail';
  endedAt: number;
  endedMs: number;
}

const none: readonly Write[] = [];

/**
 * The writes that the current graph traversal has yet to visit. All traversals share this array to
 * avoid allocations, and leave it empty.
 */
const stack: Write[] = [];

/**
 * The maximum number of writes that are remembered per session and key. The newest are kept,
 * because a longer list would slow down every read.
 */
const FLOOR_COUNT_MAX = 64;

/**
 * The causal history of one key, which the oracle checks results against. It tracks dots,
 * acknowledgments and what each session has seen.
 */
export class KeyHistory {
  readonly key: string;
  readonly lastWriterWins: boolean;
  /**
   * The newest acknowledged writes of the key. A read with an overlapping quorum must return these
   * writes, or writes that supersede them.
   *
   * Normally, an acknowledged write is in this array until another acknowledged write supersedes
   * it. With last-writer-wins, the array holds only the acknowledged write with the greatest dot
   * (version ID). The array is immutable, because each read keeps the array that it began with.
   */
  frontier: readonly Write[] = none;
  /**
   * The tombstones that were garbage collected. Replicas no longer need to retain them or their
   * causal past.
   */
  private readonly collected: Write[] = [];
  /** The number of acknowledged writes at the last rollback. The writes that they superseded can reappear. */
  private rolledBackCount = 0;
  /**
   * The writes of the last set of siblings that passed the oracle's checks, in sibling order. They
   * are cached because the next set is usually identical.
   */
  lastVerified: readonly Write[] = none;
  /**
   * Writes that failed with a definite error although a coordinator committed them. They violate
   * I18 unless the commit is rolled back.
   */
  readonly failedWithDot = new Set<Write>();
  /**
   * The reason why durability is no longer checked for this key, or `null` if it is still checked.
   */
  waiver: string | null = null;
  private acknowledgementCount = 0;
  private walkCount = 0;
  private readonly dots = new Map<ActorId, Map<number, Write>>();
  /** The newest writes that each session has seen, indexed by session number. */
  private readonly floors: (readonly Write[] | undefined)[] = [];
  /**
   * The writes that were not yet superseded when they were acknowledged. Only last-writer-wins keys
   * use this list.
   */
  private unsuperseded: Write[] = [];

  constructor(key: string, lastWriterWins: boolean) {
    this.key = key;
    this.lastWriterWins = lastWriterWins;
  }

  beginRead(
    id: number,
    isRegular: boolean,
    session: number | null,
    isToken: boolean,
    timeMs: number,
  ): Read {
    return {
      id,
      history: this,
      session,
      isRegular,
      isToken,
      beganMs: timeMs,
      beganAt: this.acknowledgementCount,
      frontier: this.frontier,
      floor: this.floorOf(session),
      seen: none,
      outcome: 'pending',
      endedAt: NEVER,
      endedMs: 0,
    };
  }

  private floorOf(session: number | null): readonly Write[] {
    return session === null ? none : (this.floors[session] ?? none);
  }

  /**
   * Returns the writes that a read missed, among the newest acknowledged writes at its start. A
   * write is not missed if the read returned it, or returned a write that supersedes it. If the
   * read's quorum overlaps all write quorums, the result must be empty.
   */
  missedBy(read: Read): readonly Write[] {
    return this.expected(this.uncovered(read.seen, read.frontier));
  }

  /**
   * Returns the writes that a read missed although its session had already seen them.
   *
   * @param missed The result of {@link missedBy}. If it is empty, the read has accounted for every
   * write that was acknowledged or superseded before it began. Only the remaining writes are then
   * searched.
   */
  forgottenBy(read: Read, missed: readonly Write[]): readonly Write[] {
    const { floor, beganAt, seen } = read;
    if (missed.length > 0 || this.lastWriterWins) return this.expected(this.uncovered(seen, floor));
    const isRecent = (write: Write) =>
      write.acknowledgedAt > beganAt && write.supersededAt > beganAt;
    return this.expected(this.uncovered(seen, floor.filter(isRecent)));
  }

  /**
   * Records that the read's session has now seen the writes that the read returned.
   * @param forgotten The result of {@link forgottenBy}.
   */
  recordSessionRead({ session, floor, seen }: Read, forgotten: readonly Write[]): void {
    if (session === null) return;
    const known = this.floorOf(session);
    this.setFloor(session, seen, known === floor ? forgotten : this.uncovered(seen, known));
  }

  /** Records that the session of an acknowledged write has now seen that write. */
  recordSessionWrite(write: Write): void {
    if (write.session === null) return;
    const known = this.floorOf(write.session);
    const isBasedOnAll = known === write.seen && !this.lastWriterWins;
    const older = isBasedOnAll ? none : this.uncovered([write], known);
    this.setFloor(write.session, [write], older);
  }

  private setFloor(session: number, newest: readonly Write[], older: readonly Write[]): void {
    if (older.length === 0) this.floors[session] = newest;
    // With last-writer-wins, a session remembers only the winning write. Here that is the write in
    // `older`, because `newest` does not beat it.
    else if (this.lastWriterWins) this.floors[session] = older;
    else this.floors[session] = [...newest, ...older].slice(0, FLOOR_COUNT_MAX);
  }

  // ---------------------------------------------------------- Mapping version IDs (dots) to writes

  writeOf({ actor, counter }: Dot): Write | undefined {
    return this.dots.get(actor)?.get(counter);
  }

  committedWrites(): Write[] {
    return [...this.dots.values()].flatMap((ofActor) => [...ofActor.values()]);
  }

  /**
   * Returns the cached {@link lastVerified} writes if they have exactly these dots, or else `null`.
   */
  lastVerifiedWrites(siblings: readonly Dot[]): readonly Write[] | null {
    const { lastVerified } = this;
    if (lastVerified.length !== siblings.length) return null;
    for (let index = 0; index < siblings.length; index++) {
      const { actor, counter } = siblings[index]!;
      const dot = lastVerified[index]!.dot;
      if (dot === null || dot.counter !== counter || dot.actor !== actor) return null;
    }
    return lastVerified;
  }

  /**
   * Records the dot (version ID) that the coordinator assigned to `write`.
   * @param at The event number of the commit.
   */
  bind(write: Write, dot: Dot, at: number, timeMs: number): void {
    let ofActor = this.dots.get(dot.actor);
    if (ofActor === undefined) {
      ofActor = new Map();
      this.dots.set(dot.actor, ofActor);
    }
    this.lastVerified = none;
    ofActor.set(dot.counter, write);
    write.dot = dot;
    write.boundAt = at;
    write.boundMs = timeMs;
  }

  // --------------------------------------------------------- Tracking which writes supersede which

  /** Records that `write` was acknowledged, and marks its causal past as superseded. */
  acknowledge(write: Write): void {
    const order = ++this.acknowledgementCount;
    assert(order < NEVER, 'acknowledgements of a key');
    write.acknowledgedAt = order;
    this.supersede(write.seen, order);
    if (this.lastWriterWins) {
      this.advanceLastWriter(write);
    } else if (write.supersededAt === NEVER) {
      // Only a write that is not already superseded changes the frontier (the newest acknowledged
      // writes). The causal past of a superseded write was removed from it earlier.
      const kept = this.frontier.filter(isCurrent);
      this.frontier = kept.length === 0 ? [write] : [...kept, write];
    }
  }

  recordRollback(): void {
    this.rolledBackCount = this.acknowledgementCount;
  }

  private advanceLastWriter(write: Write): void {
    if (write.supersededAt === NEVER) this.unsuperseded.push(write);
    const newest = this.frontier[0] ?? null;
    if (write.dot !== null && isNewer(write, newest)) this.frontier = [write];
  }

  /**
   * Records that a node has garbage collected a record that contained only these tombstones.
   * Replicas no longer need to retain them or their causal past.
   */
  collect(tombstones: readonly Write[]): void {
    const known = this.outsidePast(this.collected, tombstones);
    if (known.length === 0) return;
    this.collected.push(...known);
    this.frontier = this.uncovered(tombstones, this.frontier);
    if (this.lastWriterWins) {
      this.unsuperseded = [...this.outsidePast(tombstones, this.unsuperseded)];
    }
  }

  /**
   * Returns those of `writes` that replicas must still hold, because no garbage-collected tombstone
   * has replaced them.
   */
  private expected(writes: readonly Write[]): readonly Write[] {
    if (writes.length === 0 || this.collected.length === 0) return writes;
    return this.uncovered(this.collected, writes);
  }

  private supersede(writes: readonly Write[], order: number): void {
    for (const write of writes) stack.push(write);
    for (let write = stack.pop(); write !== undefined; write = stack.pop()) {
      if (write.supersededAt !== NEVER) continue;
      write.supersededAt = order;
      for (const seen of write.seen) stack.push(seen);
    }
  }

  /** Returns the acknowledged writes that are lost if all replicas together hold only `writes`. */
  missingFrom(writes: readonly Write[]): readonly Write[] {
    return this.expected(this.uncovered(writes, this.frontier));
  }

  /**
   * Returns the `targets` that a replica holding `writes` does not cover. Normally, a replica
   * covers its writes and their causal past. With last-writer-wins, it covers every write with a
   * smaller dot.
   */
  uncovered(writes: readonly Write[], targets: readonly Write[]): readonly Write[] {
    if (!this.lastWriterWins) return this.outsidePast(writes, targets);
    const newest = newestOf(writes);
    return targets.filter((target) => isNewer(target, newest));
  }

  /** Returns the `targets` that are neither in `writes` nor in their causal past. */
  private outsidePast(writes: readonly Write[], targets: readonly Write[]): readonly Write[] {
    if (targets.length === 0) return none;
    if (targets.length === 1 && targets[0] === writes[0]) return none;
    const walk = ++this.walkCount;
    for (const write of writes) write.visitedIn = walk;
    const wanted = targets.filter((target) => target.visitedIn !== walk);
    if (wanted.length === 0) return none;
    this.search(walk, writes, wanted);
    return wanted.filter((target) => target.wantedIn === walk);
  }

  /**
   * Returns a write that occurs twice in `writes` or is superseded by another of them, or `null` if
   * there is none. A write that was superseded before a rollback does not count.
   */
  findRedundant(writes: readonly Write[]): Write | null {
    if (writes.length < 2) return null;
    const walk = ++this.walkCount;
    for (const write of writes) {
      if (write.visitedIn === walk) return write;
      write.visitedIn = walk;
    }
    this.search(walk, writes, writes);
    const isRedundant = (write: Write): boolean =>
      write.wantedIn !== walk && write.supersededAt > this.rolledBackCount;
    return writes.find(isRedundant) ?? null;
  }

  /**
   * Searches the causal past of `writes` for `targets`. The caller must have marked `writes` as
   * visited in the traversal number `walk`. Targets that are not found stay marked with that
   * number.
   */
  private search(walk: number, writes: readonly Write[], targets: readonly Write[]): void {
    let orderMin = Number.POSITIVE_INFINITY;
    let supersededAtMin = NEVER;
    for (const target of targets) {
      target.wantedIn = walk;
      if (target.order < orderMin) orderMin = target.order;
      if (target.supersededAt < supersededAtMin) supersededAtMin = target.supersededAt;
    }
    let missing = targets.length;
    for (const write of writes) stack.push(write);
    for (let write = stack.pop(); write !== undefined; write = stack.pop()) {
      if (write.order <= orderMin || write.acknowledgedAt < supersededAtMin) continue;
      for (const seen of write.seen) {
        if (seen.wantedIn === walk) {
          seen.wantedIn = 0;
          missing--;
        }
        if (seen.visitedIn === walk) continue;
        seen.visitedIn = walk;
        stack.push(seen);
      }
      if (missing === 0) stack.length = 0;
    }
  }

  /**
   * Returns the acknowledged writes that are lost if only `writes` remain. A write is not lost if
   * one of `writes` or another acknowledged write supersedes it. Each lost write is returned only
   * once, and later checks no longer expect it.
   */
  takeLost(writes: readonly Write[]): readonly Write[] {
    const expected = this.lastWriterWins ? this.unsuperseded.filter(isCurrent) : this.frontier;
    const lost = this.expected(this.outsidePast(writes, expected));
    if (this.lastWriterWins) this.unsuperseded = without(expected, lost);
    if (lost.length > 0) this.frontier = without(this.frontier, lost);
    return lost;
  }
}

function isCurrent(write: Write): boolean {
  return write.supersededAt === NEVER;
}

function without(writes: readonly Write[], others: readonly Write[]): Write[] {
  const left = new Set(others);
  return writes.filter((write) => !left.has(write));
}

function newestOf(writes: readonly Write[]): Write | null {
  let newest: Write | null = null;
  for (const write of writes) if (isNewer(write, newest)) newest = write;
  return newest;
}

/**
 * Returns true if `a` wins over `b` under last-writer-wins. Writes are ordered by counter, which is
 * a timestamp, and then by actor. Writes without a dot are the oldest.
 */
function isNewer(a: Write, b: Write | null): boolean {
  const dot = b?.dot ?? null;
  if (a.dot === null || dot === null) return dot === null;
  return (a.dot.counter - dot.counter || a.dot.actor - dot.actor) > 0;
}
