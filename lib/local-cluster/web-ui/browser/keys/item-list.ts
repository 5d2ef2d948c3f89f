/**
 * The list of a store's items, where each item is a button that opens its editor. The list is a
 * single Tab stop, and the arrow keys move between items.
 */
import { messageOf } from '../../../../core/errors.ts';
import type { ItemSummary, ItemView, StoreName } from '../../items/item-view.ts';
import type { ViewSource } from '../../view.ts';
import { html, setText } from '../dom.ts';
import { plural } from '../format.ts';
import { createItemEditor } from './item-editor.ts';

export function createItemList(source: ViewSource) {
  const element = html('ol', { class: 'items' });
  let store: StoreName;
  let first: ItemSummary | undefined;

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
    get isEmpty() {
      return element.childElementCount === 0;
    },
    clear(next: StoreName): void {
      store = next;
      first = undefined;
      element.replaceChildren();
    },
    async readFirst(): Promise<ItemView | null> {
      return first === undefined ? null : source.call('readItem', { store, key: first.key });
    },
    add(items: readonly ItemSummary[]): void {
      first ??= items[0];
      const rows = items.map((item) => createRow(source, store, item));
      element.append(...rows);
      const top = element.querySelector<HTMLElement>('.item');
      if (top !== null && element.querySelector('.item[tabindex="0"]') === null) top.tabIndex = 0;
    },
  };
}

function createRow(source: ViewSource, store: StoreName, first: ItemSummary): HTMLElement {
  const { call } = source;
  const label = html('span', { class: 'item-key' });
  const notes = html('span', { class: 'item-notes' });
  const preview = html('span', { class: 'item-value' });
  const button = html(
    'button',
    { type: 'button', class: 'item', tabindex: -1, 'aria-expanded': 'false' },
    ...[label, notes, preview],
  );
  const row = html('li', {}, button);
  let item = first;

  const show = (next: ItemSummary): void => {
    item = next;
    label.replaceChildren(...next.label.map((part) => html('b', {}, part)));
    setText(preview, next.preview);
    setText(notes, notesOn(next).join(', '));
  };
  const close = (): void => {
    row.replaceChildren(button);
    button.setAttribute('aria-expanded', 'false');
  };
  const read = async (): Promise<void> => {
    try {
      const found = await call('readItem', { store, key: item.key });
      if (found === null) showRemoved('no longer exists');
      else open(found);
    } catch (error) {
      row.replaceChildren(button, html('p', { role: 'alert' }, messageOf(error)));
    }
  };
  const open = (found: ItemView): void => {
    show(found);
    const editor = createItemEditor(source, {
      store,
      item: found,
      keyNames: [],
      close: () => {
        close();
        button.focus();
      },
      onSaved: async () => {
        const saved = await call('readItem', { store, key: item.key });
        if (saved !== null) show(saved);
        close();
        button.focus();
      },
      onRemoved: offerUndo,
      readAgain: read,
    });
    row.replaceChildren(button, editor);
    button.setAttribute('aria-expanded', 'true');
    editor.querySelector('textarea')?.focus();
  };
  const showRemoved = (how: string, ...more: HTMLElement[]): void => {
    const text = html('p', { role: 'status' }, html('b', {}, item.label.join(' ')), ` ${how}`);
    row.replaceChildren(html('div', { class: 'removed' }, text, ...more));
  };
  /**
   * Replaces the row with a deletion notice and an Undo button.
   *
   * @param removal The ID to pass to `restoreItem`.
   */
  const offerUndo = (removal: number, code: string): void => {
    const undo = html('button', { type: 'button', class: 'undo' }, 'Undo');
    undo.addEventListener('click', async () => {
      try {
        await call('restoreItem', removal);
        close();
        button.focus();
      } catch (error) {
        showRemoved(`could not be restored. ${messageOf(error)}`);
      }
    });
    showRemoved('was deleted', undo, html('code', {}, code));
    undo.focus();
  };
  button.addEventListener('click', () => {
    if (button.ariaExpanded === 'true') close();
    else void read();
  });
  show(first);
  return row;
}

function notesOn({ siblingCount, expiresMs }: ItemSummary): string[] {
  return [
    ...(siblingCount > 1 ? [plural(siblingCount, 'sibling')] : []),
    ...(expiresMs === null ? [] : [spanUntil(expiresMs)]),
  ];
}

const units = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1000],
] as const;

function spanUntil(endMs: number): string {
  const leftMs = endMs - Date.now();
  if (leftMs <= 0) return 'expired';
  const [unit, unitMs] = units.find(([, ms]) => leftMs >= ms) ?? units.at(-1)!;
  return `expires in ${plural(Math.round(leftMs / unitMs), unit)}`;
}
