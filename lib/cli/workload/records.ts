/**
 * The keys and values of a workload's records.
 *
 * All fields of a record form one value, each with the lengths of its name and contents. Values come from a pool that is
 * created beforehand, so that no measured operation has to draw random bytes. Do not change a value: many operations
 * share it.
 */

import { ByteWriter } from '../../core/base/bytes.ts';
import type { Prng } from '../../core/base/prng.ts';
import {
  fnv64,
  fnvDecimal,
  type NumberGenerator,
  uniform,
  ZipfianGenerator,
} from './generators.ts';
import type { WorkloadSettings } from './settings.ts';

/** A pool has fewer than {@link POOL_COUNT_MAX} values if they would take more memory than this. */
const POOL_BYTES_MAX = 4 * 1024 * 1024;
const POOL_COUNT_MAX = 256;

/** The key of a record: `user` and its number, or a hash of the number. */
export function recordName(settings: WorkloadSettings, index: number): string {
  const digits = settings.isKeyHashed ? fnvDecimal(fnv64(index)) : String(index);
  return `user${digits.padStart(settings.keyDigitsMin, '0')}`;
}

/** Creates the values from which operations choose at random. There is at least one. */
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
