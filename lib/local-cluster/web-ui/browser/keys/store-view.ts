/**
 * The part of the Keys panel that belongs to one store: its filters, its items and the editor of a new item.
 *
 * Invariants:
 * 1. A view shows one store for its whole life, so no row, filter or response can appear under another store's name.
 * 2. The listed items match the current filter, apart from the rows that hold unsaved work.
 */
import { messageOf } from '../../../../core/errors.ts';
import type { ItemPage, ItemView, KeyTypes, StoreName } from '../../items/item-view.ts';
import type { ViewSource } from '../../view.ts';
import { createButton, html, setText } from '../dom.ts';
import { LatestRequest } from '../latest-request.ts';
import { createItemEditor, type ItemEditor } from './item-editor.ts';
import { createItemList } from './item-list.ts';
import { createKeyFilters } from './key-filters.ts';

/** The debounce delay between typing in a filter and reloading the list. */
const DEBOUNCE_MS = 200;
/** The delay before "Loading…" is shown. Most responses arrive sooner. */
const LOADING_DELAY_MS = 400;
/** The delay before a failed read is retried. Failures are often transient, for example while a node starts. */
export const RETRY_DELAY_MS = 1000;

export interface StoreView {
  readonly store: StoreName;
  readonly element: HTMLElement;
  readonly hasUnsavedWork: boolean;
  /** False if the user has loaded further pages, which a reload would remove. */
  readonly isFirstPage: boolean;
  /** Reads the first page again. */
  reload(): void;
  /** Opens the editor of a new item. */
  add(): void;
}

/**
 * @param onAddClosed Called when the editor of a new item closes while it has the focus.
 * @param onChanged Called after an item was added, and after an edit, a deletion or an undo has ended.
 */
export function createStoreView(
  source: ViewSource,
  store: StoreName,
  onAddClosed: () => void,
  onChanged: () => void,
): StoreView {
  const pageRequest = new LatestRequest();
  const addRequest = new LatestRequest();
  let page: Pick<ItemPage, 'keyNames' | 'next'> = { keyNames: [], next: null };
  let isFirstPage = true;
  let newEditor: ItemEditor | null = null;
  let loadingTimer = 0;

  const filters = createKeyFilters(() => {
    // The cursor belongs to the previous filter.
    more.hidden = true;
    pageRequest.delay(DEBOUNCE_MS, () => read(null));
  });
  const adding = html('div', { class: 'new' });
  const status = html('p', { role: 'status' });
  const list = createItemList(source, store, (wasListed) => {
    // A page that is in flight can predate the change.
    if (pageRequest.isPending || !wasListed) read(null);
    onChanged();
  });
  const more = createButton('Show more', () => read(page.next), { id: 'more-items', hidden: '' });
  const element = html(
    'div',
    { class: 'store-view' },
    filters.element,
    adding,
    status,
    list.element,
    more,
  );

  const read = (after: unknown): void => {
    const settle = (text: string): void => {
      clearTimeout(loadingTimer);
      list.element.removeAttribute('aria-busy');
      setText(status, text);
    };
    const showPage = (found: ItemPage): void => {
      page = found;
      isFirstPage = after === null;
      list.show(found.items, isFirstPage);
      filters.offer(found);
      more.hidden = found.next === null;
      const hasMore = 'No matches so far. Click “Show more” to continue the scan.';
      settle(list.hasMatches ? '' : more.hidden ? filters.describeEmpty() : hasMore);
    };
    const retry = (error: unknown): void => {
      if (after === null) {
        list.show([], true);
        more.hidden = true;
        isFirstPage = true;
      }
      settle(`${messageOf(error)} Retrying…`);
      pageRequest.delay(RETRY_DELAY_MS, () => element.checkVisibility() && read(after));
    };
    clearTimeout(loadingTimer);
    loadingTimer = setTimeout(() => setText(status, 'Loading…'), LOADING_DELAY_MS);
    list.element.ariaBusy = 'true';
    void pageRequest.run(
      source.call('listItems', { store, after, ...filters.read() }),
      showPage,
      retry,
    );
  };

  const openNew = ([keyTypes, like]: readonly [KeyTypes, ItemView | null]): void => {
    const close = (): void => {
      if (adding.contains(document.activeElement)) onAddClosed();
      newEditor = null;
      adding.replaceChildren();
    };
    // A new value defaults to the format of the first listed item, or else to the default codec.
    const usual = like?.values[0]?.format ?? (store.kind === 'map' ? 'json' : 'text');
    // A Redis string is text, even if the first one happens to be JSON.
    const format = store.kind === 'redis' && usual === 'json' ? 'text' : usual;
    const { keyNames } = page;
    const onSaved = (): void => {
      close();
      read(null);
      onChanged();
    };
    newEditor = createItemEditor(source, {
      store,
      item: null,
      keyNames,
      format,
      keyTypes,
      close,
      onSaved,
    });
    adding.replaceChildren(newEditor.element);
    newEditor.focus();
  };

  return {
    store,
    element,
    get hasUnsavedWork() {
      return newEditor?.hasUnsavedWork === true || list.hasUnsavedWork;
    },
    get isFirstPage() {
      return isFirstPage;
    },
    reload: () => read(null),
    add() {
      if (newEditor !== null) return newEditor.focus();
      void addRequest.run(
        Promise.all([source.call('readKeyTypes', { store }), list.readFirst().catch(() => null)]),
        openNew,
        (error) => adding.replaceChildren(html('p', { role: 'alert' }, messageOf(error))),
      );
    },
  };
}
