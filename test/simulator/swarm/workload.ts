/**
 * The bucket workload of a run. Its sessions read and write a few hot keys, each with one request
 * in flight at a time, and report every write and read to the oracle.
 *
 * - Most writes use the context of the read that directly precedes them.
 * - Some writes are blind, which means that they have no context.
 * - Some writes use a stale context, like an application that keeps a form open, or the context of
 *   another session, like an application that passes a token on.
 * - Some sessions track what they have seen, as `cluster.session()` does, and are guaranteed
 *   monotonic reads and read-your-writes.
 *
 * Invariants:
 * 1. A request completes by its deadline, plus the interval of the client's timeout sweep (I13).
 *    For half of the sessions, the deadline excludes the time that the request is queued in the
 *    client. A failed read has a definite error (I18).
 * 2. The oracle is told what a writer actually read, which is the content of the response that
 *    supplied the context.
 * 3. Every write has a unique value.
 */

import type {
  Client,
  ClientPutResult,
  GetResult,
  RequestSettings,
} from '../../../lib/client/client.ts';
import { SessionKey, sessionContext } from '../../../lib/client/session.ts';
import type { ActorAddress, RequestId } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { run } from '../../../lib/core/base/steps.ts';
import { decodeContextToken, encodeContextToken } from '../../../lib/core/clock/context-token.ts';
import { contextOf, decodeVersionSet } from '../../../lib/core/clock/version-set.ts';
import { EMPTY_VECTOR, type VersionVector } from '../../../lib/core/clock/version-vector.ts';
import { isRingletError, type RingletError } from '../../../lib/core/errors.ts';
import { drawExponential } from '../../../lib/core/network/latency.ts';
import { describeKey } from '../../../lib/core/protocol/describe.ts';
import type { SharedRun } from '../../../lib/simulator/model-host/checkers/checked-run.ts';
import type { DotBinder } from '../../../lib/simulator/model-host/checkers/dot-binder.ts';
import type { Read, Write } from '../../../lib/simulator/model-host/checkers/oracle.ts';
import {
  isQuorumRead,
  type LocatedKey,
  votersOf,
} from '../../../lib/simulator/model-host/plan/buckets.ts';
import { listedRecord } from './listed-record.ts';

interface WorkloadOptions extends SharedRun {
  readonly dots: DotBinder;
  readonly random: Prng;
  /** Receives one line for each completed request, or is `null` if tracing is off. */
  readonly log: ((line: string) => void) | null;
}

/**
 * A causal context (version vector) that a session received, together with the writes in the
 * response that supplied it.
 */
interface KnownContext {
  readonly located: LocatedKey;
  readonly context: VersionVector;
  readonly preferred: ActorAddress;
  readonly seen: readonly Write[];
}

/**
 * What a simulated user with a session token (for read-your-writes and monotonic reads) has seen of
 * one key.
 */
interface SessionState {
  readonly known: SessionKey;
  /** The oracle's writes that correspond to the version vector `known.seen`. */
  seen: readonly Write[];
}

/** The tolerance for request deadlines. A client checks for timeouts only every 10 ms. */
const LATE_MS_MAX = 11;
/**
 * The minimum delay after a failed request. Without it, sessions would spin while all nodes are
 * down, because requests then fail immediately.
 */
const FAILURE_BACKOFF_MS = 20;
/**
 * How many old causal contexts are kept, so that later writes can use an outdated one. The first
 * limit is per session, and the second is for a pool that all sessions share.
 */
const OWN_COUNT_MAX = 4;
const SHARED_COUNT_MAX = 32;
/**
 * The fraction of causal contexts that are encoded as a token and decoded again, and the fraction
 * of reads that query all replicas.
 */
const TOKEN_RATE = 0.25;
const READ_ALL_RATE = 0.1;

/** The bucket workload of a run, which owns all of its sessions. */
export class Workload {
  readonly options: WorkloadOptions;
  /** A circular buffer of recent causal contexts that any session may pass with a write. */
  readonly shared: KnownContext[] = [];
  isRunning = false;
  /** The virtual time after which sessions start no more requests. */
  endMs = 0;
  inFlightCount = 0;
  private sharedCount = 0;
  private writeCount = 0;
  /** For each key with explicit local quorums, the most replicas that any ring has given its zone. */
  private readonly voterCounts = new Map<LocatedKey, number>();
  private readonly sessions: readonly SwarmSession[];

  constructor(options: WorkloadOptions) {
    this.options = options;
    const { sessions } = options.plan;
    this.sessions = Array.from({ length: sessions }, (_, index) => new SwarmSession(this, index));
  }

  /** Starts all sessions, which issue requests until the virtual time `endMs`. */
  start(endMs: number): void {
    this.isRunning = true;
    this.endMs = endMs;
    for (const session of this.sessions) session.scheduleNext();
  }

  /** Stops the sessions from starting requests. Requests in flight still complete. */
  stop(): void {
    this.isRunning = false;
  }

  /**
   * Sends a write and registers its request ID, so that the version ID (dot) that the coordinator
   * assigns to it can be identified in the commit.
   */
  send(write: Write, client: Client, start: () => RequestId): void {
    this.options.dots.recordRequest(client.address, start(), write);
  }

  /**
   * Performs one read-modify-write of a key, outside any session.
   * @param onEnded Called with the error, or with `null` if both requests succeeded.
   * @param writer The preferred coordinator of the write, or `null` for the node that the read
   * suggests.
   */
  update(
    located: LocatedKey,
    settings: RequestSettings,
    onEnded: (error: RingletError | null) => void,
    writer: ActorAddress | null = null,
  ): void {
    const { world, oracle, model } = this.options;
    const { key, partition, bucket } = located;
    const client = world.clients[0]!;
    const isRegular = this.overlaps(located, settings.replication.r) && model.isIntact(partition);
    const read = oracle.beginRead(key, isRegular, world.nowMs);
    const onRead = ({ record, preferred }: GetResult) => {
      const set = record === null ? null : decodeVersionSet(record);
      const seen = oracle.endRead(read, set, world.nowMs);
      const value = this.createValue();
      const write = oracle.beginWrite(key, value, seen, world.nowMs);
      const context = set === null ? [] : contextOf(set);
      const { lastWriterWins } = bucket;
      const onStored = () => {
        oracle.endWrite(write, 'ok', world.nowMs);
        onEnded(null);
      };
      const onFailed = (error: RingletError) => {
        oracle.endWrite(write, error.definite ? 'fail' : 'info', world.nowMs);
        onEnded(error);
      };
      const wanted = { value, context, preferred: writer ?? preferred, lastWriterWins };
      this.send(write, client, () =>
        client.startPut(partition, key, wanted, settings, onStored, onFailed),
      );
    };
    client.startGet(partition, key, 'quorum', settings, onRead, onEnded);
  }

  /**
   * Returns true if a read quorum of `r` must overlap the quorum of every acknowledged write of a key.
   * Default local quorums always must. Explicit ones must if R + W exceeds the zone's replicas.
   */
  overlaps(located: LocatedKey, r: number): boolean {
    if (located.bucket.usesMajorities) return true;
    if (located.bucket.location === undefined) return isQuorumRead(located.bucket, r);
    const { length } = votersOf(this.options.world.preferenceLists, located);
    const voterCount = Math.max(length, this.voterCounts.get(located) ?? 0);
    this.voterCounts.set(located, voterCount);
    return isQuorumRead(located.bucket, r, voterCount);
  }

  /** Returns a value that is unique within the run. */
  createValue(): Uint8Array {
    const number = this.writeCount++;
    const value = new Uint8Array(this.options.plan.valueBytes);
    for (let index = 0; index < value.length; index++) {
      value[index] = index < 4 ? number >>> (8 * index) : number + index;
    }
    return value;
  }

  share(knownContext: KnownContext): void {
    this.shared[this.sharedCount++ % SHARED_COUNT_MAX] = knownContext;
  }
}

/** One simulated user, which alternates between a random think time and a request. */
class SwarmSession {
  private readonly workload: Workload;
  private readonly index: number;
  private readonly client: Client;
  private readonly random: Prng;
  private readonly meanThinkMs: number;
  private readonly known: KnownContext[] = [];
  /** The versions of each key that the session has seen, or `null` without a session token. */
  private readonly states: Map<LocatedKey, SessionState> | null;
  private startedMs = 0;
  /**
   * True if the session's request timeouts include the time that a request is queued in the client.
   */
  private readonly countsWaiting: boolean;

  constructor(workload: Workload, index: number) {
    const { world, plan, random } = workload.options;
    this.workload = workload;
    this.index = index;
    this.countsWaiting = index % 2 === 0;
    this.client = world.clients[index % world.clients.length]!;
    this.random = random.split(`session ${index}`);
    this.states = this.random.chance(plan.sessionShare) ? new Map() : null;
    this.meanThinkMs = (plan.sessions * 1_000) / plan.operationsPerSecond;
  }

  /**
   * Schedules the session's next request after a random think time.
   * @param thinkMsMin The minimum think time.
   */
  scheduleNext(thinkMsMin = 0): void {
    const { workload } = this;
    const { world } = workload.options;
    const { burstMs } = workload.options.plan;
    const thinkMs = Math.max(thinkMsMin, this.meanThinkMs * drawExponential(this.random));
    const dueMs = world.nowMs + thinkMs;
    const timeMs = burstMs === 0 ? dueMs : Math.ceil(dueMs / burstMs) * burstMs;
    if (workload.isRunning && timeMs < workload.endMs) world.at(timeMs, this.wake);
  }

  private readonly wake = (): void => this.act();

  private act(): void {
    const { random, workload } = this;
    const { plan, keys } = workload.options;
    const located = random.pick(keys);
    const { scanShare = 0 } = plan;
    if (scanShare > 0 && random.chance(scanShare)) return this.scan(located);
    if (random.chance(plan.readShare)) return this.read(located, false);
    if (random.chance(plan.blindShare)) return this.write(located, null);
    if (!random.chance(plan.staleShare)) return this.read(located, true);
    const knownContext = this.pickContext();
    if (knownContext === null) this.read(located, true);
    else this.write(knownContext.located, knownContext);
  }

  private pickContext(): KnownContext | null {
    const pool = this.random.chance(0.5) ? this.known : this.workload.shared;
    return pool.length === 0 ? null : this.random.pick(pool);
  }

  /** Returns what the session has seen of a key, or `null` if it does not use a session token. */
  private stateOf(located: LocatedKey): SessionState | null {
    if (this.states === null) return null;
    let state = this.states.get(located);
    if (state === undefined) {
      state = { known: new SessionKey(EMPTY_VECTOR, EMPTY_VECTOR), seen: [] };
      this.states.set(located, state);
    }
    return state;
  }

  // --------------------------------------------------------------------- Sending a session's reads

  private read(located: LocatedKey, isWriteNext: boolean): void {
    const { oracle, world, model } = this.workload.options;
    const { key, partition } = located;
    const state = this.stateOf(located);
    const required = state === null ? EMPTY_VECTOR : state.known.required;
    const settings = this.drawSettings(located, required);
    const isQuorum = this.workload.overlaps(located, settings.replication.r);
    const isRegular = isQuorum && model.isIntact(partition);
    const isToken = state !== null;
    const read = oracle.beginRead(key, isRegular, world.nowMs, this.index, isToken);
    const fanout = this.random.chance(READ_ALL_RATE) ? 'all' : 'quorum';
    this.begin();
    this.client.startGet(
      partition,
      key,
      fanout,
      settings,
      (result) =>
        this.onRead(
          located,
          this.downgradeIfDegraded(located, read, settings),
          result,
          required,
          isWriteNext,
        ),
      (error) => this.onReadFailed(read, error),
    );
  }

  /** Looks for a key in a scan, whose result the oracle checks like that of a get. */
  private scan(located: LocatedKey): void {
    const { oracle, world, model, sometimes } = this.workload.options;
    const { key, partition } = located;
    const settings = this.drawSettings(located, EMPTY_VECTOR);
    const isRegular =
      this.workload.overlaps(located, settings.replication.r) && model.isIntact(partition);
    const read = oracle.beginRead(key, isRegular, world.nowMs);
    const end = (record: Uint8Array | null | 'omitted' | 'failed') => {
      this.workload.inFlightCount--;
      const isRead = typeof record !== 'string';
      sometimes('sessions: a scan is checked', isRead);
      if (isRead) {
        const checked = this.downgradeIfDegraded(located, read, settings);
        if (record === null) oracle.endUnlisted(checked, world.nowMs);
        else oracle.endRead(checked, decodeVersionSet(record), world.nowMs);
      } else oracle.failRead(read, world.nowMs);
      this.log(() => `scanned for ${describeKey(key)}${isRead ? '' : `: ${record}`}`);
      this.scheduleNext(isRead ? 0 : FAILURE_BACKOFF_MS);
    };
    this.begin();
    const steps = listedRecord(this.client, { partition, recordKey: key }, settings, this.random);
    run(steps, end, (error) => {
      if (!isRingletError(error)) throw error;
      end('failed');
    });
  }

  private onRead(
    located: LocatedKey,
    read: Read,
    { record, preferred }: GetResult,
    required: VersionVector,
    isWriteNext: boolean,
  ): void {
    const { oracle, world, sometimes } = this.workload.options;
    this.end('get');
    const set = record === null ? null : decodeVersionSet(record);
    const seen = oracle.endRead(read, set, world.nowMs);
    sometimes('sessions: a read returned siblings', seen.length > 1);
    const count = set?.siblings.length ?? 0;
    this.log(() => `read ${describeKey(located.key)}: ${count} siblings`);
    const context = set === null ? [] : contextOf(set);
    this.remember(located, (state) => {
      const { known } = state;
      known.onRead(context, required);
      // If the key's history was garbage collected, `onRead` replaces the session's version vector
      // instead of merging into it. The writes that the session saw earlier are then dropped too.
      const isBeside = known.required !== context;
      state.seen = isBeside ? [...new Set([...state.seen, ...seen])] : seen;
    });
    const knownContext = { located, context, preferred, seen };
    this.learn(knownContext);
    if (isWriteNext && this.workload.isRunning) this.write(located, knownContext);
    else this.scheduleNext();
  }

  private remember(located: LocatedKey, learn: (state: SessionState) => void): void {
    const state = this.stateOf(located);
    if (state !== null) learn(state);
  }

  /**
   * Returns the oracle's record of a read. A replica may have lost data while the read was in
   * flight, or a ring change may have given its zone too many replicas for explicit quorums. The
   * result is then a weaker record, which does not require the read to see all acknowledged writes.
   */
  private downgradeIfDegraded(
    located: LocatedKey,
    read: Read,
    { replication }: RequestSettings,
  ): Read {
    const { oracle, model } = this.workload.options;
    if (!read.isRegular) return read;
    if (model.isIntact(located.partition) && this.workload.overlaps(located, replication.r))
      return read;
    return oracle.beginRead(located.key, false, read.beganMs, read.session, read.isToken);
  }

  private onReadFailed(read: Read, error: RingletError): void {
    const { oracle, world, report, sometimes } = this.workload.options;
    this.end('get');
    oracle.failRead(read, world.nowMs);
    const isBehind = error.code === 'RINGLET_SESSION_BEHIND';
    sometimes('sessions: a session is ahead of the reachable replicas', isBehind);
    if (!error.definite)
      report('I18 dishonest error', `a read failed with an indefinite error: ${error.message}`);
    this.log(() => `read failed: ${error.code}`);
    this.scheduleNext(FAILURE_BACKOFF_MS);
  }

  // -------------------------------------------------------- Sending a session's writes and deletes

  /**
   * Writes or deletes a key.
   * @param knownContext The context for the write, or `null` for a blind write.
   */
  private write(located: LocatedKey, knownContext: KnownContext | null): void {
    const { oracle, world, plan } = this.workload.options;
    const { key, partition, bucket } = located;
    const basis = this.basisOf(located, knownContext);
    if (basis === null) {
      this.read(located, true);
      return;
    }
    const { context, preferred, seen } = basis;
    const settings = this.drawSettings(located, EMPTY_VECTOR);
    const isInformed = knownContext !== null || seen.length > 0;
    const isDelete = isInformed && this.random.chance(plan.deleteShare);
    const value = isDelete ? null : this.workload.createValue();
    const isReplacing = plan.setShare > 0 && isInformed && this.random.chance(plan.setShare);
    const write = oracle.beginWrite(key, value, seen, world.nowMs, this.index);
    this.begin();
    this.workload.send(write, this.client, () =>
      this.client.startPut(
        partition,
        key,
        {
          value,
          context,
          preferred: isReplacing ? 'first' : preferred,
          lastWriterWins: bucket.lastWriterWins,
          isReplacing,
        },
        settings,
        (result) => this.onWritten(located, write, context, result),
        (error) => this.onWriteFailed(write, error),
      ),
    );
  }

  /**
   * Returns the context for a write and the writes that were read with it, or `null` if the session
   * must read first.
   */
  private basisOf(located: LocatedKey, knownContext: KnownContext | null) {
    const given = knownContext === null ? null : this.throughToken(knownContext);
    const { context = EMPTY_VECTOR, preferred = null } = given ?? {};
    const seen = knownContext?.seen ?? [];
    const state = this.stateOf(located);
    if (state === null) return { context, preferred, seen };
    // The session must read first, because its last write left siblings that it has not seen yet.
    if (state.known.hasUnseen) return null;
    const all = [...new Set([...state.seen, ...seen])];
    return { context: sessionContext(state.known, context), preferred, seen: all };
  }

  /** Round-trips a fraction of the contexts through their token encoding, as applications do. */
  private throughToken({ located, context, preferred }: KnownContext): {
    context: VersionVector;
    preferred: ActorAddress;
  } {
    if (!this.random.chance(TOKEN_RATE)) return { context, preferred };
    const { hash: keyHash } = located;
    const token = encodeContextToken({ vector: context, preferred, keyHash });
    const decoded = decodeContextToken(token, keyHash, Number.MAX_SAFE_INTEGER);
    return { context: decoded.vector, preferred: decoded.preferred };
  }

  private onWritten(
    located: LocatedKey,
    write: Write,
    written: VersionVector,
    { context, dot, coordinator }: ClientPutResult,
  ): void {
    const { oracle, world } = this.workload.options;
    this.end('put');
    oracle.endWrite(write, 'ok', world.nowMs);
    this.log(() => `wrote w${write.id} to ${describeKey(located.key)}`);
    this.remember(located, (state) => {
      state.known.onWritten(written, context, dot);
      state.seen = context === null ? write.seen : write.coveredWrites;
    });
    if (context !== null) {
      this.learn({ located, context, preferred: coordinator, seen: write.coveredWrites });
    }
    this.scheduleNext();
  }

  private onWriteFailed(write: Write, error: RingletError): void {
    const { oracle, world, sometimes } = this.workload.options;
    this.end('put');
    assert(isRingletError(error), 'a client fails with an error of its own');
    oracle.endWrite(write, error.definite ? 'fail' : 'info', world.nowMs);
    const isStored = write.dot !== null;
    sometimes('sessions: an indefinite write was stored', !error.definite && isStored);
    sometimes('sessions: an indefinite write was not stored', !error.definite && !isStored);
    sometimes('sessions: a write fails on a full disk', error.code === 'RINGLET_DISK_FULL');
    sometimes('sessions: a write fails because of overload', error.code === 'RINGLET_OVERLOADED');
    sometimes('sessions: a write fails without a quorum', error.code === 'RINGLET_UNAVAILABLE');
    sometimes('sessions: a write lost its coordinator', error.code === 'RINGLET_NODE_STOPPED');
    this.log(() => `write w${write.id} failed: ${error.code}`);
    this.scheduleNext(FAILURE_BACKOFF_MS);
  }

  // ------------------------------------------------------------- Helpers for both reads and writes

  /**
   * Returns the settings for a request. A fraction of the requests override their bucket's quorums.
   */
  private drawSettings({ bucket }: LocatedKey, required: VersionVector): RequestSettings {
    const { ownQuorumShare, timeoutMs } = this.workload.options.plan;
    const isOwn = this.random.chance(ownQuorumShare);
    const replication = isOwn ? bucket.ownReplication : bucket.replication;
    return {
      replication,
      location: bucket.location,
      timeoutMs,
      // Every third session reads like `getMany`.
      isBatched: this.index % 3 === 2,
      countsWaiting: this.countsWaiting,
      signal: null,
      required,
    };
  }

  private begin(): void {
    this.startedMs = this.workload.options.world.nowMs;
    this.workload.inFlightCount++;
  }

  private end(operation: 'get' | 'put'): void {
    const { world, plan, report } = this.workload.options;
    this.workload.inFlightCount--;
    const lateMs = world.nowMs - this.startedMs - plan.timeoutMs;
    // A request cannot be late if its session's timeout excludes queueing. Such a request may wait
    // in the client for as long as earlier requests get responses. A check after recovery verifies
    // that it eventually completes.
    if (lateMs <= LATE_MS_MAX || !this.countsWaiting) return;
    report(
      'I13 deadline',
      `a ${operation} in session ${this.index} completed ${lateMs} ms after its timeout`,
    );
  }

  private learn(knownContext: KnownContext): void {
    this.known.push(knownContext);
    if (this.known.length > OWN_COUNT_MAX) this.known.shift();
    this.workload.share(knownContext);
  }

  private log(text: () => string): void {
    this.workload.options.log?.(`session ${this.index}: ${text()}`);
  }
}
