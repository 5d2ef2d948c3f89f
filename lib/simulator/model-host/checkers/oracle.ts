/**
 * The test oracle for buckets. It records every write and read of a run, and checks what clients
 * and replicas observe against that history (Dynamo §4.4, §4.5).
 *
 * The oracle does not trust contexts. A write may replace only what its writer actually read:
 *
 * 1. w1 and w2 are siblings of a key. A client reads the key and receives only w1.
 * 2. The client writes w3 with the context of that read. Because of a bug, the context also covers
 *    w2.
 * 3. The store replaces w1 and w2 with w3. The oracle has only w1 in the causal past of w3, so it
 *    reports w2 as a lost write.
 *
 * A write is identified by its bytes and by its dot, which the oracle learns when the coordinator
 * commits. A write *supersedes* all writes in its causal past. A read is *regular* if its quorum
 * overlaps that of every acknowledged write. The oracle checks these invariants:
 *
 * - **I1 lost write**, after recovery: every acknowledged write is stored, or is superseded by a
 *   stored write. Garbage-collected deletes and their causal past are exempt.
 * - **I2 resurrection**, after recovery and in regular reads: no value that an acknowledged write
 *   supersedes is present. In-doubt writes do not count, because one can be lost with its sole
 *   replica while the value that it replaced survives on other nodes.
 * - **I3 invention**, always: every value was written to this key with these bytes, by a write that
 *   did not fail with a definite error.
 * - **I5 ordered siblings**, always: siblings are concurrent and distinct. With last-writer-wins,
 *   there is at most one. A value that reappears after {@link Oracle.recordRollback} is exempt.
 * - **I6 dot reuse**, always: a dot identifies exactly one write, and a write has only one dot.
 * - **I7 session**: a regular read sees the acknowledged writes of its own session. A read with a
 *   session token sees all acknowledged writes that its session has seen. Other stale reads are
 *   only counted. So are reads that miss a write which their session read before it was
 *   acknowledged, because no later quorum is guaranteed to include that write.
 * - **I8 stale read**, in regular reads: the read sees every write that was acknowledged before it
 *   began, or a write that supersedes it. Garbage-collected deletes are exempt.
 * - **I18 dishonest error**, after recovery: a write that failed with a definite error has no dot.
 *   This check is deferred because a commit can still be rolled back.
 *
 * Last-writer-wins loses acknowledged writes by design, so these losses are only counted. I1 and I8
 * then require the acknowledged write with the greatest dot, or a write with an even greater one.
 *
 * I1, I2, I7 and I8 assume that enough replicas survive. They are waived for keys on which the
 * faults exceeded the fault model (`lib/simulator/model-host/faults/fault-model.ts`).
 *
 * The oracle inspects a large fraction of a run's messages, so it is performance-sensitive. See
 * `bench/micro/oracle.bench.ts`.
 */
import { assert } from '../../../core/base/assert.ts';
import type { DottedSibling, VersionSet } from '../../../core/clock/version-set.ts';
import type { ActorId } from '../../../core/clock/version-vector.ts';
import { describeDot, describeValue } from '../../../core/protocol/describe.ts';
import { KeyHistory, NEVER, type Read, Write, type WriteOutcome } from './key-history.ts';
import { readName, Timeline, writeName, writeNames } from './timeline.ts';

export type { Read, Write, WriteOutcome } from './key-history.ts';

/** The name of a violated invariant, as it appears in reports. */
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
  /**
   * The timeline of the key, oldest first: the writes involved in the violation, and the most
   * recent events.
   */
  readonly story: readonly string[];
}

interface OracleOptions {
  /**
   * Whether keys use last-writer-wins, either as one flag for all keys or as a function of the key.
   */
  readonly lastWriterWins: boolean | ((key: string) => boolean);
  /**
   * Called synchronously for each violation. The oracle continues afterward and may report more.
   */
  readonly report: (violation: OracleViolation) => void;
}

/**
 * Describes, for reports, where a key's set of siblings was observed. It is a string, or a function
 * that builds the string lazily.
 */
type Where = string | (() => string);

export class Oracle {
  private readonly options: OracleOptions;
  private readonly histories = new Map<string, KeyHistory>();
  private readonly timeline = new Timeline();
  private eventCount = 0;
  private nowMs = 0;
  private waiver: string | null = null;
  /** The number of reads that succeeded. */
  reads = 0;
  acknowledgedWrites = 0;
  failedWrites = 0;
  indefiniteWrites = 0;
  /**
   * The number of acknowledged writes that were missing after recovery. A missing write does not
   * count if an acknowledged or stored write superseded it.
   */
  lostWrites = 0;
  /** The number of {@link lostWrites} that last-writer-wins discarded by design. */
  lostToLaterWriter = 0;
  /**
   * The number of stale reads. A read is stale if it missed a write that its session had seen. It
   * is also stale if it missed an acknowledged write despite overlapping quorums.
   */
  staleReads = 0;

  constructor(options: OracleOptions) {
    this.options = options;
  }

  // ------------------------------------------------------------------------------ Recording writes

  /**
   * Records that a client is starting a write.
   * @param value The value, or `null` for a delete. Only its hash is retained.
   * @param seen The writes that the client actually read when it received the context of this
   * write. Pass the result of {@link endRead}, or `coveredWrites` of the earlier write whose
   * response supplied the context.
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
    this.timeline.record(write);
    return write;
  }

  /**
   * Records the dot (the version ID, made of `actor` and `counter`) under which the coordinator has
   * committed the write. The client may already have timed out.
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
   * Adds the siblings that a replacing write (`bucket.set`) is about to overwrite to that write's
   * causal past. Call it before {@link bindDot}.
   */
  recordReplaced(write: Write, replaced: readonly Write[]): void {
    write.seen = [...new Set([...write.seen, ...replaced])];
    write.order = this.eventCount++;
  }

  /** Records the outcome that the client received for a write. See {@link WriteOutcome}. */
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

  // ------------------------------------------------------------------ Recording and checking reads

  /**
   * Records that a client is starting a read.
   * @param isRegular True if the read's quorum overlaps that of every acknowledged write. This
   * requires R + W > N on the same replica nodes, none of which has lost data.
   * @param isToken True if the read has a session token.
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
   * Records and checks the result of a successful read.
   * @returns the writes that the read saw, including tombstones. The client's next write may
   * replace them.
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

  /**
   * Records and checks a scan that did not list the key. Scans omit tombstones, so any stored delete
   * may account for the writes that it replaced.
   */
  endUnlisted(read: Read, timeMs: number): void {
    this.closeRead(read, 'ok', timeMs);
    this.reads++;
    const { history, isRegular } = read;
    if (!isRegular || !this.isHistoryWithinModel(history)) return;
    const deletes = history.committedWrites().filter(({ isDelete }) => isDelete);
    this.checkRegularity(read, history.uncovered(deletes, history.missedBy(read)));
  }

  /** Records that a read failed with an error. */
  failRead(read: Read, timeMs: number = this.nowMs): void {
    this.closeRead(read, 'fail', timeMs);
  }

  private closeRead(read: Read, outcome: 'ok' | 'fail', timeMs: number): void {
    assert(read.outcome === 'pending', 'a read ends once');
    this.nowMs = timeMs;
    read.outcome = outcome;
    read.endedAt = this.eventCount++;
    read.endedMs = timeMs;
    this.timeline.record(read);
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

  // ------------------------------------------------ Checking siblings and the final state of a key

  /**
   * Checks that a key's siblings come from real writes (I3) and are concurrent (I5). This must hold
   * wherever they appear, in a store or in a message.
   */
  checkSet(key: string, set: VersionSet, where: Where): void {
    this.checkSiblings(this.historyOf(key), set, where);
  }

  /**
   * Checks a key after recovery, when all faults are healed, no request is in flight and the
   * replicas have converged. It can be called after each round of fault injection, and reports and
   * counts each lost write only once.
   * @param set The merge of all readable replicas, or `null` if there are none.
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

  /**
   * Returns the acknowledged writes of a key that would be lost if only these replicas survived.
   */
  missingFrom(key: string, sets: readonly VersionSet[]): readonly Write[] {
    const history = this.historyOf(key);
    if (!this.isHistoryWithinModel(history)) return [];
    const siblings = sets.flatMap((set) => set.siblings);
    return history.missingFrom(siblings.flatMap((sibling) => history.writeOf(sibling) ?? []));
  }

  /**
   * Checks that the siblings are real, concurrent writes (I3 and I5).
   * @returns the writes of those siblings whose dots are known
   */
  private checkSiblings(
    history: KeyHistory,
    { siblings }: VersionSet,
    where: Where | Read,
  ): readonly Write[] {
    const verified = history.lastVerifiedWrites(siblings);
    if (verified !== null) {
      // These writes were already verified to be concurrent, so only their values need checking.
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
    // Reads retain this array for a long time. The result of `map` is preferred because, unlike
    // that of `filter`, it has no spare capacity.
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

  // -------------------------------------------------------- Recording tombstone garbage collection

  /**
   * Records that a node has removed a record. If it contained only known tombstones, they count as
   * garbage collected, and no replica needs to retain them.
   * @param set The contents of the removed record.
   */
  recordRemoval(key: string, { siblings }: VersionSet): void {
    const history = this.historyOf(key);
    const writes = siblings.map((sibling) => history.writeOf(sibling));
    if (isComplete(writes) && writes.every(({ isDelete }) => isDelete)) history.collect(writes);
  }

  // ------------------------------------------------------ Waiving checks after excessive data loss

  /**
   * Waives the durability and consistency checks (I1, I2, I7 and I8), because faults may have
   * destroyed all replicas. From now on, their violations are counted but not reported.
   * @param key The affected key, or `null` for all keys.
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
    this.timeline.record({ id: this.eventCount++, history, timeMs: this.nowMs, text });
  }

  /**
   * Records a power loss without durability `full`. A replica may then hold a value again whose replacement it has
   * lost. If garbage collection has shortened the other replicas' version vectors, they take it for a sibling.
   */
  recordRollback(): void {
    for (const history of this.histories.values()) history.recordRollback();
  }

  /**
   * Returns false if the durability and consistency checks (I1, I2, I7 and I8) are waived for this
   * key.
   */
  isWithinModel(key: string): boolean {
    return this.isHistoryWithinModel(this.historyOf(key));
  }

  private isHistoryWithinModel(history: KeyHistory): boolean {
    return this.waiver === null && history.waiver === null;
  }

  // ------------------------------------------------- Looking up histories and reporting violations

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
    const story = this.timeline.format(history, writes);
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
