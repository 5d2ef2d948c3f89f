/**
 * Direct gets, in which the client compares the replicas of a key itself. One replica node supplies
 * the record, and the others of the quorum supply its digest. The client looks for them in the nodes'
 * shared-memory caches (`direct-reads.ts`), and then requests them in batches (`get-batches.ts`). For
 * the values of a page, the scan has already established the digest, so one node is enough.
 *
 * Invariant: a direct get succeeds only if the record has all of those digests, or if the key is absent
 * on the entire quorum. It never merges, repairs or fails. A coordinator reads all other keys.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../core/base/address.ts';
import type { RingletError } from '../../core/errors.ts';
import type { Probe } from '../../core/runtime/actor.ts';
import type { EndListener } from './client-link.ts';
import type { DirectReads } from './direct-reads.ts';
import { GetBatches, type GetBatchesOptions } from './get-batches.ts';
import type { ReadShortcuts } from './read-shortcuts.ts';
import { ReplicaComparison } from './replica-comparison.ts';
import { GetRequest, type GetResult, NOT_SENT, type RequestSettings } from './request.ts';
import type { ClientLimits, ClientRequests } from './requests.ts';

/**
 * The client yields to the event loop after this many reads from the shared-memory cache, which
 * together take 1 to 2 ms.
 */
const CACHED_COUNT_MAX = 256;

/** Further gets go to coordinators, where the send window limits them. */
const BATCHED_COUNT_MAX = 4096;

/** Up to this many gets in flight, saving requests matters more than loading the nodes evenly. */
const LIGHT_COUNT_MAX = 32;

/** A shorter timeout leaves no time to notice a silent node and then ask a coordinator. */
const BATCHED_TIMEOUT_MS_MIN = 100;

/** A direct get waits for at most this fraction of its timeout. The rest is for the coordinator. */
const TIMEOUT_FRACTION = 1 / 4;

/** A key that a scan has listed without its value. */
export interface ListedValue {
  readonly partition: PartitionId;
  readonly key: RecordKey;
  /** The record's digest, as a placeholder from `deferredRecord`. */
  readonly expected: Uint8Array;
  /** A node that has listed this digest. */
  readonly holder: ActorAddress;
}

interface DirectGetsOptions extends GetBatchesOptions {
  readonly requests: ClientRequests;
  readonly shortcuts: ReadShortcuts;
  readonly limits: ClientLimits;
  readonly onEnded: EndListener;
  readonly probe: Pick<Probe, 'sometimes'>;
}

export class DirectGets {
  /** True while the nodes have a modeled capacity. */
  isMetered = false;
  private readonly options: DirectGetsOptions;
  readonly batches: GetBatches;
  /** The number of keys that wait for replies. */
  pendingCount = 0;
  /** The reader of the nodes' caches, or `null` if the client shares no memory with the nodes. */
  caches: DirectReads | null = null;
  /** The number of cached reads in this iteration of the event loop. */
  private cachedCount = 0;
  private isClosed = false;

  constructor(options: DirectGetsOptions) {
    this.options = options;
    this.batches = new GetBatches(options);
  }

  /** False while a trace or an observer of the links must see the messages of each quorum read. */
  get mayReadReplicas(): boolean {
    return (
      !this.isClosed && this.caches?.isObserved === false && this.options.sender.tracer === null
    );
  }

  /** Starts a quorum read. Returns `false` if the caller must send it to a coordinator instead. */
  start(
    partition: PartitionId,
    key: RecordKey,
    settings: RequestSettings,
    onDone: (result: GetResult) => void,
    onFailed: (error: RingletError) => void,
  ): boolean {
    const { link, nodes, sender, shortcuts, onEnded } = this.options;
    const replicas = this.mayReadReplicas ? shortcuts.replicasOf(partition, settings) : null;
    if (replicas === null) return false;
    // A single replica may still cache the predecessor of a write in flight. A message to it arrives
    // after that write.
    if (settings.reader !== undefined && sender.directWrites.pendingCount > 0) return false;
    const beganMs = link.nowMs();
    const disks = settings.replication.strict ? nodes.disks : null;
    const needed = shortcuts.quorumOf(partition, settings);
    const cached = this.caches!.read(partition, key, replicas, needed, disks);
    if (cached !== null) {
      onEnded('get', link.nowMs() - beganMs, false, NOT_SENT, null);
      this.deliverCached(agreedResult(cached.record, cached.owner, true), onDone);
      return true;
    }
    if (!this.mayBatch(settings)) return false;
    const isLight = this.pendingCount < LIGHT_COUNT_MAX && this.options.requests.table.count === 0;
    const readers = shortcuts.selectReaders(partition, settings, beganMs, isLight);
    if (readers !== null) this.readQuorum(partition, key, readers, settings, onDone, onFailed);
    return readers !== null;
  }

  private mayBatch({ isBatched, reader, timeoutMs }: RequestSettings): boolean {
    const { requests, limits } = this.options;
    // A single get prefers a coordinator, which hedges sooner and samples reads for read repair.
    if (isBatched !== true || reader !== undefined) return false;
    // A batch bypasses the send window, so it would overtake queued writes.
    if (requests.queue.next !== null) return false;
    // Only coordinators balance the load of nodes with a modeled capacity.
    if (this.isMetered || timeoutMs < BATCHED_TIMEOUT_MS_MIN) return false;
    const countMax = Math.min(BATCHED_COUNT_MAX, limits.clientCountMax);
    return this.pendingCount + requests.table.count < countMax;
  }

  /**
   * Delivers the result of a read that needed no message. After {@link CACHED_COUNT_MAX} such
   * reads, it yields to the event loop first, so that a loop of reads cannot starve other work.
   */
  deliverCached<Result>(found: Result, onDone: (result: Result) => void): void {
    if (this.cachedCount++ === 0) this.options.link.inNextRound(this.resetCachedCount);
    if (this.cachedCount <= CACHED_COUNT_MAX) onDone(found);
    else this.options.link.inNextRound(() => onDone(found));
  }

  private readonly resetCachedCount = (): void => {
    this.cachedCount = 0;
  };

  /** Requests a key from the nodes of a quorum, and then from a coordinator if they do not agree. */
  private readQuorum(
    partition: PartitionId,
    key: RecordKey,
    readers: readonly ActorAddress[],
    settings: RequestSettings,
    onDone: (result: GetResult) => void,
    onFailed: (error: RingletError) => void,
  ): void {
    const { link, nodes, requests, probe, onEnded } = this.options;
    const { timeoutMs, signal, replication } = settings;
    const beganMs = link.nowMs();
    const deadlineMs = beganMs + timeoutMs * TIMEOUT_FRACTION;
    const waiter = new ReplicaComparison(key, readers.length, deadlineMs, (agreed) => {
      this.pendingCount--;
      const elapsedMs = link.nowMs() - beganMs;
      probe.sometimes('client: a batched get needs a coordinator', agreed === null);
      probe.sometimes('client: a batched get succeeds', agreed !== null);
      if (agreed === null || signal?.aborted === true) {
        // Any time beyond half of the timeout has passed while this thread was blocked.
        const usedMs = Math.floor(Math.min(elapsedMs, timeoutMs / 2));
        const left = { ...settings, timeoutMs: timeoutMs - usedMs };
        requests.open(new GetRequest(partition, key, 'quorum', left, onDone, onFailed));
        return;
      }
      onEnded('get', elapsedMs, false, NOT_SENT, null);
      onDone(agreedResult(agreed.length === 0 ? null : agreed, readers[0]!, false));
    });
    this.pendingCount++;
    const replicationFactor = replication.n;
    const ringEpoch = nodes.lists.ring.epoch;
    for (let index = 0; index < readers.length; index++) {
      const content = index === 0 ? 'record' : 'digest';
      this.batches.add(readers[index]!, {
        partition,
        key,
        replicationFactor,
        content,
        ringEpoch,
        signal,
        waiter,
      });
    }
  }

  /** Fetches the values of a page. A result is `undefined` if its key needs a quorum read. */
  readListed(
    values: readonly ListedValue[],
    { timeoutMs, replication, signal }: RequestSettings,
    onDone: (records: (Uint8Array | undefined)[]) => void,
  ): void {
    const { link, nodes } = this.options;
    const nowMs = link.nowMs();
    const records = values.map((): Uint8Array | undefined => undefined);
    if (this.isClosed || signal?.aborted === true) return onDone(records);
    const replicationFactor = replication.n;
    const ringEpoch = nodes.lists.ring.epoch;
    let leftCount = 0;
    values.forEach(({ partition, key, expected, holder }, index) => {
      if (!nodes.health.isResponsive(holder, nowMs)) return;
      const waiter = new ReplicaComparison(
        key,
        2,
        nowMs + timeoutMs * TIMEOUT_FRACTION,
        (agreed) => {
          this.pendingCount--;
          records[index] = agreed ?? undefined;
          if (--leftCount === 0) onDone(records);
        },
      );
      leftCount++;
      this.pendingCount++;
      waiter.onResult(expected);
      this.batches.add(holder, {
        partition,
        key,
        replicationFactor,
        content: 'listed',
        ringEpoch,
        signal,
        waiter,
      });
    });
    if (leftCount === 0) onDone(records);
  }

  /** Turns the gets in flight into ordinary requests, which the client then fails as interrupted. */
  close(): void {
    this.isClosed = true;
    this.batches.abandonAll();
  }
}

function agreedResult(
  record: Uint8Array | null,
  preferred: ActorAddress,
  isCached: boolean,
): GetResult {
  return { record, preferred, isAgreed: true, isCached };
}
