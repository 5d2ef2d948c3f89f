/**
 * The keys whose reads by one client have failed with RINGLET_RECORD_CORRUPT, and that have not been written since.
 *
 * If the only replica of a key is corrupt, a quorum of the other nodes finds the key missing. A delete must
 * still write a tombstone then, or the reads that reach the corrupt replica would fail forever.
 */

import type { RecordKey } from '../core/base/address.ts';
import { isRingletError, type RingletError } from '../core/errors.ts';

const KEY_COUNT_MAX = 1000;

export class LostKeys {
  private readonly errors = new Map<RecordKey, RingletError>();

  onReadFailed(key: RecordKey, error: unknown): void {
    if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) return;
    const { errors } = this;
    errors.set(key, error);
    if (errors.size > KEY_COUNT_MAX) errors.delete(errors.keys().next().value!);
  }

  onWrite(key: RecordKey): void {
    if (this.errors.size > 0) this.errors.delete(key);
  }

  /** Returns the error of a key's last failed read. */
  errorOf(key: RecordKey): RingletError | undefined {
    return this.errors.get(key);
  }
}
