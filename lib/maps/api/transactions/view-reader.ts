/**
 * Reads and scans one map in a snapshot or a transaction. A scan reads a page of the store's current
 * state, and then replaces the items that differ in the view. For an index, it adds the entries of those
 * items, and the query drops the entries that do not match, as it does with any stale entry.
 *
 * Invariant: the differences are requested after each page, so they cover every write that it has seen.
 */

import type { RequestSettings } from '../../../client/client.ts';
import { isIndexKey, keyAfter, type RecordKey } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import { checkAborted, RingletError } from '../../../core/errors.ts';
import type { Item, ItemLocation, ItemState } from '../../contract/format/item.ts';
import { isInRange, type KeyRange } from '../../contract/format/key-ranges.ts';
import { ownCopy } from '../../contract/reads/named-items.ts';
import type { Row } from '../../contract/reads/slices.ts';
import type { ItemAccess } from '../../contract/store/item-access.ts';
import type {
  ItemReader,
  ItemReads,
  ItemScan,
  ListedRecord,
  SnapshotReads,
} from '../../contract/store/item-reads.ts';
import type { ListedKey } from '../../contract/store/listing.ts';
import { collectPage } from '../reads/collected-pages.ts';
import { countAsOf, countedRangeOf } from '../reads/item-count.ts';
import { listItemsAtOnce } from '../reads/row-source.ts';
import { DrainedRanges } from './drained-ranges.ts';
import { LATEST } from './own-writes.ts';
import { SnapshotShortcuts } from './snapshot-shortcuts.ts';
import type { ViewState } from './view-state.ts';

/** A scan without a limit starts with the first of these page sizes, and doubles it up to the second. */
const FIRST_COUNT = 128;
const PAGE_COUNT_MAX = 2048;

export class ViewReads implements ItemReads {
  readonly settings: RequestSettings;
  private readonly view: ViewState;
  private readonly store: ItemReads;
  private readonly items: ItemAccess;

  constructor(view: ViewState, store: ItemReads, items: ItemAccess) {
    this.items = items;
    this.view = view;
    this.store = store;
    this.settings = { ...store.settings, origin: view.origin };
  }

  readerOf(copy: unknown, settings: RequestSettings): ItemReader {
    this.view.checkActive();
    if (copy === undefined) return this.viewReaderOf(settings);
    const problem = `A read in a ${this.view.kind} cannot use \`copy\`, because a single replica may be stale`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice: 'Omit `copy`.' });
  }

  checkRanges(): void {
    this.view.checkRanges();
  }

  async count(scan: ItemScan, settings: RequestSettings): Promise<number> {
    const reader = this.viewReaderOf(settings);
    this.view.checkRanges();
    const range = { from: scan.from, to: scan.to };
    const counted = await reader.snapshot?.count({
      scanned: [range],
      items: range,
      countAtOnce: async (session) =>
        scan.from >= scan.to
          ? 0
          : this.items.isolation!.countItems(
              { ...countedRangeOf(scan), asOfMs: this.view.source.wallMs },
              session,
              settings,
            ),
      countCurrent: () => countAsOf(this.items, scan, this.view.source.wallMs, settings),
      rowCountOf: () => 1,
    });
    if (typeof counted === 'number') return counted;
    const keys = await listItemsAtOnce(
      reader,
      scan,
      '',
      { after: null, offset: 0, limit: scan.limit },
      true,
      this.view.environment.pageCountMax,
    );
    if (keys !== null) return keys.length;
    let count = 0;
    for await (const batch of reader.keys(scan)) for (const _ of batch) count++;
    return count;
  }

  private viewReaderOf(settings: RequestSettings): ViewReader {
    const { view, items } = this;
    const hasShortcuts = view.kind === 'snapshot' && items.isolation !== undefined;
    const snapshot = hasShortcuts ? new SnapshotShortcuts(view, items, settings) : undefined;
    return new ViewReader(view, this.store, settings, snapshot);
  }
}

class ViewReader implements ItemReader {
  /** The view differs from the current state, so it must not trust or repair the current index entries. */
  readonly mayBeStale = true;
  readonly listAtOnce: ItemReader['listAtOnce'];
  readonly first: ItemReader['first'];
  readonly snapshot: SnapshotReads | undefined;
  private readonly mark: number;
  private readonly view: ViewState;
  private readonly store: ItemReads;
  private readonly settings: RequestSettings;

  constructor(
    view: ViewState,
    store: ItemReads,
    settings: RequestSettings,
    snapshot: SnapshotReads | undefined,
  ) {
    this.snapshot = snapshot;
    this.mark = view.startingMark;
    if (this.mark > 0 && this.mark !== LATEST)
      this.first = (read) => {
        view.drained ??= new DrainedRanges(view.writes);
        return view.drained.first(read, this.mark);
      };
    if (view.source.list !== undefined && settings.location === undefined)
      this.listAtOnce = (request, wanted) => view.list(request, wanted, this.mark, settings);
    this.view = view;
    this.store = store;
    this.settings = settings;
  }

  async read(location: ItemLocation): Promise<Item> {
    return (await this.view.read([location], this.settings, this.mark))[0]!;
  }

  readMany(locations: readonly ItemLocation[]): Promise<Item[]> {
    return this.view.read(locations, this.settings, this.mark);
  }

  async *list(scan: ItemScan): Batches<ListedRecord> {
    const pages = this.pages<ListedRecord>(
      scan,
      (reader, page) => reader.list(page),
      ({ recordKey: key }, item) => [{ key, item: ownCopy(item) }],
    );
    for await (const page of pages) yield this.whileActive(page);
  }

  async *keys(scan: ItemScan): Batches<ListedKey> {
    const { entriesOf } = scan;
    const rowsOf = (location: ItemLocation, item: Item): ListedKey[] =>
      (entriesOf?.(location.recordKey, item) ?? [location]).map(
        ({ recordKey: key, partition }) => ({
          key,
          partition,
          isKnownToExist: true,
          expiresMs: item.expiresMs,
        }),
      );
    for await (const page of this.pages(scan, (reader, page) => reader.keys(page), rowsOf))
      yield this.whileActive(page);
  }

  *whileActive<Found>(rows: readonly Found[]): Iterable<Found> {
    for (const row of rows) {
      this.view.checkActive();
      checkAborted('Scan', this.settings.signal);
      yield row;
    }
  }

  /** Yields only rows whose items exist in the view, apart from index entries, which the query verifies. */
  private async *pages<Found extends Row & Partial<ListedKey>>(
    scan: ItemScan,
    list: (reader: ItemReader, page: ItemScan) => Batches<Found>,
    rowsOf: (location: ItemLocation, item: Item) => readonly Found[],
  ): AsyncGenerator<Found[], void, void> {
    const { view, settings } = this;
    const { wallMs } = view.source;
    const isAscending = scan.order === 'ascending';
    const isIndex = isIndexKey(scan.from);
    view.checkRanges();
    const reader = this.store.readerOf(undefined, settings);
    let { from, to, limit } = scan;
    const { pageCountMax = PAGE_COUNT_MAX } = view.environment;
    for (
      let count = Math.min(limit, FIRST_COUNT, pageCountMax);
      limit > 0 && from < to;
      count = Math.min(2 * count, pageCountMax)
    ) {
      const rows: Found[] = [];
      const isLast = await collectPage(
        list(reader, { ...scan, from, to, limit: count, asOfMs: wallMs }),
        count,
        rows,
        view.environment.limits,
      );
      if (typeof isLast !== 'boolean') throw isLast.error;
      const last = isLast ? null : rows.at(-1)!.key;
      const covered: KeyRange = isAscending
        ? { from, to: last === null ? to : keyAfter(last) }
        : { from: last ?? from, to };
      const replaced = await view.replacedIn([covered], settings);
      const differences = new Map<RecordKey, ItemState>();
      const wanted = { ...scan, ...covered, limit };
      for (const state of [...replaced, ...view.writes.within(wanted, this.mark)])
        differences.set(state.location.recordKey, state);
      const byKey = new Map<RecordKey, Found>();
      for (const row of rows) if (!differences.has(row.key)) byKey.set(row.key, row);
      for (const { location, item } of differences.values()) {
        if (!isIndex && !isInRange(covered, location.recordKey)) continue;
        if (item!.value === null || item!.expiresMs <= wallMs) continue;
        for (const row of rowsOf(location, item!))
          if (isInRange(covered, row.key)) byKey.set(row.key, row);
      }
      let page = [...byKey.values()];
      if (differences.size > 0)
        page.sort((one, other) => (one.key < other.key === isAscending ? -1 : 1));
      if (!isIndex) page = await this.existing(page, covered);
      if (page.length > limit) page.length = limit;
      limit -= page.length;
      yield page;
      if (isAscending) from = covered.to;
      else to = covered.from;
    }
  }

  private async existing<Found extends Row & Partial<ListedKey>>(
    rows: readonly Found[],
    covered: KeyRange,
  ): Promise<Found[]> {
    const found: Found[] = [];
    for (const row of rows) {
      const { key: recordKey, partition, item, expiresMs, isKnownToExist } = row;
      if (isKnownToExist === false) {
        if ((await this.read({ recordKey, partition: partition! })).value !== null)
          found.push({ ...row, isKnownToExist: true });
      } else if (isKnownToExist === true || item!.value !== null) {
        if (this.view.writes.get(recordKey, this.mark) === null)
          this.view.dependOn(covered, expiresMs ?? item!.expiresMs);
        found.push(row);
      }
    }
    return found;
  }
}
