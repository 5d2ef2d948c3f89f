/**
 * Direct gets, in which the client compares the replicas of a key itself. One replica node supplies
 * the record, and the others of the quorum supply its digest. For the values of a page, the scan has
 * already established the digest, so one node is enough.
 *
 * Invariant: a direct get succeeds only if the record has all of those digests, or if the key is absent
 * on the entire quorum. It never merges, repairs or fails. A coordinator reads all other keys.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../core/base/address.ts';
import { copyBytes } from '../../core/base/bytes.ts';
import type { Probe } from '../../core/runtime/actor.ts';
import { isDeferred, matchesDeferred } from '../../core/store/deferred-records.ts';
import type { EndListener } from './client-link.ts';
import { GetBatches, type GetBatchesOptions } from './get-batches.ts';
import { type GetResult, NOT_SENT, type RequestSettings } from './request.ts';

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
  readonly onEnded: EndListener;
  readonly probe: Pick<Probe, 'sometimes'>;
}

export class DirectGets {
  private readonly options: DirectGetsOptions;
  readonly batches: GetBatches;
  /** The number of keys that wait for replies. */
  pendingCount = 0;

  constructor(options: DirectGetsOptions) {
    this.options = options;
    this.batches = new GetBatches(options);
  }

  /**
   * Reads a key from the nodes of a quorum.
   *
   * @param onMissed Receives the settings for the coordinator, with the remaining timeout.
   */
  readQuorum(
    partition: PartitionId,
    key: RecordKey,
    readers: readonly ActorAddress[],
    settings: RequestSettings,
    onDone: (result: GetResult) => void,
    onMissed: (settings: RequestSettings) => void,
  ): void {
    const { link, nodes, probe, onEnded } = this.options;
    const { timeoutMs, signal, replication } = settings;
    const beganMs = link.nowMs();
    const deadlineMs = beganMs + timeoutMs * TIMEOUT_FRACTION;
    const waiter = new Comparison(key, readers.length, deadlineMs, (agreed) => {
      this.pendingCount--;
      const elapsedMs = link.nowMs() - beganMs;
      probe.sometimes('client: a batched get needs a coordinator', agreed === null);
      probe.sometimes('client: a batched get succeeds', agreed !== null);
      if (agreed === null || signal?.aborted === true) {
        // Any time beyond half of the timeout has passed while this thread was blocked.
        const usedMs = Math.floor(Math.min(elapsedMs, timeoutMs / 2));
        return onMissed({ ...settings, timeoutMs: timeoutMs - usedMs });
      }
      onEnded('get', elapsedMs, false, NOT_SENT, null);
      const record = agreed.length === 0 ? null : agreed;
      onDone({ record, preferred: readers[0]!, isWhole: true, isAgreed: true });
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
        waiter,
      });
    }
  }

  /** Fetches the values of a page. A result is `undefined` if its key needs a quorum read. */
  readListed(
    values: readonly ListedValue[],
    { timeoutMs, replication }: RequestSettings,
    onDone: (records: (Uint8Array | undefined)[]) => void,
  ): void {
    const { link, nodes } = this.options;
    const nowMs = link.nowMs();
    const records = values.map((): Uint8Array | undefined => undefined);
    const replicationFactor = replication.n;
    const ringEpoch = nodes.lists.ring.epoch;
    let leftCount = 0;
    values.forEach(({ partition, key, expected, holder }, index) => {
      if (!nodes.health.isResponsive(holder, nowMs)) return;
      const waiter = new Comparison(key, 2, nowMs + timeoutMs * TIMEOUT_FRACTION, (agreed) => {
        this.pendingCount--;
        records[index] = agreed ?? undefined;
        if (--leftCount === 0) onDone(records);
      });
      leftCount++;
      this.pendingCount++;
      waiter.onResult(expected);
      this.batches.add(holder, {
        partition,
        key,
        replicationFactor,
        content: 'listed',
        ringEpoch,
        waiter,
      });
    });
    if (leftCount === 0) onDone(records);
  }
}

/** Compares the results for one key. It ends with the agreed result, or with `null` if there is none. */
class Comparison {
  readonly deadlineMs: number;
  private readonly key: RecordKey;
  private readonly onEnd: (agreed: Uint8Array | null) => void;
  private leftCount: number;
  /** The record if it has arrived, and otherwise the first result. */
  private agreed: Uint8Array | null = null;

  constructor(key: RecordKey, count: number, deadlineMs: number, onEnd: Comparison['onEnd']) {
    this.key = key;
    this.leftCount = count;
    this.deadlineMs = deadlineMs;
    this.onEnd = onEnd;
  }

  onResult(result: Uint8Array | null): void {
    const { key, agreed } = this;
    if (this.leftCount === 0) return;
    if (result === null || (agreed !== null && !isSameRecord(key, agreed, result))) {
      this.leftCount = 0;
      return this.onEnd(null);
    }
    if (agreed === null || !isDeferred(result)) this.agreed = copyBytes(result);
    if (--this.leftCount === 0) this.onEnd(this.agreed);
  }
}

/** Compares two results, of which at most one is a complete record. */
function isSameRecord(key: RecordKey, a: Uint8Array, b: Uint8Array): boolean {
  if (a.length === 0 || b.length === 0) return a.length === b.length;
  return isDeferred(a) ? matchesDeferred(key, a, b) : matchesDeferred(key, b, a);
}
