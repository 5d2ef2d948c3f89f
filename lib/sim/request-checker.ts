/**
 * Lets the oracle judge a user's workload. It notes every request as it passes the client: what a
 * read saw, and what a write claims to have seen.
 *
 * The oracle wants to know what a writer had really read, and a workload does not tell. So each
 * answer is remembered by the vector of its context. When a write comes with that vector, its
 * writer had read that answer.
 *
 * Invariant: promises that rest on surviving copies are checked only where the fault model covers
 * them: for keys with the cluster's N and at least its W.
 */

import type {
  ClientPutResult,
  ClientWrite,
  GetResult,
  RequestSettings,
} from '../api/client/client.ts';
import type { ActorAddress, PartitionId, RecordKey, RequestId } from '../core/base/address.ts';
import { contextOf, decodeVersionSet, NO_EXPIRY } from '../core/clock/version-set.ts';
import type { VersionVector } from '../core/clock/version-vector.ts';
import type { Replication } from '../core/config/replication.ts';
import type { RingletError } from '../core/errors.ts';
import { describeKey } from '../core/protocol/describe.ts';
import { mergeReplicas } from './checkers/convergence.ts';
import { DotBinder } from './checkers/dot-binder.ts';
import { Oracle, type Write } from './checkers/oracle.ts';
import type { FaultModel } from './faults/fault-model.ts';
import type { World, WorldObserver } from './world/world.ts';

/** A promise that was broken. */
interface RequestViolation {
  readonly checker: string;
  readonly message: string;
  readonly step: number;
  readonly timeMs: number;
  readonly story: readonly string[];
}

/** Callbacks for the end of a request. */
export interface TrackedRequest<Result> {
  onDone(result: Result): void;
  onFailed(error: RingletError): void;
}

interface TrackedWrite extends TrackedRequest<ClientPutResult> {
  /** Call this when the request has been sent. Nodes know it by this id. */
  onSent(client: ActorAddress, requestId: RequestId): void;
}

interface TrackedKey {
  readonly key: RecordKey;
  readonly partition: PartitionId;
  /** N of its requests. */
  readonly n: number;
  /** The smallest write quorum so far. */
  w: number;
  /** All writes so far were strict, so none could use fallbacks. */
  isStrict: boolean;
  /** By context vector, the writes that were read with it. The oldest are dropped first. */
  readonly contexts: Map<string, readonly Write[]>;
}

/**
 * Contexts that are remembered of each key. A write with an older one cannot be judged, so its key
 * is waived.
 */
const CONTEXT_COUNT_MAX = 10_000;

export class RequestChecker {
  /** The violations that the oracle found, in order. */
  readonly violations: RequestViolation[] = [];
  /** Must be given to the world. */
  readonly observer: WorldObserver;
  private readonly oracle: Oracle;
  private readonly dots: DotBinder;
  private readonly keys = new Map<RecordKey, TrackedKey>();
  private readonly lastWriterKeys = new Set<string>();
  private world: World | null = null;
  private model: FaultModel | null = null;

  constructor() {
    this.oracle = new Oracle({
      lastWriterWins: (key) => this.lastWriterKeys.has(key),
      report: ({ checker, key, message, story }) => {
        const { stepCount: step = 0, nowMs: timeMs = 0 } = this.world ?? {};
        const named = `${describeKey(key as RecordKey)}: ${message}`;
        this.violations.push({ checker, message: named, step, timeMs, story });
      },
    });
    this.dots = new DotBinder(this.oracle);
    this.observer = {
      onCommitted: (node, puts) => {
        if (this.world !== null) this.dots.onCommitted(this.world, node, puts);
      },
    };
  }

  /** Must be called before the first request. @param model Knows which copies are hurt */
  attach(world: World, model: FaultModel): void {
    this.world = world;
    this.model = model;
    if (world.config.durability === 'memory')
      this.oracle.waive('nodes store their data only in memory');
  }

  /**
   * Call this when faults have taken more copies of a partition than its promises can survive.
   */
  onModelExceeded(partition: PartitionId): void {
    for (const tracked of this.keys.values()) {
      if (tracked.partition === partition)
        this.waive(tracked.key, 'faults destroyed more replicas than the quorums tolerate');
    }
  }

  /** A read begins. */
  beginGet(
    session: number,
    partition: PartitionId,
    key: RecordKey,
    { replication }: RequestSettings,
    lastWriterWins: boolean,
  ): TrackedRequest<GetResult> {
    const tracked = this.track(key, partition, replication.n, lastWriterWins);
    const isRegular = this.isRegular(tracked, replication);
    const read = this.oracle.beginRead(key, isRegular, this.nowMs, session);
    return {
      onDone: ({ record }) => {
        // A read is promised nothing if a copy was hurt while it was under way.
        const isStill = isRegular && this.isRegular(tracked, replication);
        const checked = isStill ? read : this.oracle.beginRead(key, false, read.beganMs, session);
        const set = record === null ? null : decodeVersionSet(record);
        const seen = this.oracle.endRead(checked, set, this.nowMs);
        if (set !== null) remember(tracked, contextOf(set), seen);
      },
      onFailed: () => this.oracle.failRead(read, this.nowMs),
    };
  }

  /** A write begins. */
  beginPut(
    session: number,
    partition: PartitionId,
    key: RecordKey,
    { value, context, lastWriterWins, expiresMs = NO_EXPIRY }: ClientWrite,
    { replication: { n, w, strict } }: RequestSettings,
  ): TrackedWrite {
    const tracked = this.track(key, partition, n, lastWriterWins);
    tracked.w = Math.min(tracked.w, w);
    tracked.isStrict &&= strict;
    if (w < (this.world?.config.replication.w ?? 1))
      this.waive(key, "a write used a lower W than the cluster's");
    if (expiresMs !== NO_EXPIRY) this.waive(key, 'a value was written with a TTL');
    const seen = context.length === 0 ? [] : tracked.contexts.get(nameOf(context));
    if (seen === undefined)
      this.waive(key, 'a write used a context that no response in this run returned');
    const write = this.oracle.beginWrite(key, value, seen ?? [], this.nowMs, session);
    return {
      onSent: (client, requestId) => this.dots.recordRequest(client, requestId, write),
      onDone: (result) => {
        this.oracle.endWrite(write, 'ok', this.nowMs);
        if (result.context !== null) remember(tracked, result.context, write.coveredWrites);
      },
      onFailed: ({ definite }) => {
        this.oracle.endWrite(write, definite ? 'fail' : 'info', this.nowMs);
      },
    };
  }

  private track(
    key: RecordKey,
    partition: PartitionId,
    n: number,
    lastWriterWins: boolean,
  ): TrackedKey {
    const found = this.keys.get(key);
    if (found !== undefined) {
      if (found.n !== n) this.waive(key, 'requests used different replication factors');
      return found;
    }
    if (lastWriterWins) this.lastWriterKeys.add(key);
    const quorum = { w: Number.POSITIVE_INFINITY, isStrict: true };
    const tracked = { key, partition, n, ...quorum, contexts: new Map() };
    this.keys.set(key, tracked);
    if (n !== this.world?.config.replication.n)
      this.waive(key, "the key's replication factor differs from the cluster's");
    return tracked;
  }

  private waive(key: RecordKey, reason: string): void {
    this.oracle.waive(reason, key);
  }

  private isRegular(
    { partition, n, w, isStrict }: TrackedKey,
    { r, strict }: Replication,
  ): boolean {
    return isStrict && strict && r + w > n && this.model?.isIntact(partition) === true;
  }

  private get nowMs(): number {
    return this.world?.nowMs ?? 0;
  }

  /**
   * Judges what all copies hold together. Call this when all is healed and nothing is under way.
   */
  checkAtRest(): void {
    const { world } = this;
    if (world === null) return;
    for (const { key, partition, n } of this.keys.values()) {
      const replicas = world.preferenceLists.of(partition, n);
      const merged = mergeReplicas(world, partition, key, replicas);
      this.oracle.checkFinal(key, merged, world.nowMs);
    }
  }
}

function nameOf(vector: VersionVector): string {
  return vector.map(({ actor, counter }) => `${actor}:${counter}`).join(' ');
}

function remember({ contexts }: TrackedKey, context: VersionVector, seen: readonly Write[]): void {
  const name = nameOf(context);
  contexts.delete(name);
  contexts.set(name, seen);
  if (contexts.size > CONTEXT_COUNT_MAX) contexts.delete(contexts.keys().next().value!);
}
