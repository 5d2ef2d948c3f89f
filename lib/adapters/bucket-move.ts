/**
 * Moves an adapter's values from the bucket in which releases up to 0.11.0 stored them to its map, with
 * their expiry times. Each step copies some keys and advances the adapter's record in one transaction.
 *
 * Invariants:
 * 1. A step commits only if the record is still the one that it started from. A process that is slow, or
 *    that resumes after a crash, therefore cannot restore a value that has since been replaced or deleted.
 * 2. A value leaves the bucket only after its step has committed, and only if its form proves that the
 *    adapter wrote it. The application may have its own values in a bucket of the same name.
 */
import { bytes } from '../core/base/codecs.ts';
import type { Key } from '../core/base/key.ts';
import { RingletError } from '../core/errors.ts';
import type { BucketSource, ClusterMap, ListedKey, MapKey, MapStore } from '../index.ts';
import { withExpiry } from '../maps/api/internal.ts';
import type { AdapterRecord, AdapterState, MovedItem } from './adapter-record.ts';
import { BucketReader, type ReplicaSource } from './bucket-reader.ts';
import { lastValues, writeAll } from './last-values.ts';

/** A cluster or a client, or a table, which has no buckets. */
export type MoveSource = Pick<MapStore, 'map' | 'transaction'> &
  Partial<BucketSource> &
  ReplicaSource;

/** @throws {RingletError} RINGLET_OPTION_INVALID if `source` has buckets, but lacks a method that the move needs */
export function checkMoveSource(source: Partial<MoveSource>): void {
  if (source?.bucket === undefined) return;
  if (typeof source.map === 'function' && typeof source.transaction === 'function') return;
  const problem = 'The adapter needs an object with the methods map() and transaction()';
  const advice = 'Pass the cluster itself, or pass `inMap: false` to use a bucket.';
  throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}

type Listed = ListedKey<Uint8Array>;

/** Describes the values that an adapter has stored in a bucket. */
export interface BucketValues {
  /** Returns false if the adapter cannot have written a value. */
  readonly mayBeOwn: (listed: Listed) => boolean;
  /** Returns true if the form of a value shows that only the adapter can have written it. */
  readonly isRecognized: (listed: Listed) => boolean;
}

interface Move {
  readonly source: MoveSource;
  /** The name of the bucket. */
  readonly name: string;
  readonly target: ClusterMap<Uint8Array, MapKey>;
  readonly record: AdapterRecord;
  readonly values: BucketValues;
}

/**
 * Resolves when the record is complete.
 *
 * @param start The record as the caller has read it.
 */
export async function moveBucket(move: Move, start: AdapterState | undefined): Promise<void> {
  const { source, name, target, record, values } = move;
  if (source.bucket === undefined) throw unfinishedError(name);
  const bucket = lastValues(source as BucketSource, name, bytes);
  const reader = await BucketReader.open(source, bucket, target);
  for (let state = start; state?.isComplete !== true; state = await record.read()) {
    const after = state?.after === undefined ? undefined : Buffer.from(state.after, 'base64');
    const { found, isLast } = await reader.read(after);
    const next = isLast
      ? { map: target.name, isComplete: true }
      : { map: target.name, isComplete: false, after: base64Of(found.at(-1)!.key) };
    const own = found.filter(values.mayBeOwn);
    const moved = own.map((listed): MovedItem => {
      const { value, expiresMs } = listed.siblings[0]!;
      return [[target, listed.key], withExpiry(value, { expiresMs })];
    });
    if (!(await record.advance(state, next, moved))) continue;
    const recognized = own.filter(values.isRecognized);
    await writeAll(
      bucket,
      recognized.map(({ key, context }) => ({ type: 'delete', key, context })),
    );
  }
}

function base64Of(key: Key): string {
  return Buffer.from(key).toString('base64');
}

function unfinishedError(name: string): RingletError {
  const problem = `The adapter "${name}" was migrated to this table while some of its values were still in a bucket`;
  const advice =
    'Use the adapter once with the original data directory, and then migrate the maps again.';
  return new RingletError('RINGLET_TABLE', problem, { advice });
}
