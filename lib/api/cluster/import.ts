/**
 * `cluster.import`: writes the lines that `cluster.export` produced. Each key is read first, and is
 * replaced unless it already has the same value. An import is therefore idempotent, and can be
 * rerun after an interruption.
 *
 * Invariants:
 * 1. The error that stops an import refers to the first line that was not stored. No further line
 *    is started after an invalid one.
 * 2. Two lines for the same key are never in flight together, because they would become siblings.
 */
import type { RecordKey } from '../../core/base/address.ts';
import { equalBytes, isBytes } from '../../core/base/bytes.ts';
import {
  checkBoolean,
  checkFunction,
  checkSignal,
  invalidOption,
  readOptions,
} from '../../core/base/check.ts';
import { createHashSeed } from '../../core/base/hash.ts';
import type { Key } from '../../core/base/key.ts';
import { MAJORITY } from '../../core/base/quorum-size.ts';
import { Semaphore } from '../../core/base/semaphore.ts';
import { decodeVersionSet, NO_EXPIRY, vectorOf } from '../../core/clock/version-set.ts';
import { EMPTY_VECTOR } from '../../core/clock/version-vector.ts';
import { checkTimeout } from '../../core/config/durations.ts';
import { defaultLimits } from '../../core/config/limits.ts';
import {
  defaultReplication,
  type Replication,
  resolveReplication,
} from '../../core/config/replication.ts';
import {
  adviceOf,
  checkAborted,
  isRingletError,
  problemOf,
  RingletError,
} from '../../core/errors.ts';
import { createMembers, createRing, type Ring } from '../../core/ring/ring.ts';
import type { BucketEnvironment } from '../bucket/bucket.ts';
import { BucketFormat } from '../bucket/format.ts';
import { type IntactReplicas, readIntactReplicas } from '../bucket/intact-replicas.ts';
import type { Client, RequestSettings } from '../client/client.ts';
import { retry } from '../client/retry.ts';
import { hasSameValue, type Item, itemAt } from '../map/item.ts';
import type { ItemAccess } from '../map/item-access.ts';
import type { ItemLocation } from '../map/item-requests.ts';
import { MapFormat } from '../map/map-format.ts';
import { majorityOf } from '../map/quorum.ts';
import {
  type LineRecord,
  type LineValue,
  lineError,
  parseRecord,
  valuesOf,
} from './record-line.ts';

/** Options for `cluster.import`. */
export interface ImportOptions {
  /**
   * Called for each invalid line with its error and its line number, starting at 1. The line is
   * then skipped. If the callback throws, the import fails with that error.
   *
   * @default the import fails at the first invalid line
   */
  readonly onBadLine?: ((error: RingletError, line: number) => void) | undefined;
  /**
   * The timeout for each request, in milliseconds. Transient failures are retried for up to twice
   * this time.
   *
   * @default the cluster's `requestTimeoutMs`
   */
  readonly timeoutMs?: number | undefined;
  /** Aborts the import. Keys that were already written are kept. */
  readonly signal?: AbortSignal | undefined;
}

/** The result of `cluster.import`. Blank lines are not counted. */
export interface ImportResult {
  /** The number of keys that were written. */
  readonly writtenCount: number;
  /** The number of keys that were not written because they already had the same value. */
  readonly unchangedCount: number;
  /** The number of invalid lines that were skipped. */
  readonly badCount: number;
}

const importOptionNames = { onBadLine: true, timeoutMs: true, signal: true } as const;

/** The maximum number of keys that are written concurrently. */
const KEY_COUNT_MAX = 256;

/**
 * A line with more characters or bytes than this is written while no other line is in flight, which
 * bounds memory use.
 */
const SHARED_LENGTH_MAX = 64 * 1024;

/** The maximum number of retries for one key. The deadline usually comes first. */
const RETRY_COUNT = 100;

/**
 * A line may have this multiple of `siblingCountMax` siblings. An exported key can exceed that limit,
 * because each coordinator enforces it only on its own replica.
 */
const SIBLING_FACTOR = 10;

export async function importLines(
  environment: ImportEnvironment,
  lines: AsyncIterable<string | Uint8Array> | Iterable<string | Uint8Array>,
  options: ImportOptions,
): Promise<ImportResult> {
  const importer = new Importer(environment, options);
  if (!isIterable(lines))
    throw invalidOption('lines', lines, 'an array or another iterable of lines');
  try {
    for await (const line of lines) {
      await importer.add(line);
      if (importer.hasFailed) break;
    }
  } finally {
    await importer.end();
  }
  return importer.result();
}

/** The parts of the cluster that an import uses. */
interface ImportEnvironment extends BucketEnvironment {
  readonly client: BucketEnvironment['client'] & Pick<Client, 'put'>;
  readonly items: Pick<ItemAccess, 'change' | 'set'>;
}

/** A validated line that is ready to be written. */
interface ImportedWrite extends Pick<LineRecord, 'kind' | 'lastWriterWins' | 'values'> {
  readonly line: number;
  readonly location: ItemLocation;
  readonly replication: Replication;
}

class Importer {
  private readonly environment: ImportEnvironment;
  private readonly onBadLine: ImportOptions['onBadLine'];
  private readonly timeoutMs: number;
  private readonly signal: AbortSignal | null;
  private readonly slots = new Semaphore(KEY_COUNT_MAX);
  private readonly inFlight = new Set<RecordKey>();
  private readonly counts = { writtenCount: 0, unchangedCount: 0, badCount: 0 };
  private lineCount = 0;
  private failure: { readonly error: unknown; readonly line: number } | null = null;

  constructor(environment: ImportEnvironment, options: ImportOptions) {
    const given = readOptions('import option', options, importOptionNames);
    const { onBadLine, signal, timeoutMs = environment.requestTimeoutMs } = given;
    if (onBadLine !== undefined) checkFunction('onBadLine', onBadLine);
    this.environment = environment;
    this.onBadLine = onBadLine;
    this.timeoutMs = checkTimeout('timeoutMs', timeoutMs);
    this.signal = checkSignal(signal);
  }

  get hasFailed(): boolean {
    return this.failure !== null;
  }

  /**
   * Starts to import a line. Resolves when the concurrency limit allows the next line to be added.
   */
  async add(text: string | Uint8Array): Promise<void> {
    this.lineCount++;
    checkAborted('import()', this.signal);
    if (isBlank(text)) return;
    const write = this.read(text);
    if (write === null) return;
    const { recordKey: key } = write.location;
    const isShared = text.length <= SHARED_LENGTH_MAX && !this.inFlight.has(key);
    if (!isShared) await this.slots.allReleased();
    await this.slots.acquire();
    this.inFlight.add(key);
    const end = this.write(write).finally(() => {
      this.inFlight.delete(key);
      this.slots.release();
    });
    if (!isShared) await end;
  }

  /** Resolves when no write is in flight. */
  end(): Promise<void> {
    return this.slots.allReleased();
  }

  /** Returns the counts, or throws the error of the first line that was not stored. */
  result(): ImportResult {
    if (this.failure !== null) throw this.failure.error;
    return { ...this.counts };
  }

  /** Parses and validates a line. Returns `null` if it is invalid. */
  private read(text: string | Uint8Array): ImportedWrite | null {
    const line = this.lineCount;
    try {
      return { line, ...readWrite(text, this.environment) };
    } catch (error) {
      if (this.onBadLine === undefined) {
        this.fail(line, error);
      } else {
        this.counts.badCount++;
        this.onBadLine(withLine(error as RingletError, line), line);
      }
      return null;
    }
  }

  private async write(write: ImportedWrite): Promise<void> {
    const { timeoutMs, signal } = this;
    const settings = { retries: RETRY_COUNT, idempotent: true, timeoutMs, signal };
    try {
      const isNew = await retry(this.environment, settings, (timeoutMs) =>
        this.replace(write, {
          replication: write.replication,
          timeoutMs,
          signal,
          required: EMPTY_VECTOR,
        }),
      );
      if (isNew) this.counts.writtenCount++;
      else this.counts.unchangedCount++;
    } catch (error) {
      this.fail(write.line, error);
    }
  }

  /** Replaces a key's values. Returns `false` if the key already has the same ones. */
  private async replace(
    { kind, location, lastWriterWins, values }: ImportedWrite,
    settings: RequestSettings,
  ): Promise<boolean> {
    const { client, time } = this.environment;
    if (kind === 'map') return this.replaceItem(location, values[0]!, settings);
    const { partition, recordKey } = location;
    const endMs = time.nowMs + settings.timeoutMs;
    const read: Promise<IntactReplicas> = client.get(partition, recordKey, 'quorum', settings);
    const { record, preferred } = await read.catch((error) =>
      readIntactReplicas(error, this.environment, location, settings, endMs),
    );
    const found = record === null ? [] : valuesOf(decodeVersionSet(record));
    if (areSame(found, values)) return false;
    // All siblings are written with the context of the same read, so none replaces another.
    const context = vectorOf(record);
    for (const { bytes: value, expiresMs } of values) {
      const write = { value, expiresMs, context, preferred, lastWriterWins, isImport: true };
      await client.put(partition, recordKey, write, settings);
    }
    return true;
  }

  private async replaceItem(
    location: ItemLocation,
    { bytes: value, expiresMs }: LineValue,
    settings: RequestSettings,
  ): Promise<boolean> {
    const { items, time } = this.environment;
    const wanted = { value, ttlMs: NO_EXPIRY, expiresMs };
    let isNew = true;
    const decide = ([item]: readonly Item[]) => {
      isNew = !hasSameValue(item!, itemAt({ value, expiresMs, sequenceNumber: 0 }, time.wallMs));
      return [isNew ? wanted : null];
    };
    try {
      await items.change('import', [location], decide, settings);
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
      // The item is corrupt and cannot be read, so it is overwritten unconditionally.
      await items.set('import', location, wanted, settings);
    }
    return isNew;
  }

  private fail(line: number, error: unknown): void {
    if (this.failure !== null && this.failure.line < line) return;
    this.failure = { line, error: isRingletError(error) ? withLine(error, line) : error };
  }
}

/** The cluster settings against which a line is validated. */
type LineLimits = Pick<BucketEnvironment, 'limits' | 'replication' | 'ring'>;

/**
 * Parses a line, and checks before anything is written that the cluster would accept it.
 *
 * @throws {RingletError} RINGLET_LINE_INVALID
 */
function readWrite(text: string | Uint8Array, taker: LineLimits): Omit<ImportedWrite, 'line'> {
  try {
    return checkRecord(parseRecord(text, taker.limits.valueBytesMax), taker);
  } catch (cause) {
    throw isRingletError(cause, 'RINGLET_LINE_INVALID') ? cause : lineError(cause);
  }
}

function checkRecord(record: LineRecord, taker: LineLimits): Omit<ImportedWrite, 'line'> {
  const { kind, n, lastWriterWins, values } = record;
  const { limits, replication } = taker;
  const location = locationOf(record, taker);
  checkBoolean('lastWriterWins', lastWriterWins);
  const countMax = lastWriterWins ? 1 : SIBLING_FACTOR * limits.siblingCountMax;
  if (values.length > countMax) {
    throw new Error(`The key has ${values.length} siblings, but the limit is ${countMax}`);
  }
  for (const { bytes } of values) {
    if (bytes.length <= limits.valueBytesMax) continue;
    throw new Error(
      `The value is ${bytes.length} bytes, but the limit (valueBytesMax) is ${limits.valueBytesMax}`,
    );
  }
  const written = { kind, location, lastWriterWins, values };
  if (kind === 'map' && n !== null) {
    throw new Error(
      "A map item cannot have `n`, because maps use the cluster's replication factor",
    );
  }
  if (kind === 'map') return { ...written, replication: majorityOf(replication) };
  if (n === null) return { ...written, replication };
  const own = resolveReplication({ n, r: n, w: n, local: false }, replication);
  return { ...written, replication: { ...own, r: MAJORITY, w: MAJORITY } };
}

function locationOf({ kind, name, key }: LineRecord, taker: LineLimits): ItemLocation {
  if (kind === 'map') return new MapFormat(name, taker).locate(key);
  return new BucketFormat(name, taker).locate(key as Key);
}

/**
 * Validates a line without a cluster, against the default limits.
 *
 * @param line The line number, starting at 1.
 * @returns the error, or `null` if the line is valid
 */
export function problemOfLine(text: string | Uint8Array, line: number): RingletError | null {
  const replication = defaultReplication(1);
  try {
    readWrite(text, { limits: defaultLimits, replication, ring: singleRing() });
    return null;
  } catch (error) {
    return withLine(error as RingletError, line);
  }
}

/** Returns a minimal ring, which is enough to locate any key during validation. */
function singleRing(): Ring {
  const members = createMembers([{ id: 'a', weight: 1, rack: null }]);
  return createRing({
    partitionCount: 2,
    replicationFactor: 1,
    hashSeed: createHashSeed(0),
    members,
  });
}

function withLine(error: RingletError, line: number): RingletError {
  const { code, definite, cause } = error;
  const problem = `Line ${line}: ${problemOf(error)}`;
  return new RingletError(code, problem, { definite, cause, advice: adviceOf(error) });
}

/** Returns true if two lists contain the same siblings, in any order. */
function areSame(found: readonly LineValue[], wanted: readonly LineValue[]): boolean {
  const left = [...found];
  for (const { bytes, expiresMs } of wanted) {
    const index = left.findIndex(
      (other) => other.expiresMs === expiresMs && equalBytes(other.bytes, bytes),
    );
    if (index < 0) return false;
    left.splice(index, 1);
  }
  return left.length === 0;
}

/** Returns true for a line with only whitespace, which an import skips. */
export function isBlank(line: string | Uint8Array): boolean {
  if (typeof line === 'string') return !/\S/.test(line);
  if (!isBytes(line)) return false;
  // A file's first line may contain nothing but a byte order mark.
  const start = BYTE_ORDER_MARK.every((byte, index) => line[index] === byte) ? 3 : 0;
  return line.subarray(start).every((byte) => byte <= 0x20);
}

const BYTE_ORDER_MARK = [0xef, 0xbb, 0xbf];

/** Returns true for an iterable of lines. A single string or byte array does not qualify. */
function isIterable(lines: unknown): boolean {
  if (typeof lines !== 'object' || lines === null || ArrayBuffer.isView(lines)) return false;
  return Symbol.asyncIterator in lines || Symbol.iterator in lines;
}
