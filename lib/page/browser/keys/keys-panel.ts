/**
 * The panel "Keys": the buckets, maps and tables of the cluster, and what is in them.
 *
 * Invariant: the cluster is asked for one page of items at a time, and only after a person has done something,
 * or nodes have gone or come back.
 */
import { messageOf } from '../../../core/errors.ts';
import type { StoreKind, StoreName } from '../../items/item-view.ts';
import type { ClusterView, ViewSource } from '../../view.ts';
import { html, setText } from '../dom.ts';
import { stateOf } from '../ring/node-mark.ts';
import { createItemEditor } from './item-editor.ts';
import { createItemList } from './item-list.ts';

/** A person may still be typing. */
const TYPING_MS = 200;
/** Most answers come sooner. After this a person wants to know why nothing is there. */
const PATIENCE_MS = 400;

/** Until what failed is asked for again. */
const AGAIN_MS = 1000;

/** The map of the prompt of `ringlet start`, for a cluster that has nothing yet. */
const FIRST_STORE: StoreName = { kind: 'map', name: 'entries' };

const kindNames: Readonly<Record<StoreKind, string>> = {
  table: 'DynamoDB tables',
  redis: 'Redis databases',
  bucket: 'Buckets',
  map: 'Maps',
};

const ONE_COPY =
  'Too many nodes are unreachable for a quorum read. Values are read from a single replica and may be stale.';

/** @param view `null` until the first one has come. */
export function createKeysPanel(place: HTMLElement, given: ViewSource, view: ClusterView | null) {
  let isOneCopy = view !== null && lacksCopies(view);
  const call: ViewSource['call'] = (name, argument, code) => {
    const isRead = name === 'listStores' || name === 'listItems' || name === 'readItem';
    return given.call(name, isRead ? { ...Object(argument), isOneCopy } : argument, code);
  };
  const source = { ...given, call };
  const note = html('p', { id: 'one-copy', role: 'note' }, ONE_COPY);
  note.hidden = !isOneCopy;
  const choice = html('select', {
    id: 'store',
    'aria-label': 'Map, bucket, table or Redis database',
  });
  const reload = html('button', { type: 'button', title: 'Reload', 'aria-label': 'Reload' }, '↻');
  const add = html('button', { type: 'button', id: 'add-item' }, 'Add');
  const filters = html('div', { class: 'filters' });
  const adding = html('div', { class: 'new' });
  const status = html('p', { role: 'status' });
  const more = html('button', { type: 'button', id: 'more-items' }, 'Show more');
  const list = createItemList(source);
  more.hidden = true;
  place.append(
    html('div', { class: 'store' }, choice, reload, add),
    ...[note, filters, adding, status, list.element, more],
  );

  let stores: readonly StoreName[] = [];
  let keyNames: readonly string[] = [];
  let inputs: readonly HTMLInputElement[] = [];
  /** The inputs for the values of indexes, by the names of these. */
  let indexInputs: ReadonlyMap<string, HTMLInputElement> = new Map();
  /** Counts what was asked for, so that a late answer does not replace a newer one. */
  let askedCount = 0;
  let next: unknown = null;
  let isFirstPage = true;

  const waitFor = async <T>(answer: Promise<T>): Promise<T> => {
    const timer = setTimeout(() => setText(status, 'Loading…'), PATIENCE_MS);
    return answer.finally(() => clearTimeout(timer));
  };
  /** A node may be starting, or taken for alive although it is not. A person who looks here need not ask again. */
  const tryAgain = (error: unknown, read: () => Promise<void>): void => {
    const asked = askedCount;
    setText(status, `${messageOf(error)} Retrying…`);
    setTimeout(() => {
      if (asked === askedCount && !place.hidden) void read();
    }, AGAIN_MS);
  };
  const readItems = async (after: unknown): Promise<void> => {
    const store = stores.find((one) => idOf(one) === choice.value);
    if (store === undefined) return;
    const asked = ++askedCount;
    const filter = inputs.map(({ value }) => value);
    const [name, input] = wantedIndex() ?? [];
    const index = name === undefined ? undefined : { name, value: input!.value };
    list.element.setAttribute('aria-busy', 'true');
    try {
      const page = await waitFor(call('listItems', { store, filter, after, index }));
      if (asked !== askedCount) return;
      if (after === null) list.clear(store);
      list.add(page.items);
      showFilters(page.keyNames, page.indexes ?? []);
      next = page.next;
      more.hidden = next === null;
      isFirstPage = after === null;
      setText(status, list.isEmpty ? emptyText(filter, name, next !== null) : '');
    } catch (error) {
      if (asked === askedCount) tryAgain(error, () => readItems(after));
    }
    if (asked === askedCount) list.element.removeAttribute('aria-busy');
  };

  const showFilters = (names: readonly string[], indexes: readonly string[]): void => {
    if (String([names, indexes]) === String([keyNames, [...indexInputs.keys()]])) return;
    const create = (label: string) =>
      html('input', { type: 'search', placeholder: label, 'aria-label': label });
    keyNames = names;
    inputs = names.map((name) => create(`${name} starts with`));
    indexInputs = new Map(indexes.map((name) => [name, create(`${name} equals`)]));
    filters.replaceChildren(...inputs, ...indexInputs.values());
    showOrder();
  };

  /** The index that items are looked for by; `undefined`: they are looked for by their keys. */
  const wantedIndex = () => [...indexInputs].find(([, { value }]) => value !== '');

  /** The parts of a key are looked for from the first to the last, or items by one index alone. */
  const showOrder = (): void => {
    const wanted = wantedIndex()?.[1];
    for (const [index, input] of inputs.entries()) {
      input.disabled = wanted !== undefined || (index > 0 && inputs[index - 1]!.value === '');
    }
    for (const input of indexInputs.values()) {
      input.disabled = wanted !== undefined && input !== wanted;
    }
  };

  const readStores = async (): Promise<void> => {
    const wasOneCopy = isOneCopy;
    try {
      const found = await waitFor(call('listStores', null));
      stores = found.length > 0 ? found : [FIRST_STORE];
    } catch (error) {
      if (wasOneCopy === isOneCopy) tryAgain(error, readStores);
      return;
    }
    const before = choice.value;
    const groups = Map.groupBy(stores, ({ kind }) => kind);
    const options = [...groups].map(([kind, members]) =>
      html('optgroup', { label: kindNames[kind] }, ...members.map(optionOf)),
    );
    choice.replaceChildren(...options);
    if (stores.some((store) => idOf(store) === before)) choice.value = before;
    await readItems(null);
  };

  const openNew = async (): Promise<void> => {
    const close = () => {
      adding.replaceChildren();
      add.focus();
    };
    const store = stores.find((one) => idOf(one) === choice.value);
    if (store === undefined) return;
    const onSaved = () => {
      close();
      void readItems(null);
    };
    // A new value is most likely like those that are there.
    const like = await list.readFirst().catch(() => null);
    // Programs read the values of a map as JSON, unless they have another codec.
    const format = like?.values[0]?.format ?? (store.kind === 'map' ? 'json' : 'text');
    const editor = createItemEditor(source, {
      store,
      item: null,
      keyNames,
      format,
      close,
      onSaved,
    });
    adding.replaceChildren(editor);
    editor.querySelector<HTMLElement>('input, textarea')?.focus();
  };

  let timer = 0;
  filters.addEventListener('input', () => {
    showOrder();
    clearTimeout(timer);
    timer = setTimeout(() => void readItems(null), TYPING_MS);
  });
  choice.addEventListener('change', () => {
    for (const input of [...inputs, ...indexInputs.values()]) input.value = '';
    adding.replaceChildren();
    void readItems(null);
  });
  reload.addEventListener('click', () => void readStores());
  more.addEventListener('click', () => void readItems(next));
  add.addEventListener('click', () => void openNew());
  // Programs may have written something while the person was away. What the person has begun stays.
  const refresh = () => {
    const isBusy = place.hidden || place.querySelector('.editor, .undo') !== null;
    if (!isBusy && isFirstPage) void readStores();
  };
  addEventListener('focus', refresh);
  addEventListener('hashchange', refresh);
  void readStores();
  return {
    update(next: ClusterView): void {
      if (isOneCopy === lacksCopies(next)) return;
      isOneCopy = !isOneCopy;
      note.hidden = !isOneCopy;
      refresh();
    },
  };
}

/** True if so many nodes are dead, paused or cut off that some items may have too few copies for a read. */
function lacksCopies({ nodes, replication: { n, r } }: ClusterView): boolean {
  const copyCount = Math.min(n, nodes.length);
  const neededCount = Math.max(r, Math.floor(copyCount / 2) + 1);
  const awayCount = nodes.filter((node) => stateOf(node) !== 'running').length;
  return awayCount > Math.max(0, copyCount - neededCount);
}

function idOf({ kind, name }: StoreName): string {
  return `${kind} ${name}`;
}

function optionOf(store: StoreName): HTMLOptionElement {
  return html('option', { value: idOf(store) }, store.name);
}

function emptyText(
  [first = '', second = '']: readonly string[],
  index: string | undefined,
  hasMore: boolean,
): string {
  if (hasMore) return 'No matches so far. Click “Show more” to continue the scan.';
  if (index !== undefined) return `No items have this value in the index “${index}”.`;
  if (second !== '') return `No keys in “${first}” start with this prefix.`;
  return first === '' ? 'Nothing is stored here yet.' : 'No keys start with this prefix.';
}
