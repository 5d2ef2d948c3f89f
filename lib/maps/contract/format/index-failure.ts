/**
 * Decides what happens when an index cannot store an item. Clusters and tables share these rules.
 *
 * A complete index rejects such a write. An index that is still being built must not restrict the
 * map, because its definition may be a mistake, so the index fails instead. A unique index is a
 * constraint, and rejects the write from the start.
 *
 * Invariant: the failure is stored before the item is written without its entries.
 */
import { type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import { show } from '../../../core/base/check.ts';
import { publicItemKey } from '../../../core/base/item-key.ts';
import { formatItemKey } from '../../../core/base/json-form.ts';
import { publicKey } from '../../../core/base/key.ts';
import { adviceOf, isRingletError, problemOf, RingletError } from '../../../core/errors.ts';
import { isInternalIndex } from './internal-indexes.ts';
import type { FailedIndex, IndexFailure, MapIndex } from './map-index.ts';

/** Computes the entries of one value in one index, and throws if the index cannot store it. */
export type IndexProbe = (index: MapIndex) => unknown;

/** Limits the stored message, because it can quote an error of the application's codec. */
const PROBLEM_LENGTH_MAX = 1000;

/**
 * True if an indexer's error is caused by the value. The indexer of another process can also fail
 * with a timeout or a lost connection, which says nothing about the item.
 */
export function isValueError(error: unknown): boolean {
  return !isRingletError(error) || /^RINGLET_(?:KEY|VALUE)_/.test(error.code);
}

export function failureOf(item: RecordKey, error: unknown): IndexFailure {
  const code = isRingletError(error) ? error.code : 'RINGLET_VALUE_TYPE';
  const cause = isRingletError(error, 'RINGLET_VALUE_UNREADABLE') ? error.cause : undefined;
  const problem = problemOf(error) + (cause === undefined ? '' : `: ${problemOf(cause)}`);
  return { key: splitRecordKey(item).key, code, problem: problem.slice(0, PROBLEM_LENGTH_MAX) };
}

/** Returns the indexes that cannot store an item, each with its reason. */
export async function findFailures(
  item: RecordKey,
  indexes: readonly MapIndex[],
  probe: IndexProbe,
): Promise<FailedIndex[]> {
  const failed: FailedIndex[] = [];
  for (const index of indexes) {
    try {
      await probe(index);
    } catch (error) {
      if (!isValueError(error)) throw error;
      failed.push({ ...index, failure: failureOf(item, error) });
    }
  }
  return failed;
}

/** A write whose value at least one index cannot store. */
interface UnindexableWrite {
  readonly item: RecordKey;
  readonly indexes: readonly MapIndex[];
  readonly probe: IndexProbe;
  /** Probes the value that the write replaces. It is `null` if the item does not exist. */
  readonly probeOld: IndexProbe | null;
  /** True if the index already covers all items that predate it. */
  readonly isEnforced: (index: MapIndex) => Promise<boolean>;
}

/**
 * Returns the indexes that must fail so that a write can proceed.
 *
 * @throws The indexer's error if an index rejects the write.
 */
export async function failuresOfWrite(write: UnindexableWrite): Promise<FailedIndex[]> {
  const { item, indexes, probe, probeOld, isEnforced } = write;
  const failed: FailedIndex[] = [];
  for (const index of indexes) {
    try {
      await probe(index);
    } catch (error) {
      if (!isValueError(error) || isInternalIndex(index)) throw error;
      const failure = failureOf(item, error);
      // Releases up to 0.5.0 completed a backfill without such items, which must stay writable.
      const [old] = probeOld === null ? [] : await findFailures(item, [index], probeOld);
      if (old?.failure.code !== failure.code && (index.unique || (await isEnforced(index))))
        throw withRemovalAdvice(error, index);
      failed.push({ ...index, failure });
    }
  }
  return failed;
}

/** Returns the error of a write that needs index entries, but whose writer cannot decode the value. */
export function missingCodecError(map: string, { codec }: MapIndex): RingletError {
  const problem = `The value cannot be indexed: the indexes of the map ${show(publicKey(map))} were built with the codec ${show(codec)}`;
  return new RingletError('RINGLET_VALUE_UNREADABLE', problem, {
    advice: 'Open the map with that codec to write to it.',
  });
}

function withRemovalAdvice(error: unknown, { name }: MapIndex): unknown {
  if (!isRingletError(error, 'RINGLET_VALUE_TYPE')) return error;
  const removal = `If the index is a mistake, call removeIndex(${show(name)}).`;
  const advice = `${adviceOf(error) ?? ''} ${removal}`.trimStart();
  return new RingletError(error.code, problemOf(error), { advice, cause: error.cause });
}

/** Returns the error of a query on an index that has failed. */
export function failureError(
  { name, fields }: MapIndex,
  { key, otherKey, code, problem }: IndexFailure,
  cause?: unknown,
): RingletError {
  if (otherKey !== undefined) {
    return new RingletError(code, `Cannot query the unique index ${show(name)}. ${problem}`, {
      advice:
        'Change or delete one of these items and repeat the query, or remove the index with removeIndex().',
      violation: { index: name, conflictingKey: publicItemKey(otherKey) },
    });
  }
  const shown = formatItemKey(publicItemKey(key));
  const index = `the index ${show(name)} on ${fields.map(show).join(', ')}`;
  const advice =
    'Fix or delete that item and repeat the query, or correct the fields of the index, or remove it with removeIndex().';
  const message = `Cannot query ${index}. Item ${shown} cannot be indexed. ${problem}`;
  return new RingletError(code, message, { advice, cause, definite: true });
}
