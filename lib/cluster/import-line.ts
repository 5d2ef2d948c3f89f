/** Validates the lines of an import against the limits of a cluster, before anything is written. */

import type { BucketEnvironment } from '../buckets/bucket.ts';
import { BucketFormat } from '../buckets/format.ts';
import { mapKeyPrefix } from '../client/key-prefixes.ts';
import { isBytes } from '../core/base/bytes.ts';
import { checkBoolean } from '../core/base/check.ts';
import { createHashSeed } from '../core/base/hash.ts';
import type { Key } from '../core/base/key.ts';
import { MAJORITY } from '../core/base/quorum-size.ts';
import { defaultLimits, type Limits } from '../core/config/limits.ts';
import {
  defaultReplication,
  type Replication,
  resolveReplication,
} from '../core/config/replication.ts';
import { isRingletError, problemOf, type RingletError, reworded } from '../core/errors.ts';
import { createMembers, createRing, type Ring } from '../core/ring/ring.ts';
import { MapFormat } from '../maps/api/format/map-format.ts';
import type { ItemLocation } from '../maps/contract/format/item.ts';
import { majorityOf } from '../maps/contract/format/quorum.ts';
import type { BoundaryLine, DefinitionsLine } from './metadata-line.ts';
import { type LineRecord, lineError, oversizedValue, parseRecord } from './record-line.ts';

/**
 * A line may have this multiple of `siblingCountMax` siblings. An exported key can exceed that limit,
 * because each coordinator enforces it only on its own replica.
 */
const SIBLING_FACTOR = 10;

/** A validated line that is ready to be written. */
export interface ImportedWrite extends LineRecord {
  readonly location: ItemLocation;
  readonly replication: Replication;
}

/** The cluster settings against which a line is validated. */
type LineLimits = Pick<BucketEnvironment, 'limits' | 'replication' | 'ring'>;

export class LineReader {
  private readonly taker: LineLimits;
  /** The format of the previous line, which normally belongs to the same map or bucket as the next one. */
  private last:
    | (Pick<LineRecord, 'kind' | 'name'> & { readonly format: MapFormat | BucketFormat })
    | null = null;

  constructor(taker: LineLimits) {
    this.taker = taker;
  }

  /**
   * Parses a line, and checks before anything is written that the cluster would accept it.
   *
   * @throws {RingletError} RINGLET_LINE_INVALID
   */
  read(text: string | Uint8Array): ImportedWrite | DefinitionsLine | BoundaryLine {
    try {
      const parsed = parseRecord(text, this.taker.limits.valueBytesMax);
      if (parsed.kind === 'definitions') mapKeyPrefix(parsed.name);
      return 'key' in parsed ? checkRecord(parsed, this.locate(parsed), this.taker) : parsed;
    } catch (cause) {
      throw isRingletError(cause, 'RINGLET_LINE_INVALID') ? cause : lineError(cause);
    }
  }

  private locate({ kind, name, key }: LineRecord): ItemLocation {
    const { taker } = this;
    if (this.last?.kind !== kind || this.last.name !== name) {
      const format =
        kind === 'map' ? new MapFormat(name, taker, 'any') : new BucketFormat(name, taker);
      this.last = { kind, name, format };
    }
    return this.last.format.locate(key as Key);
  }
}

function checkRecord(record: LineRecord, location: ItemLocation, taker: LineLimits): ImportedWrite {
  const { kind, n, lastWriterWins, values } = record;
  const { limits, replication } = taker;
  checkBoolean('lastWriterWins', lastWriterWins);
  const countMax = lastWriterWins ? 1 : SIBLING_FACTOR * limits.siblingCountMax;
  if (values.length > countMax) {
    throw new Error(`The key has ${values.length} siblings, but the limit is ${countMax}`);
  }
  for (const { bytes } of values) {
    if (bytes.length <= limits.valueBytesMax) continue;
    throw oversizedValue(`The value is ${bytes.length} bytes`, limits.valueBytesMax);
  }
  if (kind === 'map' && n !== null) {
    throw new Error(
      "A map item cannot have `n`, because maps use the cluster's replication factor",
    );
  }
  return { ...record, location, replication: replicationOf(record, replication) };
}

function replicationOf({ kind, n }: LineRecord, replication: Replication): Replication {
  if (kind === 'map') return majorityOf(replication);
  if (n === null) return replication;
  const own = resolveReplication({ n, r: n, w: n, local: false }, replication);
  return { ...own, r: MAJORITY, w: MAJORITY };
}

/**
 * Validates a line without a cluster, against the default limits and those that are given.
 *
 * @param line The line number, starting at 1.
 * @returns the error, or `null` if the line is valid
 */
export function problemOfLine(
  text: string | Uint8Array,
  line: number,
  limits: Partial<Limits> = {},
): RingletError | null {
  const replication = defaultReplication(1);
  try {
    const taker = { limits: { ...defaultLimits, ...limits }, replication, ring: singleRing() };
    new LineReader(taker).read(text);
    return null;
  } catch (error) {
    return withLine(error as RingletError, line);
  }
}

/** Returns true for the first line of a full export. */
export function beginsFullExport(text: string | Uint8Array): boolean {
  try {
    return parseRecord(text, 0).kind === 'begin';
  } catch {
    return false;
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

export function withLine(error: RingletError, line: number): RingletError {
  return reworded(error, `Line ${line}: ${problemOf(error)}`);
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
