/**
 * The list of a store's items, where each item is a button that opens its editor. The list is a
 * single Tab stop, and the arrow keys move between items.
 *
 * Invariant: an item keeps its row while it is listed. A row with unsaved work or an Undo button stays even if
 * its item is no longer listed.
 */
import type { ItemSummary, ItemView, StoreName } from '../../items/item-view.ts';
import type { ViewSource } from '../../view.ts';
import { html, setChildren } from '../dom.ts';
import { createItemRow, type ItemRow } from './item-row.ts';

/** @param onChanged Called after an edit, a deletion or an undo has ended, with false if its item was not listed. */
export function createItemList(
  source: ViewSource,
  store: StoreName,
  onChanged: (wasListed: boolean) => void,
) {
  const element = html('ol', { class: 'items' });
  /** The rows of the items that the loaded pages contain, by key. */
  let matches = new Map<string, ItemRow>();
  /** All rows in their order. */
  let rows: readonly ItemRow[] = [];

  element.addEventListener('keydown', (event) => {
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    const buttons = [...element.querySelectorAll<HTMLElement>('.item, .undo')];
    const present = buttons.indexOf(event.target as HTMLElement);
    const next = step === undefined || present < 0 ? undefined : buttons[present + step];
    if (next === undefined) return;
    event.preventDefault();
    next.focus();
  });
  element.addEventListener('focusin', ({ target }) => {
    const chosen = (target as Element).closest('li')?.querySelector('.item');
    for (const button of element.querySelectorAll<HTMLElement>('.item')) {
      button.tabIndex = button === chosen ? 0 : -1;
    }
  });

  return {
    element,
    get hasMatches(): boolean {
      return matches.size > 0;
    },
    get hasUnsavedWork(): boolean {
      return rows.some((row) => row.hasUnsavedWork);
    },
    async readFirst(): Promise<ItemView | null> {
      const [first] = matches.values();
      return first === undefined ? null : source.call('readItem', { store, key: first.key });
    },
    /** Shows a page of items. The first page replaces all others. */
    show(items: readonly ItemSummary[], isFirstPage: boolean): void {
      const known = new Map(rows.map((row) => [JSON.stringify(row.key), row]));
      if (isFirstPage) matches = new Map();
      for (const item of items) {
        const id = JSON.stringify(item.key);
        known.get(id)?.update(item);
        matches.set(
          id,
          known.get(id) ?? createItemRow(source, store, item, () => onChanged(matches.has(id))),
        );
      }
      const next = [...matches.values()];
      let at = -1;
      for (const row of rows) {
        if (matches.has(JSON.stringify(row.key))) at = next.indexOf(row);
        else if (row.isPinned) next.splice(++at, 0, row);
      }
      rows = next;
      setChildren(
        element,
        rows.map((row) => row.element),
      );
      const top = element.querySelector<HTMLElement>('.item');
      if (top !== null && element.querySelector('.item[tabindex="0"]') === null) top.tabIndex = 0;
    },
  };
}
