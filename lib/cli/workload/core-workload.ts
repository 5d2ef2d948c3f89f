/**
 * The operations of a YCSB core workload: for each, its kind, its record and its value.
 *
 * Invariants:
 * 1. The load phase has exactly `insertCount` inserts, the run phase exactly `operationCount` operations.
 * 2. No operation uses a record before its insert is reported as finished.
 * 3. The operations depend only on the settings, the seed and the order of calls.
 */
import { assert } from '../../core/base/assert.ts';
import { ByteWriter } from '../../core/base/bytes.ts';
import { Prng } from '../../core/base/prng.ts';
import {
  exponential,
  fnv64,
  fnvDecimal,
  hotspot,
  latest,
  type NumberGenerator,
  scrambledZipfian,
  sequential,
  uniform,
  ZipfianGenerator,
} from './generators.ts';
import { type OperationKind, operationKinds, type WorkloadSettings } from './settings.ts';

/** After this many draws of records that do not exist yet, the newest record is taken. */
const DRAW_COUNT_MAX = 10_000;

export interface Operation {
  readonly kind: OperationKind;
  /** The number of the record. */
  readonly record: number;
  readonly key: string;
  /** The value to write. Reads ignore it. */
  readonly value: Uint8Array;
  /** The greatest number of records that a scan reads, from `key` on. 0 for other operations. */
  readonly scanLength: number;
}

/** Keeps track of the records that exist while inserts may finish in any order. */
class InsertedRecords {
  /** The newest record of which all earlier ones exist too. */
  newest: number;
  private readonly finished = new Set<number>();

  constructor(newest: number) {
    this.newest = newest;
  }

  finish(record: number): void {
    this.finished.add(record);
    while (this.finished.delete(this.newest + 1)) this.newest += 1;
  }
}

/** The operations of one load phase and one run phase. */
export class CoreWorkload {
  readonly settings: WorkloadSettings;
  private readonly kindRandom: Prng;
  private readonly valueRandom: Prng;
  private readonly values: readonly Uint8Array[];
  private readonly chooser: NumberGenerator;
  private readonly scanLengths: NumberGenerator;
  private readonly inserted: InsertedRecords;
  private loadedCount = 0;
  private operationCount = 0;
  private nextInsert: number;

  /** @param seed Any finite number. The same seed gives the same operations. */
  constructor(settings: WorkloadSettings, seed: number) {
    const random = new Prng(seed);
    this.settings = settings;
    this.kindRandom = random.split('kind');
    this.valueRandom = random.split('value');
    this.values = createValuePool(settings, random.split('pool'));
    this.nextInsert = settings.recordCount;
    this.inserted = new InsertedRecords(settings.recordCount - 1);
    this.chooser = createChooser(settings, random.split('record'), () => this.inserted.newest);
    this.scanLengths = createScanLengths(settings, random.split('scan'));
  }

  /** The next insert of the load phase, or `null` at its end. */
  nextLoad(): Operation | null {
    if (this.loadedCount === this.settings.insertCount) return null;
    const record = this.settings.insertStart + this.loadedCount;
    this.loadedCount += 1;
    return this.operation('INSERT', record);
  }

  /** The next operation of the run phase, or `null` at its end. */
  nextOperation(): Operation | null {
    if (this.operationCount === this.settings.operationCount) return null;
    this.operationCount += 1;
    const kind = this.chooseKind();
    return this.operation(kind, kind === 'INSERT' ? this.nextInsert++ : this.chooseRecord());
  }

  /** Reports that an insert of the run phase has ended. From now on other operations may use its record. */
  finishInsert(operation: Operation): void {
    assert(operation.kind === 'INSERT' && operation.record < this.nextInsert, 'a record inserted');
    this.inserted.finish(operation.record);
  }

  private operation(kind: OperationKind, record: number): Operation {
    const value = this.values[this.valueRandom.int(this.values.length)]!;
    const scanLength = kind === 'SCAN' ? this.settings.scanLengthMin + this.scanLengths.next() : 0;
    return { kind, record, key: recordName(this.settings, record), value, scanLength };
  }

  private chooseKind(): OperationKind {
    let draw = this.kindRandom.float();
    for (const kind of operationKinds) {
      draw -= this.settings.proportions[kind];
      if (draw < 0) return kind;
    }
    // Only rounding errors lead here: the proportions add up to 1.
    return operationKinds.findLast((kind) => this.settings.proportions[kind] > 0)!;
  }

  /** Draws a record that exists. Some generators also draw records that are not inserted yet: then draw again, as YCSB does. */
  private chooseRecord(): number {
    const { newest } = this.inserted;
    for (let draw = 0; draw < DRAW_COUNT_MAX; draw++) {
      const record = this.chooser.next();
      if (record >= 0 && record <= newest) return record;
    }
    return newest;
  }
}

/** Draws the number of records that a scan reads beyond the least number. */
function createScanLengths(settings: WorkloadSettings, random: Prng): NumberGenerator {
  const count = settings.scanLengthMax - settings.scanLengthMin + 1;
  return settings.scanLengthDistribution === 'zipfian'
    ? new ZipfianGenerator(random, count)
    : uniform(random, 0, count);
}

function createChooser(
  settings: WorkloadSettings,
  random: Prng,
  newest: () => number,
): NumberGenerator {
  const { insertStart: start, insertCount: count } = settings;
  switch (settings.requestDistribution) {
    case 'uniform':
      return uniform(random, start, count);
    case 'sequential':
      return sequential(start, count);
    case 'hotspot':
      return hotspot(
        random,
        start,
        count,
        settings.hotspotDataFraction,
        settings.hotspotOperationFraction,
      );
    case 'latest':
      return latest(random, newest);
    case 'zipfian': {
      // Includes the records that the run will add, and one more, because YCSB counts both ends of the range.
      const added = Math.floor(settings.operationCount * settings.proportions.INSERT * 2);
      return scrambledZipfian(random, start, count + added + 1);
    }
    case 'exponential': {
      const range = settings.recordCount * settings.exponentialFraction;
      const distance = exponential(random, settings.exponentialPercentile, range);
      return { next: () => newest() - distance.next() };
    }
  }
}

// The keys and values of a workload's records.
//
// All fields of a record form one value, each with the lengths of its name and contents. Values come from a pool that is
// created beforehand, so that no measured operation has to draw random bytes. Do not change a value: many operations
// share it.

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
