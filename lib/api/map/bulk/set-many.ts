/**
 * Implements `map.setMany()`. The store consumes a synchronous iterable itself. The entries of a
 * stream are passed to it in batches, each of which holds those that arrived during the one before.
 *
 * Invariant: the batches of a stream are written one at a time, so the last entry of a key wins.
 */
import { invalidOption, readOptions } from '../../../core/base/check.ts';
import type { ItemKey } from '../../../core/base/key.ts';
import { withIndex } from '../../../core/base/lists.ts';
import {
  isAsyncSource,
  startInWindow,
  type TaskSource,
} from '../../../core/base/sliding-window.ts';
import { indefinite, isRingletError } from '../../../core/errors.ts';
import type { RequestSettings } from '../../client/client.ts';
import type { ExpiryOptions, ValueWithExpiry } from '../expiry.ts';
import { bulkWindowOf, type PlannedWrite } from '../many-writes.ts';
import { type ChangeOptions, changeOptionNames } from '../options.ts';
import type { BulkTarget } from './bulk-target.ts';
import { stoppedError, withCompletedCount } from './stopped-error.ts';

type Entry<T> = readonly [ItemKey, T | ValueWithExpiry<T>];

interface QueuedWrite extends PlannedWrite {
  readonly onStored: () => void;
  readonly onFailed: (error: unknown) => void;
}

export async function setMany<T>(
  target: BulkTarget<T>,
  entries: TaskSource<Entry<T>>,
  options: ChangeOptions,
): Promise<void> {
  const given = readOptions('setMany option', options, changeOptionNames);
  const settings = target.reads.settingsOf(given);
  if (isAsyncSource(entries)) return await writeStream(target, entries, given, settings);
  if (!(Symbol.iterator in Object(entries)))
    throw invalidOption('entries', entries, 'an iterable or async iterable of [key, value] pairs');
  const declared = target.ensureIndexes(settings);
  if (declared !== null) await declared;
  await writeIterable(target, entries, given, settings);
}

function planWrite<T>(target: BulkTarget<T>, entry: Entry<T>, expiry: ExpiryOptions): PlannedWrite {
  // A string can be destructured too: 'ab' would become the key `a` with the value `b`.
  if (!Array.isArray(entry)) throw invalidOption('entry', entry, 'a [key, value] pair');
  if (entry.length > 2) {
    target.environment.time.warn?.(
      'RINGLET_OPTION_SUSPICIOUS',
      'setMany() ignores the third element of an entry. Write a grouped key as [[group, key], value], and use withExpiry() to set the expiry of one entry.',
    );
  }
  return { location: target.format.locate(entry[0]), next: target.encode(entry[1], expiry) };
}

async function writeIterable<T>(
  target: BulkTarget<T>,
  entries: Iterable<Entry<T>>,
  expiry: ExpiryOptions,
  settings: RequestSettings,
): Promise<void> {
  let index = 0;
  let thrown = null as { readonly error: unknown } | null;
  function* plannedWrites(): Generator<PlannedWrite, void, void> {
    /** If this is true in the `catch` block, the store has failed first and is closing the iterable. */
    let isSuspended = false;
    try {
      for (const entry of entries) {
        const write = planWrite(target, entry, expiry);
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
    await target.environment.items.setMany(plannedWrites(), settings);
  } catch (error) {
    throw thrown === null ? error : withCompletedCount(thrown.error, 0);
  }
  if (thrown !== null) throw withCompletedCount(thrown.error, index);
}

async function writeStream<T>(
  target: BulkTarget<T>,
  entries: AsyncIterable<Entry<T>>,
  expiry: ExpiryOptions,
  settings: RequestSettings,
): Promise<void> {
  const { countMax, bytesMax } = bulkWindowOf(target.environment);
  /** The writes that are not stored yet, starting with the batch in flight. */
  const queue: QueuedWrite[] = [];
  let storedCount = 0;
  let isInDoubt = false;

  const writeQueued = async (): Promise<void> => {
    try {
      // This waits only after the stream is being read, because `readline` drops earlier lines.
      await target.ensureIndexes(settings);
      while (queue.length > 0) {
        const batch = queue.slice(0, countMax);
        await target.environment.items.setMany(batch, settings, storedCount);
        storedCount += batch.length;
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
        const { location, next } = planWrite(target, entry, expiry);
        if (queue.push({ location, next, onStored, onFailed }) === 1) void writeQueued();
      } catch (error) {
        onFailed(withIndex(error, 'entries', storedCount + queue.length));
      }
    });
  } catch (error) {
    const count = storedCount === 1 ? 'entry' : `${storedCount} entries`;
    const stopped = stoppedError(error, {
      thrower: 'setMany(): the stream',
      position: `after writing ${storedCount === 0 ? '' : 'the first '}${count}`,
      definite: storedCount === 0 && !isInDoubt,
    });
    throw withCompletedCount(stopped, storedCount);
  }
}
