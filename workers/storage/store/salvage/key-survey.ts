/**
 * Finds the intact key rows of a corrupt store, and the ranges in which rows are missing.
 *
 * Where the manifest is intact, it says exactly which fingerprints are missing between two rows.
 * Elsewhere, the key table's own pages show whether anything can be missing. Corruption of only the
 * manifest therefore loses nothing.
 *
 * A page without corrupt bytes that contradicts the manifest or its parent has probably missed a write.
 * Its rows are kept, but any of them may be stale.
 */
import type { PartitionId, RecordKey } from '../../../../lib/core/base/address.ts';
import { hashOfKey } from '../../../../lib/core/store/key-hash.ts';
import {
  keyspaceIdOf,
  PARTITION_COUNT_MAX,
  type SpaceName,
} from '../../../../lib/core/store/keyspace-id.ts';
import { CORRUPT } from '../../../../lib/core/store/partition-store.ts';
import type { Column } from '../pages/btree-page.ts';
import {
  byPosition,
  Hole,
  type IndexRow,
  IndexScan,
  type WellFormedPage,
} from '../pages/index-scan.ts';
import type { PageTree } from '../pages/page-tree.ts';
import type { StorePages } from '../pages/store-pages.ts';
import { entryOf, type TableEntry } from '../tables/key-row.ts';
import { tableNames } from '../tables/key-table.ts';
import { bytesOf } from '../tables/statements.ts';
import { manifestRanges } from './manifest-ranges.ts';
import {
  boundOf,
  isIndexBelow,
  type KeyRange,
  positionOf,
  type RecordOrder,
  successorOf,
  tagAt,
  tagOf,
} from './positions.ts';

export interface FoundRow extends IndexRow {
  readonly tag: number;
  readonly entry: TableEntry;
  readonly sealed: Uint8Array;
}

export interface SurveyedFile {
  readonly pages: StorePages;
  readonly tree: PageTree;
  readonly order: RecordOrder;
}

/** Rows with verified keys and ranges with missing rows, and `undefined` wherever the survey may pause. */
type Findings = Generator<FoundRow | KeyRange | undefined, void>;

type Page = WellFormedPage<FoundRow> | null;

/** Surveys one key table. */
export class KeySurvey {
  private readonly ranges: Iterable<KeyRange>;
  private readonly scan: Generator<FoundRow | Hole<FoundRow> | undefined, void>;
  private readonly index: IndexScan<FoundRow>;
  private readonly firstKeyspace: number;
  private readonly isTorn: boolean;
  private readonly isLogged: (position: string) => boolean;
  /** The next intact row, or `null` at the end of the table. */
  private next: FoundRow | null = null;
  /** The holes between the previous row and {@link next}. */
  private readonly holes = new Set<Hole<FoundRow>>();
  /** The page of the row before {@link next}. */
  private previousPage: Page = null;
  /** The rows of each page that may have missed a write, by the position of the first one. */
  private readonly outdated = new Map<string, KeyRange>();

  /** @param isLogged Returns true if the write-ahead log supersedes the row at a position. */
  constructor(
    { pages, tree, order }: SurveyedFile,
    space: SpaceName,
    isLogged: (position: string) => boolean,
  ) {
    this.firstKeyspace = keyspaceIdOf(space, 0 as PartitionId);
    this.ranges = manifestRanges(order, tree, pages.rootOf('manifest'));
    this.index = new IndexScan(tree, (row) => decodeRow(order, space, row));
    this.scan = this.index.rows([pages.rootOf(tableNames[space])]);
    this.isTorn = pages.file.isTorn;
    this.isLogged = isLogged;
  }

  *run(): Findings {
    const start = boundOf(this.firstKeyspace);
    const end = boundOf(this.firstKeyspace + PARTITION_COUNT_MAX);
    yield* this.advance();
    for (const { from, to, tags } of this.ranges) {
      if (from >= end) return;
      yield;
      if (to <= start) continue;
      const range = { from: from < start ? start : from, to: to > end ? end : to, tags };
      if (tags?.length) yield* this.compareWithSegment(range, tags);
      else if (tags === null || this.hasRowIn(range)) yield* this.followPages(range);
    }
  }

  /** Returns the rows that may be stale, after {@link run} has ended. */
  outdatedRanges(): Iterable<KeyRange> {
    return this.outdated.values();
  }

  private distrust(page: Page): void {
    // The log has the keys in which torn pages differ (see `logged-commits.ts`).
    if (page === null || this.isTorn || this.outdated.has(page.rows[0]!.position)) return;
    const { rows } = page;
    const [from, to] = [rows[0]!.position, successorOf(rows.at(-1)!.position)];
    this.outdated.set(from, { from, to, tags: rows.map(({ tag }) => tag) });
  }

  private hasRowIn({ to }: KeyRange): boolean {
    return this.next !== null && this.next.position < to;
  }

  private *advance(): Findings {
    this.holes.clear();
    this.previousPage = this.index.page;
    this.next = null;
    for (let step = this.scan.next(); !step.done; step = this.scan.next()) {
      if (step.value === undefined) yield;
      else if (step.value instanceof Hole) this.holes.add(step.value);
      else {
        this.next = step.value;
        // Either a page that exceeds its bounds is outdated, or the page that holds those bounds is.
        if (this.previousPage?.exceedsBounds || this.index.page?.exceedsBounds) {
          this.distrust(this.previousPage);
          this.distrust(this.index.page);
        }
        return;
      }
    }
  }

  /** Surveys a range for which the manifest has no intact segment. */
  private *followPages(range: KeyRange): Findings {
    // Torn pages can lack rows although each of them is intact.
    if (this.isTorn) yield { ...range, tags: null };
    for (let { from } = range; ; ) {
      const row = this.hasRowIn(range) ? this.next : null;
      const to = row?.position ?? range.to;
      if (this.holes.size > 0 && !this.isTorn && from < to) yield { from, to, tags: null };
      if (row === null) return;
      yield row;
      from = successorOf(row.position);
      yield* this.advance();
    }
  }

  private *compareWithSegment(range: KeyRange, listed: readonly number[]): Findings {
    const found: FoundRow[] = [];
    const holes = new Set(this.holes);
    let hasUnlisted = false;
    /** The pages of each row and of its predecessor, by the row's position. */
    const boundaries = new Map<string, Page[]>();
    while (this.hasRowIn(range)) {
      const { position, tag } = this.next!;
      boundaries.set(position, [this.previousPage, this.index.page]);
      if (listed.includes(tag)) {
        found.push(this.next!);
        yield this.next!;
      } else if (!this.isLogged(position)) {
        hasUnlisted = true;
        this.distrust(this.index.page);
      }
      yield* this.advance();
      for (const hole of this.holes) holes.add(hole);
    }
    const missing = hasUnlisted ? null : missingRanges(range, listed, found);
    // An unlisted row may have been deleted. Its page is then outdated, and so may its neighbors be.
    if (missing === null) return yield { ...range, tags: null };
    boundaries.set(range.to, [this.previousPage, this.index.page]);
    // If no corrupt page explains the missing rows, the pages next to them are outdated.
    if (holes.size === 0)
      for (const page of missing.flatMap(({ to }) => boundaries.get(to)!)) this.distrust(page);
    const corrupt = [...holes].flatMap(({ corruptRows }) => corruptRows).sort(byPosition);
    for (const part of missing) yield* narrowToRows(part, corrupt);
  }
}

export function decodeRow(
  order: RecordOrder,
  space: SpaceName,
  [first, second, valueId, sealed]: Column[],
): FoundRow | null {
  const [keyBytes, partition] =
    order === 'key' && space === 'records' ? [first, second] : [second, first];
  if (!isIndexBelow(partition, PARTITION_COUNT_MAX) || !Buffer.isBuffer(keyBytes)) return null;
  const keyspaceId = keyspaceIdOf(space, partition as PartitionId);
  const key = keyBytes.toString('latin1') as RecordKey;
  const bytes = bytesOf(sealed);
  const keyHash = hashOfKey(keyspaceId, key);
  const entry = entryOf({
    key,
    keyHash,
    bytes,
    start: 0,
    end: bytes.length,
    valueId: Number(valueId),
  });
  return {
    position: positionOf(order, keyspaceId, key),
    tag: tagOf(partition, keyHash),
    entry,
    sealed: bytes,
    isIntact: entry.record !== CORRUPT,
  };
}

/** Returns the range that contains only one row. */
export function rangeOfKey(position: string): KeyRange {
  return { from: position, to: successorOf(position), tags: [tagAt(position)] };
}

/** Returns what is missing between the rows of a segment, or `null` if they contradict it. */
function missingRanges(
  segment: KeyRange,
  listed: readonly number[],
  found: readonly FoundRow[],
): KeyRange[] | null {
  if (found.length === listed.length)
    return found.every(({ tag }, index) => tag === listed[index]) ? [] : null;
  // Keys can share a fingerprint, so each row has an earliest and a latest possible place in the list.
  const latest = new Array<number>(found.length + 1).fill(listed.length);
  for (let index = found.length - 1; index >= 0; index--) {
    latest[index] = listed.slice(0, latest[index + 1]).lastIndexOf(found[index]!.tag);
    if (latest[index]! < 0) return null;
  }
  const ranges: KeyRange[] = [];
  let [from, start] = [segment.from, 0];
  for (const [index, row] of [...found, null].entries()) {
    const to = row?.position ?? segment.to;
    const tags = listed.slice(start, latest[index]);
    if (tags.length > 0 && from < to) ranges.push({ from, to, tags });
    if (row !== null) [from, start] = [successorOf(to), listed.indexOf(row.tag, start) + 1];
  }
  return ranges;
}

/** Replaces a range with its corrupt rows if their keys account for all that is missing. */
function narrowToRows(range: KeyRange, corrupt: readonly FoundRow[]): (FoundRow | KeyRange)[] {
  const inside = corrupt.filter(({ position }) => range.from <= position && position < range.to);
  return inside.map(({ tag }) => tag).join() === range.tags?.join() ? inside : [range];
}
