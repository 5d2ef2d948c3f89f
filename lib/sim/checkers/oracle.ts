/**
 * The oracle knows everything that was really written and read in a run, and judges what clients
 * and replicas see (Dynamo §4.4, §4.5).
 *
 * It trusts no context. A write may replace only what its writer had really read:
 *
 * 1. w1 and w2 are siblings of a key. A client reads the key and is shown only w1.
 * 2. The client writes w3 with the context of that read. By a bug the context also covers w2.
 * 3. The store drops w1 and w2 for w3. For the oracle only w1 is in the past of w3, so w2 is a lost
 *    write.
 *
 * A write is recognized by its dot, which the oracle learns when the coordinator commits, and by
 * its bytes.
 *
 * "Supersedes" means: has in its past, directly or through other writes. A "regular" read is one
 * whose quorum meets every acknowledged write. What is checked:
 *
 * - **I1 lost write**, at rest: every acknowledged write is there, or one that supersedes it.
 *   Collected deletes are the exception: no copy needs to know them or their past any more.
 * - **I2 resurrection**, at rest and in regular reads: nothing is there that an acknowledged write
 *   supersedes. A write of which it is open whether it happened does not count: it may be gone with
 *   its only copy, while what it replaced lives on at other nodes.
 * - **I3 invention**, always: every value was written to this key, with these bytes, and its write
 *   did not fail for certain.
 * - **I5 ordered siblings**, always: siblings are concurrent, and none is there twice. Where the
 *   last writer wins there is at most one.
 * - **I6 dot reuse**, always: a dot names one write for ever, and a write has one dot.
 * - **I7 session**: a regular read sees the acknowledged writes of its own session. A read with a
 *   session token sees all acknowledged writes that its session knows. Other reads that miss
 *   something of their session are only counted. So are reads that miss a write which their session
 *   had read before it was acknowledged: no later quorum is promised to meet that.
 * - **I8 stale read**, in regular reads: every write that was acknowledged before the read began is
 *   seen, or one that supersedes it. Collected deletes need not be seen.
 * - **I18 dishonest error**, at rest: a write that failed for certain has no dot. This is checked
 *   late, because a commit may still be undone.
 *
 * Where the last writer wins, acknowledged writes are lost by design, and such losses are counted.
 * I1 and I8 then hold for the acknowledged write with the greatest dot: it is there, or one with a
 * greater dot.
 *
 * I1, I2, I7 and I8 rest on copies that survive. They are waived for keys that faults beyond the
 * model have hit: see `lib/sim/faults/fault-model.ts`.
 *
 * The oracle sees a large part of a run's messages, so its speed counts:
 * `bench/micro/oracle.bench.ts`.
 */
import { assert } from '../../core/base/assert.ts';
import type { DottedSibling, VersionSet } from '../../core/clock/version-set.ts';
import type { ActorId } from '../../core/clock/version-vector.ts';
import { describeDot, describeValue } from '../../core/protocol/describe.ts';
import { KeyHistory, NEVER, type Read, Write, type WriteOutcome } from './key-history.ts';
import { readName, Timeline, writeName, writeNames } from './timeline.ts';

export type { Read, Write, WriteOutcome } from './key-history.ts';

/** The broken invariant, as reports name it. */
export type OracleChecker =
  | 'I1 lost write'
  | 'I2 resurrection'
  | 'I3 invention'
  | 'I5 ordered siblings'
  | 'I6 dot reuse'
  | 'I7 session'
  | 'I8 stale read'
  | 'I18 dishonest error';

export interface OracleViolation {
  readonly checker: OracleChecker;
  readonly key: string;
  readonly message: string;
  /** The story of the key: the writes in question and the newest events, oldest first. */
  readonly story: readonly string[];
}

interface OracleOptions {
  /** True if the last writer wins, for all keys or for this one. */
  readonly lastWriterWins: boolean | ((key: string) => boolean);
  /** Called at once for each violation. The oracle goes on and may find more. */
  readonly report: (violation: OracleViolation) => void;
  /** Called when a write begins. */
  readonly onWrite?: (write: Write) => void;
}

/** Where a version set was seen: a text, or a function that makes one if it is needed. */
type Where = string | (() => string);

export class Oracle {
  private readonly options: OracleOptions;
  private readonly histories = new Map<string, KeyHistory>();
  private readonly story = new Timeline();
  private eventCount = 0;
  private nowMs = 0;
  private waiver: string | null = null;
  /** Reads that ended with a result. */
  reads = 0;
  acknowledgedWrites = 0;
  failedWrites = 0;
  indefiniteWrites = 0;
  /**
   * Acknowledged writes that were gone at rest, and that no write superseded which was acknowledged
   * or there.
   */
  lostWrites = 0;
  /** The part of {@link lostWrites} that was lost by design, because the last writer wins. */
  lostToLaterWriter = 0;
  /**
   * Reads that missed something their session knew, and regular reads that missed anything they
   * should have seen.
   */
  staleReads = 0;

  constructor(options: OracleOptions) {
    this.options = options;
  }

  // ------------------------------------------------------------------------------------ writes

  /**
   * A client begins to write.
   *
   * @param value `null` for a delete. It is not kept.
   * @param seen The writes that the client had really read when it got the context that it passes:
   * the result of {@link endRead}, or `answered` of an own write if the context came with the
   * answer to that.
   */
  beginWrite(
    key: string,
    value: Uint8Array | null,
    seen: readonly Write[],
    timeMs: number,
    session: number | null = null,
  ): Write {
    this.nowMs = timeMs;
    const history = this.historyOf(key);
    for (const write of seen) assert(write.history === history, 'a context of another key');
    const write = new Write(this.eventCount++, history, value, seen, session, timeMs);
    this.story.record(write);
    this.options.onWrite?.(write);
    return write;
  }

  /**
   * The coordinator has committed the write under this dot. The client may have given up by then.
   */
  bindDot(write: Write, actor: ActorId, counter: number, timeMs: number = this.nowMs): void {
    const { history } = write;
    const dot = { actor, counter };
    const owner = history.writeOf(dot);
    if (owner === write) return;
    const before = write.dot;
    history.bind(write, dot, this.eventCount++, timeMs);
    if (owner !== undefined) {
      const message = `the dot ${describeDot(dot)} was assigned to ${writeName(owner)} and then reused for ${writeName(write)}`;
      this.report('I6 dot reuse', history, message, [owner, write]);
    }
    if (before !== null) {
      const message = `${writeName(write)} was assigned two dots, ${describeDot(before)} and ${describeDot(dot)}`;
      this.report('I6 dot reuse', history, message, [write]);
    }
    if (write.outcome === 'fail') history.failedWithDot.add(write);
  }

  /**
   * A replacing write is about to be committed in the place of these writes. Call this before
   * {@link bindDot}.
   */
  recordReplaced(write: Write, replaced: readonly Write[]): void {
    write.seen = [...new Set([...write.seen, ...replaced])];
    write.order = this.eventCount++;
  }

  /** The client has its answer. See {@link WriteOutcome}. */
  endWrite(write: Write, outcome: Exclude<WriteOutcome, 'pending'>, timeMs: number): void {
    assert(write.outcome === 'pending', 'a write ends once');
    this.nowMs = timeMs;
    write.outcome = outcome;
    write.endedAt = this.eventCount++;
    write.endedMs = timeMs;
    const { history } = write;
    if (outcome === 'ok') {
      this.acknowledgedWrites++;
      history.acknowledge(write);
      history.recordSessionWrite(write);
    } else if (outcome === 'fail') {
      this.failedWrites++;
      if (write.dot !== null) history.failedWithDot.add(write);
    } else {
      this.indefiniteWrites++;
    }
  }

  // ------------------------------------------------------------------------------------- reads

  /**
   * A client begins to read.
   *
   * @param isRegular True if its quorum meets a copy of every acknowledged write: R + W > N of the
   * same owners, none of which has lost anything.
   * @param isToken True if it has a session token.
   */
  beginRead(
    key: string,
    isRegular: boolean,
    timeMs: number,
    session: number | null = null,
    isToken = false,
  ): Read {
    this.nowMs = timeMs;
    return this.historyOf(key).beginRead(this.eventCount++, isRegular, session, isToken, timeMs);
  }

  /**
   * The client has its result.
   *
   * @returns the writes that it saw, tombstones included: its next write may replace them
   */
  endRead(read: Read, set: VersionSet | null, timeMs: number): readonly Write[] {
    this.closeRead(read, 'ok', timeMs);
    this.reads++;
    const { history, isRegular } = read;
    if (set !== null) read.seen = this.checkSiblings(history, set, read);
    const missed = history.missedBy(read);
    const isGuaranteed = isRegular && this.isHistoryWithinModel(history);
    if (isGuaranteed) this.checkRegularity(read, missed);
    const forgotten = history.forgottenBy(read, missed);
    if (read.isToken && this.isHistoryWithinModel(history)) this.checkToken(read, forgotten);
    if (forgotten.length > 0 || (isRegular && missed.length > 0)) this.staleReads++;
    history.recordSessionRead(read, forgotten);
    return read.seen;
  }

  /** The client got an error. */
  failRead(read: Read, timeMs: number = this.nowMs): void {
    this.closeRead(read, 'fail', timeMs);
  }

  private closeRead(read: Read, outcome: 'ok' | 'fail', timeMs: number): void {
    assert(read.outcome === 'pending', 'a read ends once');
    this.nowMs = timeMs;
    read.outcome = outcome;
    read.endedAt = this.eventCount++;
    read.endedMs = timeMs;
    this.story.record(read);
  }

  private checkRegularity(read: Read, missed: readonly Write[]): void {
    const { history, session, seen, beganAt } = read;
    for (const write of missed) {
      const isOwn = session !== null && write.session === session;
      const message = `${readName(read)} missed ${writeName(write)}, which was already acknowledged, and returned ${writeNames(seen)}`;
      this.report(isOwn ? 'I7 session' : 'I8 stale read', history, message, [write, ...seen]);
    }
    for (const write of seen) {
      if (write.supersededAt > beganAt) continue;
      const message = `${readName(read)} returned ${writeName(write)}, which an acknowledged write had already superseded`;
      this.report('I2 resurrection', history, message, [write]);
    }
  }

  private checkToken(read: Read, forgotten: readonly Write[]): void {
    for (const write of forgotten) {
      if (write.outcome !== 'ok') continue;
      const message = `${readName(read)} missed ${writeName(write)}, which its session had already seen, and returned ${writeNames(read.seen)}`;
      this.report('I7 session', read.history, message, [write, ...read.seen]);
    }
  }

  // -------------------------------------------------------------------------------------- sets

  /** Checks what always holds of a version set, be it a replica's copy or in a message. */
  checkSet(key: string, set: VersionSet, where: Where): void {
    this.checkSiblings(this.historyOf(key), set, where);
  }

  /**
   * Checks what holds at rest: all faults have ended, no request is under way, and all copies are
   * repaired. May be called again in a later round. A lost write is reported and counted once.
   *
   * @param set All readable copies, merged; `null` if there is none
   */
  checkFinal(key: string, set: VersionSet | null, timeMs: number): void {
    this.nowMs = timeMs;
    const history = this.historyOf(key);
    const writes =
      set === null ? [] : this.checkSiblings(history, set, 'the merged replicas after recovery');
    const isGuaranteed = this.isHistoryWithinModel(history);
    for (const write of isGuaranteed ? writes : []) {
      if (write.supersededAt === NEVER) continue;
      const message = `${writeName(write)} is still stored after recovery, although an acknowledged write superseded it`;
      this.report('I2 resurrection', history, message, [write]);
    }
    for (const write of isGuaranteed ? history.missingFrom(writes) : []) {
      const message = `${writeName(write)} was acknowledged but is missing after recovery: the replicas hold ${writeNames(writes)}`;
      this.report('I1 lost write', history, message, [write, ...writes]);
    }
    const lostCount = history.takeLost(writes).length;
    this.lostWrites += lostCount;
    if (history.lastWriterWins) this.lostToLaterWriter += lostCount;
    for (const write of history.failedWithDot) {
      history.failedWithDot.delete(write);
      if (write.dot === null) continue;
      const message = `${writeName(write)} failed with a definite error, but was committed as ${describeDot(write.dot)}`;
      this.report('I18 dishonest error', history, message, [write]);
    }
  }

  /** The acknowledged writes of a key that would be lost if these copies were all that is left. */
  missingFrom(key: string, sets: readonly VersionSet[]): readonly Write[] {
    const history = this.historyOf(key);
    if (!this.isHistoryWithinModel(history)) return [];
    const siblings = sets.flatMap((set) => set.siblings);
    return history.missingFrom(siblings.flatMap((sibling) => history.writeOf(sibling) ?? []));
  }

  /** Checks I3 and I5. @returns the writes of the siblings, as far as they are known */
  private checkSiblings(
    history: KeyHistory,
    { siblings }: VersionSet,
    where: Where | Read,
  ): readonly Write[] {
    const verified = history.lastVerifiedWrites(siblings);
    if (verified !== null) {
      // These writes were found to be concurrent before. Only their bytes may differ this time.
      for (let index = 0; index < verified.length; index++) {
        this.checkSibling(history, verified[index]!, siblings[index]!, where);
      }
      return verified;
    }
    const found = siblings.map((sibling) => history.writeOf(sibling));
    for (let index = 0; index < found.length; index++) {
      const write = found[index];
      const sibling = siblings[index]!;
      if (write !== undefined) {
        this.checkSibling(history, write, sibling, where);
      } else {
        const message = `the dot ${describeDot(sibling)} does not belong to any write of this key`;
        this.reportSet('I3 invention', history, message, where, []);
      }
    }
    // Reads keep this list for long, so it is the one that `map` made, which has no room to spare.
    const writes = isComplete(found) ? found : found.filter((write) => write !== undefined);
    const isValid = this.checkConcurrency(history, writes, where);
    if (isValid && writes === found) history.lastVerified = writes;
    return writes;
  }

  private checkSibling(
    history: KeyHistory,
    write: Write,
    { value }: DottedSibling,
    where: Where | Read,
  ): void {
    if (write.outcome === 'fail') {
      const message = `${writeName(write)} is present although it failed with a definite error`;
      this.reportSet('I3 invention', history, message, where, [write]);
    }
    if (!write.hasWritten(value)) {
      const message = `${writeName(write)} has the value ${describeValue(value)}, which it did not write`;
      this.reportSet('I3 invention', history, message, where, [write]);
    }
  }

  private checkConcurrency(
    history: KeyHistory,
    writes: readonly Write[],
    where: Where | Read,
  ): boolean {
    const redundant = history.findRedundant(writes);
    if (redundant !== null) {
      const message = `${writeName(redundant)} is a duplicate, or is superseded by another sibling`;
      this.reportSet('I5 ordered siblings', history, message, where, writes);
    }
    const isCrowded = history.lastWriterWins && writes.length > 1;
    if (isCrowded) {
      const message = `${writeNames(writes)} are siblings, although last-writer-wins allows only one value`;
      this.reportSet('I5 ordered siblings', history, message, where, writes);
    }
    return redundant === null && !isCrowded;
  }

  // ------------------------------------------------------------------------------- collections

  /**
   * A node has removed a record. If the record had nothing but known tombstones, no copy needs to
   * know them any more.
   *
   * @param set What the record held
   */
  recordRemoval(key: string, { siblings }: VersionSet): void {
    const history = this.historyOf(key);
    const writes = siblings.map((sibling) => history.writeOf(sibling));
    if (isComplete(writes) && writes.every(({ isDelete }) => isDelete)) history.collect(writes);
  }

  // ------------------------------------------------------------------------------------- model

  /**
   * From now on violations of I1, I2, I7 and I8 are counted and not reported, because faults may
   * have taken all copies.
   *
   * @param key The key that was hit; `null` for all keys
   */
  waive(reason: string, key: string | null = null): void {
    if (key === null) {
      this.waiver ??= reason;
      return;
    }
    const history = this.historyOf(key);
    if (history.waiver !== null) return;
    history.waiver = reason;
    const text = `durability is no longer checked for this key, because ${reason}`;
    this.story.record({ id: this.eventCount++, history, timeMs: this.nowMs, text });
  }

  /** False if I1, I2, I7 and I8 are waived for this key. */
  isWithinModel(key: string): boolean {
    return this.isHistoryWithinModel(this.historyOf(key));
  }

  private isHistoryWithinModel(history: KeyHistory): boolean {
    return this.waiver === null && history.waiver === null;
  }

  // ----------------------------------------------------------------------------------- reports

  private historyOf(key: string): KeyHistory {
    let history = this.histories.get(key);
    if (history === undefined) {
      const { lastWriterWins } = this.options;
      const isLast = typeof lastWriterWins === 'function' ? lastWriterWins(key) : lastWriterWins;
      history = new KeyHistory(key, isLast);
      this.histories.set(key, history);
    }
    return history;
  }

  private reportSet(
    checker: OracleChecker,
    history: KeyHistory,
    message: string,
    where: Where | Read,
    writes: readonly Write[],
  ): void {
    this.report(checker, history, `${message} (in ${describeWhere(where)})`, writes);
  }

  private report(
    checker: OracleChecker,
    history: KeyHistory,
    message: string,
    writes: readonly Write[],
  ): void {
    const story = this.story.format(history, writes);
    this.options.report({ checker, key: history.key, message, story });
  }
}

function describeWhere(where: Where | Read): string {
  if (typeof where === 'string') return where;
  return typeof where === 'function' ? where() : readName(where);
}

function isComplete(found: (Write | undefined)[]): found is Write[] {
  return !found.includes(undefined);
}
