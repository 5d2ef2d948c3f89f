/**
 * A gap describes the records that salvage could not read from a corrupt store. Outside its gaps, a
 * salvaged store has exactly what it had before. Gaps are stored in the metadata table of their
 * partition, so they appear atomically with the salvaged records.
 *
 * Invariant: a gap that is itself corrupt covers its entire partition.
 */
import type { PartitionId, RecordKey } from '../base/address.ts';
import type { Digest } from './digest.ts';

export interface Gap {
  readonly partition: PartitionId;
  /** The first key that may be missing. The empty key is the start of the partition. */
  readonly from: RecordKey;
  /** The first key beyond the gap, or `null` for the end of the partition. */
  readonly to: RecordKey | null;
  /**
   * The manifest's fingerprints of the missing keys, one character each. Other keys of the interval
   * are not affected. If this is `null`, any key of the interval may be missing or outdated.
   */
  readonly fingerprints: string | null;
  /** The version of the record if the gap is a single key that has lost only its value. */
  readonly version: { readonly digest: Digest; readonly outline: Uint8Array } | null;
}
