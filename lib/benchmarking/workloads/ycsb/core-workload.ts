/**
 * Generates the operations of a YCSB core workload, each with its type, record and value.
 *
 * Invariants:
 * 1. The load phase has exactly `insertCount` inserts.
 * 2. No operation uses a record before its insert has been reported as finished.
 * 3. The operations depend only on the settings, the seed and the order of calls.
 */
import { assert } from '../../../core/base/assert.ts';
import { NO_BYTES } from '../../../core/base/bytes.ts';
import { Prng } from '../../../core/base/prng.ts';
import {
  type OperationKind,
  operationKinds,
  type WorkloadSettings,
} from '../../plan/ycsb/settings.ts';
import {
  exponential,
  growingZipfian,
  hotspot,
  latest,
  type NumberGenerator,
  scrambledZipfian,
  sequential,
  uniform,
  usableExponentOf,
  ZipfianGenerator,
} from './generators.ts';
import { RecordValues, recordName } from './records.ts';

/**
 * If this many random draws all give records that do not exist yet, the newest record is used
 * instead.
 */
const DRAW_COUNT_MAX = 10_000;

export interface Operation {
  readonly kind: OperationKind;
  /** The index of the record, from which its key is derived. */
  readonly record: number;
  readonly key: string;
  /** The value to write. It is empty for reads, scans and deletes. */
  readonly value: Uint8Array;
  /**
   * If present, the operation reads the record and writes the result of this function instead of
   * `value`. The function is pure, so a retry may call it again.
   */
  readonly change?: (current: Uint8Array | undefined) => Uint8Array;
  /**
   * The maximum number of records that a scan reads, starting at `key`. It is 0 for other
   * operations.
   */
  readonly scanLength: number;
}

/** Tracks which records exist, given that concurrent inserts can finish in any order. */
class InsertedRecords {
  /** The high-water mark: the highest record index up to which all records exist. */
  newest: number;
  private next: number;
  private readonly inFlight = new Set<number>();

  constructor(newest: number) {
    this.newest = newest;
    this.next = newest + 1;
  }

  /** Returns the index of the next record to insert. */
  start(): number {
    this.inFlight.add(this.next);
    return this.next++;
  }

  finish(record: number): void {
    assert(record < this.next, 'the insert has started');
    this.inFlight.delete(record);
    while (this.newest + 1 < this.next && !this.inFlight.has(this.newest + 1)) this.newest += 1;
  }
}

/** The generator of the operations for one load phase and one run phase. */
export class CoreWorkload {
  readonly settings: WorkloadSettings;
  private readonly kindRandom: Prng;
  private readonly values: RecordValues;
  private readonly chooser: NumberGenerator;
  private readonly scanLengths: NumberGenerator;
  private readonly inserted: InsertedRecords;
  private loadedCount = 0;

  /** @param seed Any finite number. The same seed gives the same operations. */
  constructor(settings: WorkloadSettings, seed: number) {
    const random = new Prng(seed);
    this.settings = settings;
    this.kindRandom = random.split('kind');
    this.values = new RecordValues(settings, random.split('value'));
    this.inserted = new InsertedRecords(settings.recordCount - 1);
    this.chooser = createChooser(settings, random.split('record'), () => this.inserted.newest);
    this.scanLengths = createScanLengths(settings, random.split('scan'));
  }

  /** Returns the next insert of the load phase, or `null` when the phase is complete. */
  nextLoad(): Operation | null {
    if (this.loadedCount === this.settings.insertCount) return null;
    const record = this.settings.insertStart + this.loadedCount;
    this.loadedCount += 1;
    return this.operation('INSERT', record);
  }

  /** Returns the next operation of the run phase. The caller decides when that phase ends. */
  drawOperation(): Operation {
    const kind = this.chooseKind();
    return this.operation(kind, kind === 'INSERT' ? this.inserted.start() : this.chooseRecord());
  }

  /**
   * Reports that an insert of the run phase has finished, so that other operations may use its
   * record. As in YCSB, a failed insert must be reported too.
   */
  finishInsert(operation: Operation): void {
    assert(operation.kind === 'INSERT', 'the operation is an insert');
    this.inserted.finish(operation.record);
  }

  private operation(kind: OperationKind, record: number): Operation {
    const isUpdate = kind === 'UPDATE' || kind === 'READ-MODIFY-WRITE';
    const value = isUpdate || kind === 'INSERT' ? this.values.next() : NO_BYTES;
    const scanLength = kind === 'SCAN' ? this.settings.scanLengthMin + this.scanLengths.next() : 0;
    const operation = { kind, record, key: recordName(this.settings, record), value, scanLength };
    if (!isUpdate || !this.settings.writesOneField) return operation;
    return { ...operation, change: this.values.nextChange(value) };
  }

  private chooseKind(): OperationKind {
    let draw = this.kindRandom.float();
    for (const kind of operationKinds) {
      draw -= this.settings.proportions[kind];
      if (draw < 0) return kind;
    }
    // The proportions add up to 1, so only rounding errors reach this line.
    return operationKinds.findLast((kind) => this.settings.proportions[kind] > 0)!;
  }

  /**
   * Picks an existing record. Some distributions also yield records that are not inserted yet, in
   * which case it draws again, as YCSB does.
   */
  private chooseRecord(): number {
    const { newest } = this.inserted;
    for (let draw = 0; draw < DRAW_COUNT_MAX; draw++) {
      const record = this.chooser.next();
      if (record >= 0 && record <= newest) return record;
    }
    return newest;
  }
}

/**
 * Creates the generator of scan lengths, which yields the number of records above the minimum
 * length.
 */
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
  const theta = usableExponentOf(settings.zipfianConstant);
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
      return latest(random, newest, theta);
    case 'zipfian': {
      if (settings.proportions.INSERT === 0)
        return scrambledZipfian(random, start, count + 1, theta);
      if (!Number.isFinite(settings.operationCount))
        return growingZipfian(random, start, newest, theta);
      // As in YCSB, the range of record indexes is extended by twice the expected number of
      // inserts. One more is added because YCSB's range includes its upper bound.
      const added = Math.floor(settings.operationCount * settings.proportions.INSERT * 2);
      return scrambledZipfian(random, start, count + added + 1, theta);
    }
    case 'exponential': {
      const range = settings.recordCount * settings.exponentialFraction;
      const distance = exponential(random, settings.exponentialPercentile, range);
      return { next: () => newest() - distance.next() };
    }
  }
}
