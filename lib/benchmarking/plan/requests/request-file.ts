/**
 * Reads a CSV file of recorded requests for `ringlet bench --requests`. Opening the file validates
 * and summarizes all of it, and each replay streams it again.
 *
 * If all times are whole seconds, the requests of each second are spread evenly over it, which needs
 * their number. A replay buffers the rows of a second to count them. The first pass records the
 * counts of the seconds that exceed that buffer, so memory use depends mainly on the distinct keys.
 */
import { createHash } from 'node:crypto';
import { basename } from 'node:path';
import { show } from '../../../core/base/check.ts';
import { InputError } from '../../../terminal/exit.ts';
import { parseColumnOptions } from './request-layout.ts';
import { RequestRows, type Row, type Survey, surveyRequests } from './request-rows.ts';

export interface RecordedRequest {
  /** Milliseconds from the first request. Never decreases. */
  readonly atMs: number;
  readonly kind: 'READ' | 'UPDATE' | 'DELETE';
  readonly key: string;
  /** The size of the value in bytes, or `null` if the row has none. */
  readonly size: number | null;
}

export interface RequestFile {
  /** The base name of the file. */
  readonly name: string;
  /** One line for the report, such as `Twitter's layout` or `columns time, op, lbn and size`. */
  readonly layout: string;
  readonly requestCount: number;
  readonly countByKind: Readonly<Record<RecordedRequest['kind'], number>>;
  /** The length of the recording. It ends with the last whole second, or a mean interval after the last request. */
  readonly lengthMs: number;
  /** The number of requests in each of the equal intervals that cover the recording. */
  readonly histogram: Histogram;
  readonly keyCount: number;
  /** The keys whose first request is a read, in file order, each with its first size above 0. */
  readonly loaded: ReadonlyMap<string, number | null>;
  /** The largest size and its first line. Both are 0 if no size is above 0. */
  readonly largest: { readonly size: number; readonly line: number };
  readonly meanSize: number;
  /** A short hash of the parsed requests, which is equal for all variants of one trace. */
  readonly digest: string;
  /** Sentences for the user about anything that was adjusted or ignored. */
  readonly remarks: readonly string[];
  /**
   * Streams the requests again in small batches. Ending the iteration closes the file.
   * @throws {InputError} if the file has changed
   */
  read(): AsyncGenerator<readonly RecordedRequest[]>;
}

/** A trace gets a remark if it lasts longer than a day, with more than a minute between requests on average. */
const SPARSE = { lengthMs: 86_400_000, gapMs: 60_000 } as const;

interface Histogram {
  intervalMs: number;
  counts: number[];
}

/** The intervals of the histogram start at this length, which doubles whenever there would be too many. */
const INTERVALS = { firstMs: 1000 / 64, countMax: 4096 } as const;

const BATCH_COUNT_MAX = 500;
const BUFFERED_ROW_COUNT_MAX = 500;

/** V8 limits a `Map` to this many entries. */
const KEY_COUNT_MAX = 2 ** 24;

/**
 * Reads and validates the whole file once.
 * @param columns The value of `--columns`.
 * @throws {InputError}
 */
export async function openRequestFile(
  file: string,
  columns: string | undefined,
  signal: AbortSignal,
): Promise<RequestFile> {
  const survey = await surveyRequests(file, parseColumnOptions(columns));
  const rows = new RequestRows(survey);
  const countByKind = { READ: 0, UPDATE: 0, DELETE: 0 };
  const loaded = new Map<string, number | null>();
  const written = new Set<string>();
  const busySeconds = new Map<number, number>();
  const hash = createHash('sha256');
  const histogram: Histogram = { intervalMs: INTERVALS.firstMs, counts: [] };
  let previousEntry = '';
  let [requestCount, sizeSum] = [0, 0];
  let largest = { size: 0, line: 0 };
  let second = { atMs: 0, count: 0 };
  for await (const batch of rows.read()) {
    signal.throwIfAborted();
    let text = '';
    for (const { line, atMs, kind, key, size, count } of batch) {
      countByKind[kind] += count;
      while (atMs >= histogram.intervalMs * INTERVALS.countMax) coarsen(histogram);
      const interval = Math.floor(atMs / histogram.intervalMs);
      while (histogram.counts.length <= interval) histogram.counts.push(0);
      histogram.counts[interval]! += count;
      // The digest ignores how repeated requests are grouped into rows, and how a key is spelled.
      const entry = `\0${atMs} ${kind} ${size} ${key.normalize().replace(/^(\d+)\.0$/, '$1')}\0`;
      if (entry !== previousEntry) text += requestCount + entry;
      previousEntry = entry;
      requestCount += count;
      sizeSum += count * (size ?? 0);
      if (size !== null && size > largest.size) largest = { size, line };
      if (atMs !== second.atMs) second = { atMs, count: 0 };
      second.count += count;
      if (second.count > BUFFERED_ROW_COUNT_MAX) busySeconds.set(atMs, second.count);
      const loadedSize = loaded.get(key);
      if (loadedSize === null && size) loaded.set(key, size);
      if (loadedSize !== undefined || written.has(key)) continue;
      if (loaded.size + written.size === KEY_COUNT_MAX) {
        throw new InputError(
          `${file} has more than ${KEY_COUNT_MAX} distinct keys. Use only the lines before line ${line}.`,
        );
      }
      // The key is a slice of its line, and would keep the whole line in memory.
      const copy = Buffer.from(key).toString();
      if (kind === 'READ') loaded.set(copy, size || null);
      else written.add(copy);
    }
    hash.update(text);
  }
  if (requestCount === 0) {
    throw new InputError(
      `${file} has no requests${rows.ignoredCount > 0 ? ' that --columns does not ignore' : ''}.`,
    );
  }
  const { lastMs, areWholeSeconds, mayBeDays } = rows.times;
  if (mayBeDays) {
    throw new InputError(
      `The times in ${file} look like dates that a spreadsheet has saved as numbers of days. Write dates as in 2026-03-01 14:30:05, or add unit=s to --columns if they are seconds.`,
    );
  }
  const lengthMs = lastMs + (areWholeSeconds ? 1000 : lastMs / (requestCount - 1) || 1);
  while (areWholeSeconds && histogram.intervalMs < 1000) coarsen(histogram);
  return {
    histogram,
    name: basename(file),
    layout: survey.layout.description,
    requestCount,
    countByKind,
    lengthMs,
    keyCount: loaded.size + written.size,
    loaded,
    largest,
    meanSize: sizeSum / requestCount,
    digest: hash.update(`${requestCount} ${lengthMs}`).digest('hex').slice(0, 16),
    remarks: [
      ...remarksOf(survey, rows),
      ...(lengthMs > Math.max(SPARSE.lengthMs, SPARSE.gapMs * requestCount)
        ? [
            `The requests span ${Math.round(lengthMs / 3_600_000).toLocaleString('en-US')} hours. If that is wrong, look for a mistyped time.`,
          ]
        : []),
    ],
    read: readerOf(survey, {
      requestCount,
      lastMs,
      busySeconds,
      spreadMs: areWholeSeconds ? 1000 : 0,
    }),
  };
}

function coarsen(histogram: Histogram): void {
  const { counts } = histogram;
  histogram.intervalMs *= 2;
  histogram.counts = counts.flatMap((count, index) =>
    index % 2 === 0 ? count + (counts[index + 1] ?? 0) : [],
  );
}

function remarksOf({ layout }: Survey, { times, ignoredCount }: RequestRows): string[] {
  const rowsWere = (count: number) =>
    count === 1 ? '1 row was' : `${count.toLocaleString('en-US')} rows were`;
  const { skipped, indexes } = layout;
  return [
    skipped.length > 0 &&
      `${rowsWere(skipped.length)} skipped above the table, starting with ${show(skipped[0]!.text)}.`,
    indexes.size < 0 && 'The file has no size column. To name one, add size=COLUMN to --columns.',
    ignoredCount > 0 && `${rowsWere(ignoredCount)} ignored, as --columns specifies.`,
    times.inferredUnit !== null && `The times were read as Unix times in ${times.inferredUnit}.`,
    times.adjustedCount > 0 &&
      `${rowsWere(times.adjustedCount)} out of order by at most a second, and took the time of the preceding row.`,
    times.areWholeMinutes &&
      times.lastMs > 0 &&
      'All times are whole minutes, so they may have been rounded. The requests of each minute are sent in its first second.',
  ].filter((remark) => remark !== false);
}

interface Schedule {
  readonly requestCount: number;
  readonly lastMs: number;
  /** The interval over which the requests with the same time are spread. */
  readonly spreadMs: number;
  /** The number of requests at each time whose rows may not fit in the buffer. */
  readonly busySeconds: ReadonlyMap<number, number>;
}

function readerOf(
  survey: Survey,
  { requestCount, lastMs, spreadMs, busySeconds }: Schedule,
): RequestFile['read'] {
  const changed = () =>
    new InputError(
      `${survey.file} has changed since it was first read. Replay a copy that no program writes to.`,
    );
  return async function* () {
    const buffered: Row[] = [];
    const batch: RecordedRequest[] = [];
    let second = { atMs: 0, count: 0, index: 0 };
    let readCount = 0;
    function* release(): Generator<RecordedRequest[]> {
      const total = busySeconds.get(second.atMs) ?? second.count;
      for (const { atMs, kind, key, size, count } of buffered.splice(0)) {
        for (let repeat = 0; repeat < count; repeat++) {
          const share = Math.min(second.index++ / total, 1 - 1 / total);
          batch.push({ atMs: atMs + spreadMs * share, kind, key, size });
          if (batch.length === BATCH_COUNT_MAX) yield batch.splice(0);
        }
      }
    }
    for await (const rows of new RequestRows(survey).read()) {
      for (const row of rows) {
        readCount += row.count;
        if (readCount > requestCount || row.atMs > lastMs) throw changed();
        if (row.atMs !== second.atMs || buffered.length === BUFFERED_ROW_COUNT_MAX) {
          if (row.atMs === second.atMs && !busySeconds.has(row.atMs)) throw changed();
          for (const full of release()) yield full;
        }
        if (row.atMs !== second.atMs) second = { atMs: row.atMs, count: 0, index: 0 };
        second.count += row.count;
        buffered.push(row);
      }
    }
    if (readCount < requestCount) throw changed();
    yield* release();
    if (batch.length > 0) yield batch;
  };
}
