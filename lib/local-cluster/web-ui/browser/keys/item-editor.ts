/** The editor that adds, changes and deletes an item, with a preview of the equivalent code. */

import { findJsonLoss } from '../../../../core/base/json-loss.ts';
import { messageOf } from '../../../../core/errors.ts';
import { codeOfChange } from '../../items/change-code.ts';
import { convertValue } from '../../items/convert-value.ts';
import type {
  ItemView,
  KeyTypes,
  StoreKind,
  StoreName,
  ValueFormat,
  ValueText,
} from '../../items/item-view.ts';
import { UNREADABLE_NOTE } from '../../items/item-view.ts';
import { conflictMessages } from '../../items/store.ts';
import { lineBreakOf } from '../../items/value-text.ts';
import type { ViewSource } from '../../view.ts';
import { createButton, html, setText } from '../dom.ts';
import { createExplanationView } from '../explanation-view.ts';
import { createTtlField } from './ttl-field.ts';

const formatNames: Readonly<Record<ValueFormat, string>> = {
  json: 'JSON',
  text: 'Text',
  base64: 'Binary (Base64)',
  hash: 'Hash',
  dynamodb: 'DynamoDB JSON',
};

const formats: Readonly<Record<StoreKind, readonly ValueFormat[]>> = {
  bucket: ['json', 'text', 'base64'],
  map: ['json', 'text', 'base64'],
  table: ['json', 'dynamodb'],
  redis: ['text', 'json', 'hash', 'base64'],
};

/** The maximum height of the text area in rows. Longer text scrolls. */
const ROW_COUNT_MAX = 16;
/** The approximate number of characters that fit in a row of the text area. */
const LINE_LENGTH = 80;
const OPTIONAL_GROUP = 'Group (optional)';

interface EditorOptions {
  readonly store: StoreName;
  /** The item to edit, or `null` to add a new item. */
  readonly item: ItemView | null;
  /** The names of the key attributes of a new table item. */
  readonly keyNames: readonly string[];
  /** The initial format of a new item's value. */
  readonly format?: ValueFormat;
  /** The type of a new key. */
  readonly keyTypes?: KeyTypes;
  readonly close: () => void;
  readonly onSaved: () => void;
  /**
   * Called after the item was deleted.
   *
   * @param removal The ID to pass to `restoreItem` to undo the deletion.
   */
  readonly onRemoved?: (removal: number, code: string) => void;
  /** Reloads the item after a save conflicted with a concurrent change. */
  readonly readAgain?: () => void;
}

export interface ItemEditor {
  readonly element: HTMLElement;
  /** True once the user has typed something, and while a change is in flight. */
  readonly hasUnsavedWork: boolean;
  focus(): void;
  /** Closes the editor, unless that would lose unsaved work. */
  dismiss(): void;
}

export function createItemEditor(
  source: ViewSource,
  { store, item, keyNames, close, onSaved, onRemoved, readAgain, ...given }: EditorOptions,
): ItemEditor {
  /** The siblings, with the user's edits to those that are not shown. */
  const values = [...(item?.values ?? [emptyValue(store.kind, keyNames, given.format)])];
  let shownIndex = 0;
  let isEdited = false;
  let isBusy = false;
  const keyInputs =
    item === null && store.kind !== 'table'
      ? createKeyInputs(store.kind, given.keyTypes ?? null)
      : [];
  const text = html('textarea', {
    'aria-label': 'Value',
    placeholder: 'Value',
    spellcheck: 'false',
  });
  const format = html(
    'select',
    { 'aria-label': 'Format' },
    ...formats[store.kind].map((name) => html('option', { value: name }, formatNames[name])),
  );
  const ttl = createTtlField(item?.expiresMs ?? null);
  const code = html('code');
  const problem = html('p', { role: 'alert' });
  const lock = item?.lock ?? null;
  let shownFormat = values[0]!.format;
  /** The line break of the value, which the text area has replaced with LF. */
  let lineBreak = '\n';
  const valueNow = (): ValueText => ({
    format: shownFormat,
    text: text.value.replaceAll('\n', lineBreak),
  });

  const keyNow = (): unknown => {
    if (item !== null) return item.key;
    const parts = keyInputs.filter(({ value }) => value !== '').map(keyPartOf);
    return parts.length > 1 ? parts : (parts[0] ?? null);
  };
  /** Identifies the key and the value, so that a confirmation cannot apply to later edits. */
  const editNow = (): string => JSON.stringify([keyNow(), valueNow()]);
  const showCode = (value: ValueText | null): void => {
    const key = keyNow();
    const isValid =
      (key !== null || store.kind === 'table') && (value === null || ttl.problem === null);
    const expiry = { ttlMs: ttl.ttlMs, isExpiring: item !== null && item.expiresMs !== null };
    setText(
      code,
      isValid ? codeOfChange({ store, key, value, isNew: item === null, ...expiry }) : '',
    );
  };
  const showSaved = () => (lock === null ? showCode(valueNow()) : setText(code, ''));
  const show = (value: ValueText): void => {
    shownFormat = value.format;
    lineBreak = lineBreakOf(value.text) ?? '\n';
    format.value = value.format;
    text.value = value.text;
    text.setSelectionRange(0, 0);
    const lines = value.text.slice(0, ROW_COUNT_MAX * LINE_LENGTH).split('\n');
    const rowCount = lines.reduce((sum, line) => sum + 1 + line.length / LINE_LENGTH, 0);
    text.rows = Math.min(ROW_COUNT_MAX, Math.ceil(rowCount) + 1);
    showSaved();
  };
  const showSibling = (index: number): void => {
    values[shownIndex] = valueNow();
    shownIndex = index;
    show(values[index]!);
  };
  /** Locks the fields during a change, because the editor closes afterward and would drop further edits. */
  const setBusy = (next: boolean): void => {
    isBusy = next;
    editor.ariaBusy = String(next);
    for (const field of [...keyInputs, text, ttl.input]) field.readOnly = next || lock !== null;
  };
  const dismiss = (): void => {
    if (isBusy) return;
    if (isEdited) problem.replaceChildren('This item has unsaved changes. Click Save or Discard.');
    else close();
  };
  const change = async (run: (shown: string) => Promise<void>): Promise<void> => {
    if (isBusy) return;
    setBusy(true);
    const shown = code.textContent;
    const sent = editNow();
    problem.replaceChildren();
    try {
      await run(shown);
    } catch (error) {
      problem.replaceChildren(messageOf(error));
      const isOld = messageOf(error) === conflictMessages.changed;
      setBusy(false);
      if (isOld && readAgain !== undefined) problem.append(' ', createButton('Reload', readAgain));
      if (messageOf(error).includes(UNREADABLE_NOTE)) {
        problem.append(
          ' ',
          createButton('Save anyway', () => save(editNow() === sent)),
        );
      }
    }
  };
  const save = (isConfirmed = false): void => {
    if (lock !== null) return;
    const checks = [...keyInputs.map((input) => ({ input, problem: keyProblemOf(input) })), ttl];
    const invalid = checks.find((check) => check.problem !== null);
    if (invalid !== undefined) {
      problem.replaceChildren(invalid.problem!);
      invalid.input.focus();
      return;
    }
    showSaved();
    const request = {
      store,
      key: keyNow(),
      version: item?.version ?? null,
      value: valueNow(),
      isConfirmed,
      // An unedited TTL is omitted so that the item keeps its exact expiry time.
      ...(ttl.isEdited && { ttlMs: ttl.ttlMs }),
    };
    void change(async (shown) => {
      await source.call('saveItem', request, shown);
      onSaved();
    });
  };
  const remove = (): void => {
    showCode(null);
    void change(async (shown) => {
      const { key, version } = item!;
      const removal = await source.call('removeItem', { store, key, version }, shown);
      onRemoved?.(removal, shown);
    });
  };

  const saveButton = createButton('Save', () => save());
  const removeButton = createButton('Delete', remove);
  const closeButton = createButton('Close', () => isBusy || close());
  removeButton.className = 'remove';
  for (const control of [format, ttl.input, saveButton]) control.disabled = lock !== null;
  for (const type of ['pointerenter', 'focus']) {
    removeButton.addEventListener(type, () => showCode(null));
    saveButton.addEventListener(type, showSaved);
  }
  removeButton.addEventListener('pointerleave', showSaved);
  removeButton.addEventListener('blur', showSaved);
  text.readOnly = lock !== null;
  format.addEventListener('change', () => {
    const next = format.value as ValueFormat;
    const converted = convertValue(valueNow(), next);
    if (converted !== null) return show({ format: next, text: converted });
    format.value = shownFormat;
    problem.replaceChildren(
      `The format ${formatNames[next]} cannot represent this value. To replace the value, clear it first.`,
    );
  });
  const canExplain = item !== null && (store.kind === 'map' || store.kind === 'bucket');
  const explanation = createExplanationView(source, () => ({ store, key: item!.key }));
  const editor = html(
    'div',
    { class: 'editor' },
    ...keyInputs,
    ...(values.length > 1 ? [createSiblings(values.length, showSibling)] : []),
    text,
    ...(lock === null ? [] : [html('p', {}, lock)]),
    html(
      'div',
      { class: 'buttons' },
      ...[
        saveButton,
        ...(item === null ? [] : [removeButton]),
        ...(canExplain ? [explanation.button] : []),
        closeButton,
        format,
        ...(store.kind === 'table' ? [] : [html('label', {}, 'TTL (seconds) ', ttl.input)]),
      ],
    ),
    ...[problem, code, explanation.view],
  );
  editor.addEventListener('input', showSaved);
  for (const field of [...keyInputs, text, ttl.input]) {
    field.addEventListener('input', () => {
      isEdited = true;
      setText(closeButton, 'Discard');
    });
  }
  editor.addEventListener('keydown', (event) => {
    if (event.key === 'Escape') dismiss();
    else if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) save();
  });
  show(values[0]!);
  return {
    element: editor,
    get hasUnsavedWork() {
      return isEdited || isBusy;
    },
    focus: () => (keyInputs.find(({ required }) => required) ?? text).focus(),
    dismiss,
  };
}

/**
 * Creates the buttons that switch between siblings (concurrent values). Saving one replaces all of
 * them.
 */
function createSiblings(count: number, show: (index: number) => void): HTMLElement {
  const buttons = Array.from({ length: count }, (_, index) =>
    createButton(`Sibling ${index + 1}`, () => choose(index)),
  );
  const choose = (chosen: number): void => {
    for (const [index, button] of buttons.entries()) button.ariaPressed = String(index === chosen);
    show(chosen);
  };
  buttons[0]!.ariaPressed = 'true';
  const note = html('span', {}, 'Saving replaces all siblings with the value shown.');
  return html('div', { class: 'buttons' }, ...buttons, note);
}

function createKeyInputs(kind: StoreKind, types: KeyTypes): HTMLInputElement[] {
  const create = (name: string, type = 'string') => {
    const input = html('input', { placeholder: name, 'aria-label': name, 'data-type': type });
    const numeric = type === 'number' ? { type, step: 'any' } : {};
    return Object.assign(input, { required: name !== OPTIONAL_GROUP }, numeric);
  };
  if (kind !== 'map') return [create('Key')];
  if (types === null) return [create(OPTIONAL_GROUP), create('Key')];
  if (types.length === 1) return [create('Key', types[0])];
  return types.map((type, at) => create(at === 0 ? 'Group' : `Part ${at + 1}`, type));
}

/** Returns why a part of a new key cannot be saved, or `null` if it can. */
function keyProblemOf({ required, value, type }: HTMLInputElement): string | null {
  if (required && value === '') return 'Enter a key.';
  const isRounded =
    type === 'number' && findJsonLoss(value.replace(/^(-?)0+(?=\d)/, '$1')) !== null;
  return isRounded ? 'JavaScript would round this number, so it would name another item.' : null;
}

/** Returns the JSON form of a part of a key. Text stands for its UTF-8 bytes in a binary part. */
function keyPartOf({ value, valueAsNumber, dataset: { type } }: HTMLInputElement): unknown {
  if (type !== 'bytes') return type === 'number' ? valueAsNumber : value;
  return { base64: btoa(String.fromCharCode(...new TextEncoder().encode(value))) };
}

function emptyValue(
  kind: StoreKind,
  keyNames: readonly string[],
  format: ValueFormat = 'text',
): ValueText {
  if (kind !== 'table') return { format, text: '' };
  const members = Object.fromEntries(keyNames.map((name) => [name, '']));
  return { format: 'json', text: JSON.stringify(members, null, 2) };
}
