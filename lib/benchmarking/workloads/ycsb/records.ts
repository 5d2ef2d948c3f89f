/**
 * Generates the keys and values of a YCSB workload's records.
 *
 * All fields of a record are encoded as one value, with length-prefixed names and contents. The
 * contents are slices of a text that is created in advance, so that no measured operation has to
 * generate random bytes. Operations can share a value, so values must not be modified.
 */

import {
  ByteReader,
  ByteWriter,
  binaryStringOf,
  bytesOfText,
  MalformedError,
} from '../../../core/base/bytes.ts';
import type { Prng } from '../../../core/base/prng.ts';
import type { WorkloadSettings } from '../../plan/ycsb/settings.ts';
import { fnv64, fnvDecimal } from './fnv-hash.ts';
import { type NumberGenerator, uniform, ZipfianGenerator } from './generators.ts';

/**
 * The memory limit of the value pool. For large values, the pool has fewer than
 * {@link POOL_COUNT_MAX} entries.
 */
const POOL_BYTES_MAX = 4 * 1024 * 1024;
const POOL_COUNT_MAX = 256;

/** The number of offsets at which a field can start in the text. It is prime, so all are used. */
const OFFSET_COUNT = 262_139;

/**
 * Returns the key of a record, which is a prefix followed by the record's index or by a hash of it.
 */
export function recordName(settings: WorkloadSettings, index: number): string {
  const digits = settings.isKeyHashed ? fnvDecimal(fnv64(index)) : String(index);
  return settings.keyPrefix + digits.padStart(settings.keyDigitsMin, '0');
}

/** Generates the values that operations write. */
export class RecordValues {
  private readonly fieldCount: number;
  private readonly namePrefix: string;
  private readonly random: Prng;
  private readonly lengths: NumberGenerator;
  private readonly text: Uint8Array;
  private readonly writer = new ByteWriter();
  /** Values that are encoded in advance. It is empty if each record draws its own field lengths. */
  private readonly pool: Uint8Array[] = [];
  private offset = 0;

  constructor(settings: WorkloadSettings, random: Prng) {
    this.fieldCount = settings.fieldCount;
    this.namePrefix = binaryStringOf(bytesOfText(settings.fieldNamePrefix));
    this.random = random;
    this.lengths = createLengthGenerator(settings, random);
    this.text = printableBytes(OFFSET_COUNT + settings.fieldLengthMax, random);
    if (settings.fieldLengthDistribution !== 'constant') return;
    const size = settings.fieldCount * settings.fieldLengthMax;
    const count = Math.max(1, Math.min(POOL_COUNT_MAX, Math.floor(POOL_BYTES_MAX / size)));
    while (this.pool.length < count) this.pool.push(this.create());
  }

  next(): Uint8Array {
    return this.pool.length > 0 ? this.random.pick(this.pool) : this.create();
  }

  /**
   * Returns a pure function that replaces one randomly chosen field of a record.
   * @param fallback The value that supplies any fields that are missing or cannot be decoded.
   */
  nextChange(fallback: Uint8Array): (current: Uint8Array | undefined) => Uint8Array {
    const index = this.random.int(this.fieldCount);
    const content = this.nextField();
    return (current = fallback) => {
      const fields = this.decode(current);
      if (fields.length < this.fieldCount)
        fields.push(...this.decode(fallback).slice(fields.length));
      return this.encode(fields.with(index, content));
    };
  }

  private create(): Uint8Array {
    return this.encode(Array.from({ length: this.fieldCount }, () => this.nextField()));
  }

  private nextField(): Uint8Array {
    const field = this.text.subarray(this.offset, this.offset + this.lengths.next());
    this.offset = (this.offset + field.length) % OFFSET_COUNT;
    return field;
  }

  private encode(fields: readonly Uint8Array[]): Uint8Array {
    for (const [index, field] of fields.entries()) {
      this.writer.binaryString(this.namePrefix + index);
      this.writer.blob(field);
    }
    return this.writer.take();
  }

  /** Returns the fields before the first damaged one. A write stamp can overwrite short fields. */
  private decode(value: Uint8Array): Uint8Array[] {
    const reader = new ByteReader(value);
    const fields: Uint8Array[] = [];
    try {
      while (!reader.isAtEnd && reader.binaryString() === this.namePrefix + fields.length) {
        fields.push(reader.blob());
      }
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
    }
    return fields;
  }
}

function createLengthGenerator(settings: WorkloadSettings, random: Prng): NumberGenerator {
  const { fieldLengthMin: min, fieldLengthMax: max } = settings;
  switch (settings.fieldLengthDistribution) {
    case 'constant':
      return { next: () => max };
    case 'uniform':
      return uniform(random, min, max - min + 1);
    case 'zipfian': {
      const zipfian = new ZipfianGenerator(random, max - min + 1);
      return { next: () => min + zipfian.next() };
    }
  }
}

export function printableBytes(length: number, random: Prng): Uint8Array {
  const bytes = new Uint8Array(length);
  for (let index = 0; index < length; index++) bytes[index] = 0x20 + random.int(0x5f);
  return bytes;
}
