/** One item of the list: a button that opens its editor, or the notice that it was deleted. */
import { messageOf } from '../../../../core/errors.ts';
import type { ItemKeyJson, ItemSummary, ItemView, StoreName } from '../../items/item-view.ts';
import type { ViewSource } from '../../view.ts';
import { createButton, html, setText } from '../dom.ts';
import { plural } from '../format.ts';
import { LatestRequest } from '../latest-request.ts';
import { createItemEditor, type ItemEditor } from './item-editor.ts';

export interface ItemRow {
  readonly key: ItemKeyJson;
  readonly element: HTMLElement;
  readonly hasUnsavedWork: boolean;
  /** True if removing the row would lose unsaved work, or the chance to undo a deletion. */
  readonly isPinned: boolean;
  /** Shows the item as a newer listing has found it. */
  update(item: ItemSummary): void;
}

export function createItemRow(
  source: ViewSource,
  store: StoreName,
  first: ItemSummary,
  onChanged: () => void,
): ItemRow {
  const { call } = source;
  const { key } = first;
  const label = html(
    'span',
    { class: 'item-key' },
    ...first.label.map((part) => html('b', {}, part)),
  );
  const notes = html('span', { class: 'item-notes' });
  const preview = html('span', { class: 'item-value' });
  const button = html(
    'button',
    { type: 'button', class: 'item', tabindex: -1, 'aria-expanded': 'false' },
    ...[label, notes, preview],
  );
  const row = html('li', {}, button);
  const itemRequest = new LatestRequest();
  const undoRequest = new LatestRequest();
  /** The open editor, and the item that it has started from. */
  let opened: { readonly editor: ItemEditor; readonly item: ItemView } | null = null;

  const show = (item: ItemSummary): void => {
    setText(preview, item.preview);
    setText(notes, notesOn(item).join(', '));
  };
  /** Replaces the row's content. If the row had the focus, it moves to the first button. */
  const replace = (...children: HTMLElement[]): void => {
    const hadFocus = row.contains(document.activeElement);
    itemRequest.cancel();
    opened = null;
    button.ariaExpanded = 'false';
    row.replaceChildren(...children);
    if (hadFocus) row.querySelector('button')?.focus();
  };
  const close = (): void => replace(button);
  const finish = (): void => {
    close();
    onChanged();
  };
  const showError = (error: unknown): void =>
    replace(button, html('p', { role: 'alert' }, messageOf(error)));
  const showRemoved = (how: string, ...more: HTMLElement[]): void => {
    const text = html('p', { role: 'status' }, html('b', {}, first.label.join(' ')), ` ${how}`);
    replace(html('div', { class: 'removed' }, text, ...more));
  };
  const read = (onFound: (item: ItemView) => void): void =>
    void itemRequest.run(
      call('readItem', { store, key }),
      (found) => (found === null ? showRemoved('no longer exists') : onFound(found)),
      showError,
    );
  const open = (item: ItemView): void => {
    const hadFocus =
      row.contains(document.activeElement) || document.activeElement === document.body;
    const editor = createItemEditor(source, {
      store,
      item,
      keyNames: [],
      close: finish,
      onSaved: () =>
        read((saved) => {
          show(saved);
          finish();
        }),
      onRemoved: offerUndo,
      readAgain: () => read(open),
    });
    show(item);
    replace(button, editor.element);
    opened = { editor, item };
    button.ariaExpanded = 'true';
    if (hadFocus) editor.focus();
  };
  /**
   * Replaces the row with a deletion notice and an Undo button.
   *
   * @param removal The ID to pass to `restoreItem`.
   */
  const offerUndo = (removal: number, code: string): void => {
    const restore = (): void => {
      if (undoRequest.isPending) return;
      void undoRequest.run(call('restoreItem', removal), finish, (error) =>
        showRemoved(`could not be restored. ${messageOf(error)}`, undo),
      );
    };
    const undo = createButton('Undo', restore, { class: 'undo' });
    showRemoved('was deleted', undo, html('code', {}, code));
    if (document.activeElement === document.body) undo.focus();
    onChanged();
  };
  button.addEventListener('click', () => (opened === null ? read(open) : opened.editor.dismiss()));
  show(first);

  return {
    key,
    element: row,
    get hasUnsavedWork() {
      return opened?.editor.hasUnsavedWork === true;
    },
    get isPinned() {
      return this.hasUnsavedWork || row.querySelector('.undo') !== null;
    },
    update(item) {
      show(item);
      if (itemRequest.isPending || undoRequest.isPending || this.hasUnsavedWork) return;
      if (opened === null) {
        // The item exists, so a notice of its deletion or an error is outdated.
        if (row.lastElementChild !== button) close();
        return;
      }
      const { editor, item: shown } = opened;
      const onFound = (found: ItemView | null): void => {
        if (editor.hasUnsavedWork) return;
        if (found === null) showRemoved('no longer exists');
        else if (found.version !== shown.version || found.lock !== shown.lock) open(found);
      };
      // After an error, the editor stays. Its compare-and-set still protects a newer value.
      void itemRequest.run(call('readItem', { store, key }), onFound, () => {});
    },
  };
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
