/**
 * The history of one key as the oracle knows it: its writes, what each writer had really seen, and
 * which writes supersede others (Dynamo §4.4).
 *
 * The past of a write is all that its writer had seen, all that those writers had seen, and so on.
 * A write supersedes its past:
 *
 * 1. w1 writes "a". Nobody had written before, so its past is empty.
 * 2. A client reads "a" and writes "b": w2. Its past is w1, so w2 supersedes w1.
 * 3. Another client, which had read nothing, writes "c": w3. Its past is empty, so w2 and w3 are
 *    concurrent.
 *
 * The past is fixed when a write begins, and all of it began earlier. Replacing writes
 * (`bucket.set`) are an exception: their past also has what their coordinator held, so it is fixed
 * when they are committed.
 *
 * A run has many writes, so no past is ever built as a set. Two things make questions about it
 * quick:
 *
 * 1. When a write is acknowledged, its whole past is marked as superseded. A marked write has a
 *    marked past, so each write is marked once.
 * 2. Other questions walk back from the writes asked about. The walk skips writes that cannot have
 *    the wanted ones in their past: those that began before them, and those that were acknowledged
 *    before the wanted ones were superseded. Few are left: the unacknowledged writes since then.
 */
import { assert } from '../../core/base/assert.ts';
import { hashBytes } from '../../core/base/hash.ts';
import type { ActorId, VersionVectorEntry } from '../../core/clock/version-vector.ts';

/**
 * How a write ended for its client. `pending`: it has not ended. `fail`: the error is definite, so
 * the write never happens. `info`: the error leaves open whether it happens. (The words are
 * Jepsen's.)
 */
export type WriteOutcome = 'pending' | 'ok' | 'fail' | 'info';

/** The name that a coordinator gave to a write. */
type Dot = VersionVectorEntry;

/**
 * A number above those of all events and acknowledgements. It is a small integer too, which engines
 * store without an allocation.
 */
export const NEVER = 2 ** 30 - 1;

/** A put or a delete. Only the oracle and its parts change it. */
export class Write {
  // Members that most checks read come first, so that they share a cache line:
  // `bench/micro/oracle.bench.ts`.
  /** `null` until its coordinator commits it. */
  dot: Dot | null = null;
  outcome: WriteOutcome = 'pending';
  readonly isDelete: boolean;
  /** Bytes of its value; 0 for a delete. */
  readonly size: number;
  /**
   * Stands for the value, which is not kept. Any change within four successive bytes changes the
   * hash. Larger changes almost always do.
   */
  private readonly hash: number;
  /** The number of the write among the acknowledged ones of its key. */
  acknowledgedAt = NEVER;
  /** The number of the first acknowledgement of a write that has this one in its past. */
  supersededAt = NEVER;
  /** The last walk that came by, and the last that looked for this write and did not find it. */
  visitedIn = 0;
  wantedIn = 0;
  /** The number of the event of its beginning, counted over all keys. */
  readonly id: number;
  /** Greater than the order of every write in its past. */
  order: number;
  /**
   * The writes that its writer had really read, and those that a replacing write replaced besides.
   */
  seen: readonly Write[];
  /** The write replaces everything that its coordinator holds, as `bucket.set` does. */
  isReplacing = false;
  /**
   * Tombstones beside which it was committed. The context in its answer covers them although its
   * client has not read them: there is no value to read.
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

  /** The writes that the context in its answer covers, if the answer has one. */
  get coveredWrites(): readonly Write[] {
    return this.siblingTombstones.length === 0 ? [this] : [this, ...this.siblingTombstones];
  }

  /** True if `value` is what it wrote. */
  hasWritten(value: Uint8Array | null): boolean {
    if (value === null) return this.isDelete;
    return !this.isDelete && value.length === this.size && hashValue(value) === this.hash;
  }
}

function hashValue(value: Uint8Array): number {
  return hashBytes(value, 0) | 0;
}

/** A get that is under way or has ended. */
export interface Read {
  /** The number of the event of its beginning, counted over all keys. */
  readonly id: number;
  readonly history: KeyHistory;
  readonly session: number | null;
  /** True if its quorum promises that it sees every write that was acknowledged before it began. */
  readonly isRegular: boolean;
  /** True if it has a session token: then it sees all that its session knows, or fails. */
  readonly isToken: boolean;
  readonly beganMs: number;
  /** The number of the latest acknowledgement when it began. */
  readonly beganAt: number;
  /** See {@link KeyHistory.frontier}: as it was when the read began. */
  readonly frontier: readonly Write[];
  /** The newest writes that the read's session knew when the read began. */
  readonly floor: readonly Write[];
  /** The writes that it saw; empty until it has ended. */
  seen: readonly Write[];
  outcome: 'pending' | 'ok' | 'fail';
  endedAt: number;
  endedMs: number;
}

const none: readonly Write[] = [];

/**
 * Writes that a walk has still to visit. Empty between walks. It is shared so that a walk allocates
 * nothing.
 */
const stack: Write[] = [];

/**
 * Writes of a key that a session is remembered to know, the newest. More would make each read
 * slower.
 */
const FLOOR_COUNT_MAX = 64;

/**
 * The history of one key: dots, acknowledgements, and what each session knows. The oracle judges
 * it.
 */
export class KeyHistory {
  readonly key: string;
  readonly lastWriterWins: boolean;
  /**
   * The writes that each regular read from now on must see, or see superseded. Mostly these are the
   * acknowledged writes that no acknowledged write supersedes. Where the last writer wins it is the
   * acknowledged write with the greatest dot. The list is replaced and never changed, because reads
   * keep the one that they began with.
   */
  frontier: readonly Write[] = none;
  /** Tombstones that were collected. No copy needs to know them or their past any more. */
  private readonly collected: Write[] = [];
  /**
   * The writes of the last version set that was found sound, in the order of its siblings. The next
   * set is mostly the same one.
   */
  lastVerified: readonly Write[] = none;
  /** Writes that failed for certain and yet have had a dot. */
  readonly failedWithDot = new Set<Write>();
  /** Why this key is not promised that its copies survive; `null` if it is. */
  waiver: string | null = null;
  private acknowledgementCount = 0;
  private walkCount = 0;
  private readonly dots = new Map<ActorId, Map<number, Write>>();
  /** By session, the newest writes that it knows. */
  private readonly floors: (readonly Write[] | undefined)[] = [];
  /**
   * Only where the last writer wins: acknowledged writes that were not superseded when they were
   * acknowledged.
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
   * The part of its frontier that `read` neither saw nor saw superseded. A regular read is promised
   * that there is none.
   */
  missedBy(read: Read): readonly Write[] {
    return this.expected(this.uncovered(read.seen, read.frontier));
  }

  /**
   * The writes that the session of `read` knew and that `read` missed.
   *
   * @param missed The result of {@link missedBy}. If it is empty, only writes that were neither
   * acknowledged nor superseded before the read began are searched for: the read saw all others, or
   * they were collected.
   */
  forgottenBy(read: Read, missed: readonly Write[]): readonly Write[] {
    const { floor, beganAt, seen } = read;
    if (missed.length > 0 || this.lastWriterWins) return this.expected(this.uncovered(seen, floor));
    const isRecent = (write: Write) =>
      write.acknowledgedAt > beganAt && write.supersededAt > beganAt;
    return this.expected(this.uncovered(seen, floor.filter(isRecent)));
  }

  /**
   * Notes that the session of `read` has seen what the read saw.
   *
   * @param forgotten The result of {@link forgottenBy}
   */
  recordSessionRead({ session, floor, seen }: Read, forgotten: readonly Write[]): void {
    if (session === null) return;
    const known = this.floorOf(session);
    this.setFloor(session, seen, known === floor ? forgotten : this.uncovered(seen, known));
  }

  /** Notes that the session of `write` knows this write, which was acknowledged. */
  recordSessionWrite(write: Write): void {
    if (write.session === null) return;
    const known = this.floorOf(write.session);
    const isBasedOnAll = known === write.seen && !this.lastWriterWins;
    const older = isBasedOnAll ? none : this.uncovered([write], known);
    this.setFloor(write.session, [write], older);
  }

  private setFloor(session: number, newest: readonly Write[], older: readonly Write[]): void {
    if (older.length === 0) this.floors[session] = newest;
    // There is one last writer. It is among the older writes if the newest ones do not cover them.
    else if (this.lastWriterWins) this.floors[session] = older;
    else this.floors[session] = [...newest, ...older].slice(0, FLOOR_COUNT_MAX);
  }

  // --------------------------------------------------------------------------------------- dots

  writeOf({ actor, counter }: Dot): Write | undefined {
    return this.dots.get(actor)?.get(counter);
  }

  committedWrites(): Write[] {
    return [...this.dots.values()].flatMap((ofActor) => [...ofActor.values()]);
  }

  /** {@link lastVerified} if these are its dots, else `null`. */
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

  /** Gives `dot` to `write`. @param at The number of the event */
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

  // -------------------------------------------------------------------------------- causality

  /** Notes that `write` was acknowledged, and marks what it supersedes. */
  acknowledge(write: Write): void {
    const order = ++this.acknowledgementCount;
    assert(order < NEVER, 'acknowledgements of a key');
    write.acknowledgedAt = order;
    this.supersede(write.seen, order);
    if (this.lastWriterWins) {
      this.advanceLastWriter(write);
    } else if (write.supersededAt === NEVER) {
      // A write that is superseded already supersedes only writes that are superseded too.
      const kept = this.frontier.filter(isCurrent);
      this.frontier = kept.length === 0 ? [write] : [...kept, write];
    }
  }

  private advanceLastWriter(write: Write): void {
    if (write.supersededAt === NEVER) this.unsuperseded.push(write);
    const newest = this.frontier[0] ?? null;
    if (write.dot !== null && isNewer(write, newest)) this.frontier = [write];
  }

  /**
   * Notes that a node has removed a record with nothing but these tombstones. From now on no copy
   * needs to know them or their past.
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

  /** The writes that no collected tombstone has seen. Copies of them must still be there. */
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

  /** The writes that are missing if all copies together hold no more than `writes`. */
  missingFrom(writes: readonly Write[]): readonly Write[] {
    return this.expected(this.uncovered(writes, this.frontier));
  }

  /**
   * Those of `targets` that a copy with `writes` does not know. Mostly a copy knows its writes and
   * their past. Where the last writer wins it knows everything with a smaller dot.
   */
  uncovered(writes: readonly Write[], targets: readonly Write[]): readonly Write[] {
    if (!this.lastWriterWins) return this.outsidePast(writes, targets);
    const newest = newestOf(writes);
    return targets.filter((target) => isNewer(target, newest));
  }

  /** The targets that no write of `writes` is or has seen. */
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
   * One of `writes` that another one supersedes, or that is there twice; `null` if there is none.
   */
  findRedundant(writes: readonly Write[]): Write | null {
    if (writes.length < 2) return null;
    const walk = ++this.walkCount;
    for (const write of writes) {
      if (write.visitedIn === walk) return write;
      write.visitedIn = walk;
    }
    this.search(walk, writes, writes);
    return writes.find((write) => write.wantedIn !== walk) ?? null;
  }

  /**
   * Searches the past of `writes`, which must be marked as visited, for `targets`. Targets that are
   * not found stay marked as wanted.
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
   * The acknowledged writes that are lost if `writes` is all that is left: neither `writes` nor
   * another acknowledged write supersedes them. Each is returned once, and no longer expected
   * afterwards.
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
 * The order by which the last writer wins: by counter, which is a timestamp, then by actor. Writes
 * without a dot come first.
 */
function isNewer(a: Write, b: Write | null): boolean {
  const dot = b?.dot ?? null;
  if (a.dot === null || dot === null) return dot === null;
  return (a.dot.counter - dot.counter || a.dot.actor - dot.actor) > 0;
}
