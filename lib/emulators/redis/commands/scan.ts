/**
 * The `SCAN` command. Listing 1,000 keys costs about as much as listing 10, so a call prefetches a
 * page of keys, and later calls are served from memory.
 *
 * Invariant: a key that exists from the first call to the last is returned.
 */

import type { KeyBounds } from '../databases.ts';
import type { Reply } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import type { FoundKey, Page, Position, Range } from '../scan-cursors.ts';
import type { Caller } from '../task.ts';
import { readInteger, wordOf } from './arguments.ts';
import { type DatabaseContext, syntaxError, typeOf } from './command.ts';
import { literalStart, matchesGlob } from './glob.ts';

const SCAN_COUNT_DEFAULT = 10;
/** The maximum number of keys that one `SCAN` examines, regardless of `COUNT`. */
const SCAN_COUNT_MAX = 10_000;

/** The minimum number of keys that are fetched from the cluster at a time. */
const READ_AHEAD_COUNT = 1000;

/** The estimated memory overhead of a key in addition to its bytes. */
const KEY_OVERHEAD_BYTES = 128;

interface ScanOptions {
  readonly pattern: string;
  readonly count: number;
  /** The value of the `TYPE` option, or `null` for all types. */
  readonly type: string | null;
}

/**
 * Parses the options of `SCAN` or `HSCAN`.
 * @param names The options that the command accepts.
 * @throws {ReplyError}
 */
export function readScanOptions(options: Request, names: readonly string[]): ScanOptions {
  let [pattern, count] = ['*', SCAN_COUNT_DEFAULT];
  let type: string | null = null;
  for (let index = 0; index < options.length; index += 2) {
    const word = wordOf(options[index]!);
    const value = options[index + 1];
    if (value === undefined || !names.includes(word)) throw syntaxError();
    if (word === 'MATCH') pattern = value.toString('latin1');
    else if (word === 'TYPE') type = value.toString('latin1').toLowerCase();
    else {
      const wanted = readInteger(value);
      if (wanted < 1n) throw syntaxError();
      count = Number(wanted < SCAN_COUNT_MAX ? wanted : SCAN_COUNT_MAX);
    }
  }
  return { pattern, count, type };
}

export async function runScan(request: Request, context: DatabaseContext): Promise<Reply> {
  const { cursors, database } = context;
  const [, cursor, ...options] = request as [Buffer, Buffer, ...Buffer[]];
  const position = cursors.find(cursor.toString('latin1'));
  const { pattern, count, type } = readScanOptions(options, ['MATCH', 'COUNT', 'TYPE']);
  const range = { database, start: literalStart(pattern), hasTypes: type !== null };
  const next = await readFrom(position, range, count, context);
  const end = next.index + count;
  const found = next.page.keys.slice(next.index, end);
  const isOver = next.page.isLast && end >= next.page.keys.length;
  const lastKey = found.at(-1)?.key;
  const following =
    isOver || lastKey === undefined ? '0' : cursors.add({ lastKey, page: next.page, index: end });
  if (next.isNew) {
    // Keys that were prefetched but not returned are cached for the following `SCAN` calls.
    if (end < next.page.keys.length) cursors.keep(next.page);
    else next.page.keys = [];
  }
  const matching = found.filter(
    (one) => (type === null || one.type === type) && matches(pattern, one.key),
  );
  return [Buffer.from(following), matching.map(({ key }) => key)];
}

/**
 * Finds where a `SCAN` call starts. It returns a page of keys, and the index of the first key to
 * examine in that page. The page comes from the cache if possible, and is fetched otherwise.
 */
async function readFrom(
  position: Position | undefined,
  range: Range,
  count: number,
  context: DatabaseContext,
): Promise<{ page: Page; index: number; isNew: boolean }> {
  if (position !== undefined) {
    const { page, index } = position;
    const isSame =
      page.range.database === range.database &&
      page.range.start === range.start &&
      (page.range.hasTypes || !range.hasTypes);
    if (isSame && index < page.keys.length) return { page, index, isNew: false };
  }
  const page = await readPage(position?.lastKey, range, Math.max(count, READ_AHEAD_COUNT), context);
  return { page, index: 0, isNew: true };
}

async function readPage(
  after: Buffer | undefined,
  range: Range,
  count: number,
  { keyspace, caller }: DatabaseContext,
): Promise<Page> {
  const { database, start, hasTypes } = range;
  const options = { ...boundsOf(start), limit: count, gt: after };
  const keys: FoundKey[] = [];
  let bytes = 0;
  const add = (key: Buffer, type: string | null) => {
    keys.push({ key, type });
    bytes += holdKey(caller, key);
  };
  if (hasTypes) {
    for await (const [key, value] of keyspace.entries(database, options, caller)) {
      add(key, typeOf(value));
    }
  } else for await (const key of keyspace.keys(database, options, caller)) add(key, null);
  return { range, keys, bytes, isLast: keys.length < count };
}

/** Charges a key to the caller's memory budget, and returns the number of bytes charged. */
export function holdKey(caller: Caller, key: Buffer): number {
  const bytes = key.length + KEY_OVERHEAD_BYTES;
  caller.hold(bytes);
  return bytes;
}

/** Returns the bounds that select the keys with this prefix. */
export function boundsOf(start: string): KeyBounds {
  return { prefix: start === '' ? undefined : Buffer.from(start, 'latin1') };
}

export function matches(pattern: string, key: Buffer): boolean {
  return matchesGlob(pattern, key.toString('latin1'));
}
