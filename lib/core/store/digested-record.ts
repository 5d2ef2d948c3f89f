/** A record whose digest is computed on first use, so that a read hashes its value at most once. */
import type { RecordKey } from '../base/address.ts';
import { type Digest, recordDigest } from './digest.ts';

export class DigestedRecord {
  private readonly key: RecordKey;
  readonly record: Uint8Array;
  private computed: Digest | null = null;

  constructor(key: RecordKey, record: Uint8Array) {
    this.key = key;
    this.record = record;
  }

  get digest(): Digest {
    this.computed ??= recordDigest(this.key, this.record);
    return this.computed;
  }
}
