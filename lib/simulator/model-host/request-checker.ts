/**
 * Connects a user's workload to the oracle. It intercepts every request at the client, and records
 * what each read returned and which context each write passed.
 *
 * The oracle needs to know what a writer actually read, which a user's workload does not report.
 * The checker therefore remembers each response under the version vector of its context. A later
 * write with that vector is assumed to have read that response.
 *
 * Invariant: guarantees that depend on surviving replicas are checked only where the fault model
 * applies, which is for keys that are written with at least the cluster's W.
 */

import type {
  ClientPutResult,
  ClientWrite,
  GetResult,
  RequestSettings,
} from '../../client/client.ts';
import type { ActorAddress, PartitionId, RecordKey, RequestId } from '../../core/base/address.ts';
import { contextOf, decodeVersionSet, NO_EXPIRY } from '../../core/clock/version-set.ts';
import type { VersionVector } from '../../core/clock/version-vector.ts';
import { currentQuorums, type Replication } from '../../core/config/replication.ts';
import type { RingletError } from '../../core/errors.ts';
import { describeKey } from '../../core/protocol/describe.ts';
import { mergeReplicas } from './checkers/convergence.ts';
import { DotBinder } from './checkers/dot-binder.ts';
import { Oracle, type Write } from './checkers/oracle.ts';
import type { FaultModel } from './faults/fault-model.ts';
import type { World, WorldObserver } from './world/world.ts';

/**
 * A violation that the oracle found in a user's workload, with the step and time of its detection.
 */
interface RequestViolation {
  readonly checker: string;
  readonly message: string;
  readonly step: number;
  readonly timeMs: number;
  readonly story: readonly string[];
}

/** The callbacks that report a request's outcome to the oracle. */
export interface TrackedRequest<Result> {
  onDone(result: Result): void;
  onFailed(error: RingletError): void;
}

interface TrackedWrite extends TrackedRequest<ClientPutResult> {
  /**
   * Records the client and request ID under which nodes will see the write. Call it once the
   * request is sent.
   */
  onSent(client: ActorAddress, requestId: RequestId): void;
}

interface TrackedKey {
  readonly key: RecordKey;
  readonly partition: PartitionId;
  /** The replication factor of the key's requests. */
  readonly n: number;
  /** The smallest write quorum that any write to the key has used. */
  w: number;
  /** True if all writes to the key have used strict quorums, so none relied on fallback nodes. */
  isStrict: boolean;
  /**
   * The writes that were returned with each context, by version vector. The oldest entries are
   * evicted first.
   */
  readonly contexts: Map<string, readonly Write[]>;
}

/**
 * The number of contexts that are remembered per key. A write with an evicted context cannot be
 * checked, so the key's durability checks are waived.
 */
const CONTEXT_COUNT_MAX = 10_000;

export class RequestChecker {
  /** The violations that the oracle found, in order. */
  readonly violations: RequestViolation[] = [];
  /**
   * The observer that must be registered with the simulation, so that the checker receives its
   * events.
   */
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

  /**
   * Connects the checker to a simulation. Call it before the first request.
   * @param model The fault model, which tracks the replicas that may have lost data.
   */
  attach(world: World, model: FaultModel): void {
    this.world = world;
    this.model = model;
    if (world.config.durability === 'memory')
      this.oracle.waive('nodes store their data only in memory');
  }

  /**
   * Waives the durability checks for a partition that has lost more replicas than its quorums
   * tolerate.
   */
  onModelExceeded(partition: PartitionId): void {
    for (const tracked of this.keys.values()) {
      if (tracked.partition === partition)
        this.waive(tracked.key, 'faults destroyed more replicas than the quorums tolerate');
    }
  }

  onRollback(): void {
    this.oracle.recordRollback();
  }

  /** Records the start of a read, and returns the callbacks for its outcome. */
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
        // A read is no longer guaranteed to see all acknowledged writes if a replica may have lost
        // data while the read was in flight.
        const isStill = isRegular && this.isRegular(tracked, replication);
        const checked = isStill ? read : this.oracle.beginRead(key, false, read.beganMs, session);
        const set = record === null ? null : decodeVersionSet(record);
        const seen = this.oracle.endRead(checked, set, this.nowMs);
        if (set !== null) remember(tracked, contextOf(set), seen);
      },
      onFailed: () => this.oracle.failRead(read, this.nowMs),
    };
  }

  /** Records the start of a write, and returns the callbacks for its outcome. */
  beginPut(
    session: number,
    partition: PartitionId,
    key: RecordKey,
    { value, context, lastWriterWins, expiresMs = NO_EXPIRY }: ClientWrite,
    { replication }: RequestSettings,
  ): TrackedWrite {
    const { n, w, strict, local = false } = this.sized(replication);
    const tracked = this.track(key, partition, n, lastWriterWins);
    tracked.w = Math.min(tracked.w, w);
    tracked.isStrict &&= strict || local;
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
    return tracked;
  }

  private waive(key: RecordKey, reason: string): void {
    this.oracle.waive(reason, key);
  }

  private isRegular({ partition, n, w, isStrict }: TrackedKey, replication: Replication): boolean {
    const { r, strict } = this.sized(replication);
    return isStrict && strict && r + w > n && this.model?.isIntact(partition) === true;
  }

  private sized(replication: Replication): Replication {
    return currentQuorums(replication, this.world?.ring.members ?? null);
  }

  private get nowMs(): number {
    return this.world?.nowMs ?? 0;
  }

  /**
   * Checks the merged replicas of every key. Call it after all faults are healed and no request is
   * in flight.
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
