/**
 * The heap that a queued call of each public method keeps alive (`call-budget.ts`). The figures are upper bounds for
 * Node.js 22 and 24, and `test/threads/programs/call-memory.test.ts` compares them with measurements.
 */
import type { CallSize } from './call-budget.ts';

type Sizes<Name extends string> = Readonly<Record<Name, CallSize>>;

function sizeFor<Name extends string>(size: CallSize, ...names: Name[]): Sizes<Name> {
  return Object.fromEntries(names.map((name) => [name, size])) as Sizes<Name>;
}

/** A bucket's call on several keys has at most this many requests at a time. */
const BUCKET_REQUEST_COUNT_MAX = 256;

export const MAP_CALL_SIZES: Sizes<string> = {
  ...sizeFor({ bytes: 3400 }, 'set'),
  ...sizeFor({ bytes: 4000 }, 'get', 'has', 'entry'),
  ...sizeFor({ bytes: 4200 }, 'getMany', 'add', 'update', 'delete'),
  ...sizeFor({ bytes: 9400, keyBytes: 600, keyCountMax: 16_384 }, 'setMany'),
  ...sizeFor({ bytes: 5200 }, 'clear', 'drop', 'indexNames', 'removeIndex'),
  page: { bytes: 10_000 },
  ...sizeFor({ bytes: 8600 }, 'first', 'count', 'updateMany'),
  ...sizeFor({ bytes: 7000, isListing: true }, 'entries', 'items', 'keys', 'values'),
};

export const STORE_CALL_SIZES: Sizes<string> = {
  transaction: { bytes: 4400, keyBytes: 520 },
  snapshot: { bytes: 4300 },
};

/** The size of `maps()` and `buckets()`. */
export const NAMES_CALL_SIZE: CallSize = { bytes: 10_000 };

export const BUCKET_CALL_SIZES: Sizes<string> = {
  ...sizeFor({ bytes: 2800 }, 'get', 'has', 'put'),
  ...sizeFor({ bytes: 5700 }, 'set', 'update', 'delete'),
  getMany: { bytes: 2000, keyBytes: 2600, keyCountMax: BUCKET_REQUEST_COUNT_MAX },
  batch: { bytes: 3000, keyBytes: 5700, keyCountMax: BUCKET_REQUEST_COUNT_MAX },
  page: { bytes: 6500 },
  ...sizeFor({ bytes: 6500, isListing: true }, 'entries', 'items', 'keys', 'values'),
};

export const COUNTER_CALL_SIZES: Sizes<string> = { get: { bytes: 3400 }, add: { bytes: 8400 } };

export const JOB_CALL_SIZES: Sizes<string> = {
  ...sizeFor({ bytes: 4000 }, 'add', 'enqueue'),
  get: { bytes: 8000 },
  ...sizeFor({ bytes: 13_500 }, 'repeat', 'revive', 'retry', 'cancel', 'remove'),
  ...sizeFor({ bytes: 13_000 }, 'pause', 'resume', 'isPaused'),
  ...sizeFor({ bytes: 17_500, awaitsOthers: true }, 'result', 'drain'),
  // `counts()` calls `stats()`, which is counted too.
  counts: { bytes: 1000 },
  stats: { bytes: 22_000 },
  page: { bytes: 13_000 },
  list: { bytes: 13_000, isListing: true },
};
