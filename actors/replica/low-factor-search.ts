/**
 * Finds the buckets of which this node stores records with a lower replication factor than the cluster's. The
 * other replica nodes do not know of such a record, so a read that asks only them would find no reason to doubt
 * its result.
 *
 * The node checks each record that it stores. When it starts, it samples the first keys of each bucket, unless
 * no majority read could miss one of its records.
 *
 * Invariant: a bucket is reported in the turn that stores its first such record, and thus before that is acknowledged.
 */
import {
  bucketPrefix,
  isBucketKey,
  MAP_START,
  type PartitionId,
  type RecordKey,
  splitRecordKey,
} from '../../lib/core/base/address.ts';
import { intervalOf } from '../../lib/core/base/key-interval.ts';
import { MAJORITY, quorumSize } from '../../lib/core/base/quorum-size.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import {
  BUCKET_COUNT_MAX,
  type LowFactor,
  LowFactors,
} from '../../lib/core/runtime/low-factors.ts';
import { type BatchReader, CORRUPT } from '../../lib/core/store/partition-store.ts';
import { isTombstone } from './page-reader.ts';

interface LowFactorSearchOptions {
  readonly store: Pick<BatchReader, 'scanOutlines'>;
  /** The cluster's default replication factor. */
  readonly replicationFactor: number;
  /** Called for each finding, except for those of {@link LowFactorSearch.sample}. */
  readonly onFound: ((found: LowFactor) => void) | undefined;
}

const SAMPLE_COUNT = 32;

export class LowFactorSearch {
  readonly found: LowFactors = new LowFactors();
  private readonly options: LowFactorSearchOptions;

  constructor(options: LowFactorSearchOptions) {
    this.options = options;
  }

  /**
   * Samples the stored records. Call this when the node starts.
   *
   * @param hasUnreplicated True if the node has stored a record with a replication factor of 1.
   */
  sample(partitions: readonly PartitionId[], hasUnreplicated: boolean): void {
    const { store, replicationFactor: n } = this.options;
    const canMissTwoReplicas = quorumSize(MAJORITY, n) <= n - 2;
    if (partitions.length === 0 || !(hasUnreplicated || canMissTwoReplicas)) return;
    const range = { partitions, to: MAP_START as RecordKey, order: 'ascending' } as const;
    for (let count = 0, from = '' as RecordKey; count < BUCKET_COUNT_MAX; count++) {
      const entries = store.scanOutlines({ ...range, from, countMax: SAMPLE_COUNT });
      for (const entry of entries) {
        if (entry.record !== CORRUPT && !isTombstone(entry)) this.add(entry.key, entry.record);
      }
      if (entries.length < SAMPLE_COUNT) return;
      // A bucket that begins within this page gets a full page of its own.
      const last = prefixOf(entries.at(-1)!.key);
      from = (entries[0]!.key.startsWith(last) ? intervalOf(last).through : last) as RecordKey;
    }
  }

  onChange(key: RecordKey, record: Uint8Array): void {
    const found = this.add(key, record);
    if (found !== null) this.options.onFound?.(found);
  }

  /** Returns the finding if it is new. */
  private add(key: RecordKey, record: Uint8Array): LowFactor | null {
    const n = replicationFactorOf(record);
    if (n >= this.options.replicationFactor || !isBucketKey(key)) return null;
    const found = [prefixOf(key), n] as const;
    return this.found.add(found) ? found : null;
  }
}

function prefixOf(key: RecordKey): string {
  return bucketPrefix(splitRecordKey(key).name);
}
