/**
 * Implements `map.setMany()`. The store consumes a synchronous iterable itself. The entries of a
 * stream are passed to it in batches, each of which holds those that arrived during the one before.
 *
 * Invariant: the batches of a stream are written one at a time, so the last entry of a key wins.
 */

import { bindContext } from '../../../core/base/async-context.ts';
import { checkFunction, invalidOption, readOptions, show } from '../../../core/base/check.ts';
import type { ItemKey } from '../../../core/base/key.ts';
import { withIndex } from '../../../core/base/lists.ts';
import {
  isAsyncSource,
  startInWindow,
  type TaskSource,
} from '../../../core/base/sliding-window.ts';
import { reportSuspicious } from '../../../core/base/suspicious-call.ts';
import { countCall } from '../../../core/base/work-counts.ts';
import { indefinite, isRingletError, typeName } from '../../../core/errors.ts';
import { bulkWindowOf, type PlannedWrite } from '../../../map-contract/store/many-writes.ts';
import type { RequestSettings } from '../../client/client.ts';
import type { MapParts } from '../calls/map-parts.ts';
import type { ExpiryOptions, ValueWithExpiry } from '../options/expiry.ts';
import { type SetManyOptions, setManyOptionNames } from '../options/options.ts';
import { stoppedError, withCompletedCount } from './stopped-error.ts';

type Entry<T> = readonly [ItemKey, T | ValueWithExpiry<T>];

/** Validates and encodes an entry. */
type Planner<T> = (entry: Entry<T>) => PlannedWrite;

/** The estimated memory of a planned write, apart from its value. */
const WRITE_OVERHEAD_BYTES = 256;

interface QueuedWrite extends PlannedWrite {
  readonly onStored: () => void;
  readonly onFailed: (error: unknown) => void;
}

export async function setMany<T>(
  target: MapParts<T>,
  entries: TaskSource<Entry<T>>,
  options: SetManyOptions,
): Promise<void> {
  countCall();
  const given = readOptions('setMany option', options, setManyOptionNames);
  if (given.onProgress !== undefined) checkFunction('onProgress', given.onProgress);
  const settings = target.constrain(target.reads.settingsOf(given));
  const plan = plannerOf(target, given);
  if (isAsyncSource(entries)) return await writeStream(target, entries, plan, given, settings);
  if (!(Symbol.iterator in Object(entries)))
    throw invalidOption('entries', entries, 'an iterable or async iterable of [key, value] pairs');
  const isStrict = target.environment.time.strictMode === true;
  const planned = isStrict ? planAhead(target, entries, plan) : [];
  const declared = target.ensureIndexes(settings);
  if (declared !== null) await declared;
  await writeIterable(target, entries, planned, plan, given, settings);
}

/**
 * Checks all entries of a collection before the first is written, which a lazy source does not allow.
 * Returns the writes of the leading entries. The others are encoded again later, to bound the memory.
 */
function planAhead<T>(
  target: MapParts<T>,
  entries: Iterable<Entry<T>>,
  plan: Planner<T>,
): PlannedWrite[] {
  const planned: PlannedWrite[] = [];
  if (!['Array', 'Map', 'Set'].includes(typeName(entries))) return planned;
  let leftBytes = bulkWindowOf(target.environment).bytesMax;
  let index = 0;
  try {
    for (const entry of entries) {
      const write = plan(entry);
      leftBytes -= write.next.value!.length + WRITE_OVERHEAD_BYTES;
      if (leftBytes >= 0) planned.push(write);
      index++;
    }
  } catch (error) {
    // Any other error recurs when its entry is written, as it does outside strict mode.
    if (isRingletError(error, 'RINGLET_SUSPICIOUS_CALL')) throw withIndex(error, 'entries', index);
  }
  return planned;
}

/** Returns a planner whose writes are indexed in the current async context, wherever it is called. */
function plannerOf<T>(target: MapParts<T>, expiry: ExpiryOptions): Planner<T> {
  const { format, values } = target;
  const indexer = values.boundIndexer();
  return (entry) => {
    // A string can be destructured too: 'ab' would become the key `a` with the value `b`.
    if (!Array.isArray(entry)) throw invalidOption('entry', entry, 'a [key, value] pair');
    reportIfTriple(target, entry);
    return { location: format.locate(entry[0]), next: values.encode(entry[1], expiry, indexer) };
  };
}

function reportIfTriple<T>(target: MapParts<T>, entry: unknown): void {
  if (!Array.isArray(entry) || entry.length <= 2) return;
  reportSuspicious(
    target.environment.time,
    'RINGLET_OPTION_SUSPICIOUS',
    `setMany() ignores the third element of an entry for the map ${show(target.format.publicName)}`,
    'Write a grouped key as [[group, key], value], and use withExpiry() to set the expiry of one entry.',
  );
}

async function writeIterable<T>(
  target: MapParts<T>,
  entries: Iterable<Entry<T>>,
  planned: readonly PlannedWrite[],
  plan: Planner<T>,
  options: SetManyOptions,
  settings: RequestSettings,
): Promise<void> {
  let index = 0;
  let thrown = null as { readonly error: unknown } | null;
  function* plannedWrites(): Generator<PlannedWrite, void, void> {
    /** If this is true in the `catch` block, the store has failed first and is closing the iterable. */
    let isSuspended = false;
    try {
      for (const entry of entries) {
        const write = planned[index] ?? plan(entry);
        isSuspended = true;
        yield write;
        isSuspended = false;
        index++;
      }
    } catch (error) {
      // Earlier entries are already written or in flight, so the error is not definite.
      if (isSuspended || isRingletError(error))
        throw withIndex(index > 0 ? indefinite(error) : error, 'entries', index);
      // The application's error is deferred, so that the store confirms the earlier entries.
      thrown = { error };
    }
  }
  try {
    const { onProgress } = options;
    if (onProgress === undefined) await target.environment.items.setMany(plannedWrites(), settings);
    else await writeInBatches(target, plannedWrites(), onProgress, settings);
  } catch (error) {
    throw thrown === null ? error : withCompletedCount(thrown.error, 0);
  }
  if (thrown !== null) throw withCompletedCount(thrown.error, index);
}

/** Writes one batch at a time, so that each report covers all writes that have started. */
async function writeInBatches<T>(
  { environment }: MapParts<T>,
  writes: Generator<PlannedWrite, void, void>,
  onProgress: NonNullable<SetManyOptions['onProgress']>,
  settings: RequestSettings,
): Promise<void> {
  const { countMax } = bulkWindowOf(environment);
  let count = 0;
  function* batchFrom(first: PlannedWrite): Generator<PlannedWrite, void, void> {
    yield first;
    while (++count % countMax !== 0) {
      const next = writes.next();
      if (next.done === true) return;
      yield next.value;
    }
  }
  for (const first of writes) {
    await environment.items.setMany(batchFrom(first), settings, count).catch((error: unknown) => {
      throw count >= countMax ? indefinite(error) : error;
    });
    try {
      await onProgress({ completedCount: count });
    } catch (error) {
      throw stoppedAfter(count, '`onProgress`', error, false);
    }
  }
}

async function writeStream<T>(
  target: MapParts<T>,
  entries: AsyncIterable<Entry<T>>,
  plan: Planner<T>,
  options: SetManyOptions,
  settings: RequestSettings,
): Promise<void> {
  const { countMax, bytesMax } = bulkWindowOf(target.environment);
  /** The writes that are not stored yet, starting with the batch in flight. */
  const queue: QueuedWrite[] = [];
  let storedCount = 0;
  let plannedCount = 0;
  let isInDoubt = false;
  let reportError: unknown;
  const onProgress = options.onProgress && bindContext(options.onProgress);

  const writeQueued = async (): Promise<void> => {
    try {
      // This waits only after the stream is being read, because `readline` drops earlier lines.
      await target.ensureIndexes(settings);
      while (queue.length > 0) {
        const batch = queue.slice(0, countMax);
        await target.environment.items.setMany(batch, settings, storedCount);
        storedCount += batch.length;
        try {
          if (onProgress !== undefined) await onProgress({ completedCount: storedCount });
        } catch (error) {
          reportError = error;
          throw error;
        }
        for (const { onStored } of queue.splice(0, batch.length)) onStored();
      }
    } catch (error) {
      isInDoubt = !isRingletError(error) || !error.definite;
      for (const { onFailed } of queue.splice(0)) onFailed(error);
    }
  };
  const window = {
    // The next batch fills while one is in flight.
    countMax: 2 * countMax,
    bytesMax,
    bytesOf: () => queue.at(-1)!.next.value!.length,
    abort: { operation: 'setMany()', signal: settings.signal, closed: target.environment.closed },
  };
  try {
    await startInWindow(entries, window, (entry, onStored, onFailed) => {
      try {
        const { location, next } = plan(entry);
        plannedCount++;
        if (queue.push({ location, next, onStored, onFailed }) === 1) void writeQueued();
      } catch (error) {
        onFailed(withIndex(error, 'entries', plannedCount));
      }
    });
  } catch (error) {
    const thrower = error !== undefined && error === reportError ? '`onProgress`' : 'the stream';
    throw stoppedAfter(storedCount, thrower, error, storedCount === 0 && !isInDoubt);
  }
}

function stoppedAfter(
  storedCount: number,
  thrower: string,
  error: unknown,
  definite: boolean,
): unknown {
  const count = storedCount === 1 ? 'entry' : `${storedCount} entries`;
  const stopped = stoppedError(error, {
    thrower: `setMany(): ${thrower}`,
    position: `after writing ${storedCount === 0 ? '' : 'the first '}${count}`,
    definite,
  });
  return withCompletedCount(stopped, storedCount);
}
