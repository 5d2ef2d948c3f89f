/**
 * Generates the keys and values of a YCSB workload's records.
 *
 * All fields of a record are encoded as one value, with length-prefixed names and contents. Values
 * come from a pool that is created in advance, so that no measured operation has to generate random
 * bytes. Many operations share each value, so values must not be modified.
 */

import { ByteWriter } from '../../core/base/bytes.ts';
import type { Prng } from '../../core/base/prng.ts';
import { fnv64, fnvDecimal } from './fnv-hash.ts';
import { type NumberGenerator, uniform, ZipfianGenerator } from './generators.ts';
import type { WorkloadSettings } from './settings.ts';

/**
 * The memory limit of the value pool. For large values, the pool has fewer than
 * {@link POOL_COUNT_MAX} entries.
 */
const POOL_BYTES_MAX = 4 * 1024 * 1024;
const POOL_COUNT_MAX = 256;

/**
 * Returns the key of a record, which is `user` followed by the record's index or by a hash of it.
 */
export function recordName(settings: WorkloadSettings, index: number): string {
  const digits = settings.isKeyHashed ? fnvDecimal(fnv64(index)) : String(index);
  return `user${digits.padStart(settings.keyDigitsMin, '0')}`;
}

/** Creates the pool of values from which operations choose at random. It has at least one value. */
export function createValuePool(settings: WorkloadSettings, random: Prng): Uint8Array[] {
  const lengths = createLengthGenerator(settings, random);
  const sizeMax = settings.fieldCount * settings.fieldLengthMax;
  const count = Math.max(1, Math.min(POOL_COUNT_MAX, Math.floor(POOL_BYTES_MAX / sizeMax)));
  return Array.from({ length: count }, () => createValue(settings, lengths, random));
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

function createValue(
  settings: WorkloadSettings,
  lengths: NumberGenerator,
  random: Prng,
): Uint8Array {
  const writer = new ByteWriter();
  for (let field = 0; field < settings.fieldCount; field++) {
    writer.binaryString(settings.fieldNamePrefix + field);
    writer.blob(printableBytes(lengths.next(), random));
  }
  return writer.take();
}

function printableBytes(length: number, random: Prng): Uint8Array {
  const bytes = new Uint8Array(length);
  for (let index = 0; index < length; index++) bytes[index] = 0x20 + random.int(0x5f);
  return bytes;
}
