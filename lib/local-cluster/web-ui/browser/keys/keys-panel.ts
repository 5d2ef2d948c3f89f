/**
 * The Keys panel, which browses and edits the cluster's buckets, maps, DynamoDB tables and Redis
 * databases.
 *
 * Invariants:
 * 1. The panel does not poll. It requests one page of items at a time, and only after a user action
 *    or after the read quorum was lost or regained.
 * 2. Every row and editor belongs to the selected store. Selecting another one removes them at once,
 *    and the responses for the previous one are ignored.
 */
import { messageOf } from '../../../../core/errors.ts';
import type { KeyTypes, StoreKind, StoreName } from '../../items/item-view.ts';
import type { ClusterView, ViewSource } from '../../view.ts';
import { html, setText } from '../dom.ts';
import { stateOf } from '../ring/node-mark.ts';
import { createItemEditor } from './item-editor.ts';
import { createItemList } from './item-list.ts';

/** The debounce delay between typing in a filter and reloading the list. */
const DEBOUNCE_MS = 200;
/** The delay before "Loading…" is shown. Most responses arrive sooner. */
const LOADING_DELAY_MS = 400;

/** The delay before a failed read is retried. */
const RETRY_DELAY_MS = 1000;

/**
 * The store that is offered if the cluster is empty: the default map of the `ringlet start` REPL.
 */
const FIRST_STORE: StoreName = { kind: 'map', name: 'entries' };

const kindNames: Readonly<Record<StoreKind, string>> = {
  table: 'DynamoDB tables',
  redis: 'Redis databases',
  bucket: 'Buckets',
  map: 'Maps',
};

const SINGLE_REPLICA_NOTE =
  'Too many nodes are unreachable for a quorum read. Values are read from a single replica and may be stale.';

/**
 * Creates the Keys panel.
 *
 * @param view The latest cluster view, or `null` if none has arrived yet.
 */
export function createKeysPanel(
  container: HTMLElement,
  given: ViewSource,
  view: ClusterView | null,
) {
  let isOneCopy = view !== null && lacksReadQuorum(view);
  const call: ViewSource['call'] = (name, argument, code) => {
    const isRead = name === 'listStores' || name === 'listItems' || name === 'readItem';
    return given.call(name, isRead ? { ...Object(argument), isOneCopy } : argument, code);
  };
  const source = { ...given, call };
  const note = html('p', { id: 'one-copy', role: 'note' }, SINGLE_REPLICA_NOTE);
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
  container.append(
    html('div', { class: 'store' }, choice, reload, add),
    ...[note, filters, adding, status, list.element, more],
  );

  let stores: readonly StoreName[] = [];
  /** Each selection creates a new object, so identity detects outdated responses. */
  let selected: StoreName | null = null;
  let keyNames: readonly string[] = [];
  let inputs: readonly HTMLInputElement[] = [];
  /** The filter inputs for index values, by index name. */
  let indexInputs: ReadonlyMap<string, HTMLInputElement> = new Map();
  /** Numbers the list requests, so that a delayed response cannot replace a newer one. */
  let requestCount = 0;
  let next: unknown = null;
  let isFirstPage = true;

  const waitFor = async <T>(response: Promise<T>): Promise<T> => {
    const timer = setTimeout(() => setText(status, 'Loading…'), LOADING_DELAY_MS);
    return response.finally(() => clearTimeout(timer));
  };
  /**
   * Shows the error and retries automatically. Failures are often transient, for example while a
   * node starts or before a failed node is detected.
   */
  const scheduleRetry = (error: unknown, read: () => Promise<void>): void => {
    const asked = requestCount;
    setText(status, `${messageOf(error)} Retrying…`);
    setTimeout(() => {
      if (asked === requestCount && !container.hidden) void read();
    }, RETRY_DELAY_MS);
  };
  const select = (store: StoreName): void => {
    selected = { ...store };
    list.clear(store);
    adding.replaceChildren();
    showFilters([], []);
    more.hidden = true;
    setText(status, '');
  };
  const readItems = async (after: unknown): Promise<void> => {
    const store = selected;
    if (store === null) return;
    const asked = ++requestCount;
    const filter = inputs.map(({ value }) => value);
    const [name, input] = wantedIndex() ?? [];
    const index = name === undefined ? undefined : { name, value: input!.value };
    list.element.setAttribute('aria-busy', 'true');
    try {
      const page = await waitFor(call('listItems', { store, filter, after, index }));
      if (asked !== requestCount) return;
      if (after === null) list.clear(store);
      list.add(page.items);
      showFilters(page.keyNames, page.indexes ?? []);
      next = page.next;
      more.hidden = next === null;
      isFirstPage = after === null;
      setText(status, list.isEmpty ? emptyText(filter, name, next !== null) : '');
    } catch (error) {
      if (asked === requestCount) scheduleRetry(error, () => readItems(after));
    }
    if (asked === requestCount) list.element.removeAttribute('aria-busy');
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

  /** Returns the index filter that has a value, or `undefined` if items are filtered by key. */
  const wantedIndex = () => [...indexInputs].find(([, { value }]) => value !== '');

  /**
   * Disables the filter inputs that cannot be used at the moment. The parts of a key must be filled
   * in from first to last, and a filter on an index disables all other filters.
   */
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
      if (wasOneCopy === isOneCopy) scheduleRetry(error, readStores);
      return;
    }
    const kept = selected;
    const isListed = stores.some((store) => kept !== null && idOf(store) === idOf(kept));
    // A store that has become empty stays selected while the user adds an item to it.
    if (!isListed && kept !== null && adding.hasChildNodes()) stores = [...stores, kept];
    else if (!isListed) select(stores[0]!);
    const groups = Map.groupBy(stores, ({ kind }) => kind);
    const options = [...groups].map(([kind, members]) =>
      html('optgroup', { label: kindNames[kind] }, ...members.map(optionOf)),
    );
    choice.replaceChildren(...options);
    choice.value = idOf(selected!);
    await readItems(null);
  };

  const openNew = async (): Promise<void> => {
    const close = () => {
      editor.remove();
      add.focus();
    };
    const store = selected;
    if (store === null) return;
    const onSaved = () => {
      if (store !== selected) return;
      if (editor.isConnected) close();
      void readItems(null);
    };
    let keyTypes: KeyTypes;
    try {
      keyTypes = await call('readKeyTypes', { store });
    } catch (error) {
      if (store === selected)
        adding.replaceChildren(html('p', { role: 'alert' }, messageOf(error)));
      return;
    }
    // A new value defaults to the format of the first listed item.
    const like = await list.readFirst().catch(() => null);
    if (store !== selected) return;
    // JSON is the default codec of maps, so it is the default format for an empty map.
    const usual = like?.values[0]?.format ?? (store.kind === 'map' ? 'json' : 'text');
    // A Redis string is text, even if the first one happens to be JSON.
    const format = store.kind === 'redis' && usual === 'json' ? 'text' : usual;
    const editor = createItemEditor(source, {
      store,
      item: null,
      keyNames,
      format,
      keyTypes,
      close,
      onSaved,
    });
    adding.replaceChildren(editor);
    editor.querySelector<HTMLElement>('input, textarea')?.focus();
  };

  let timer = 0;
  filters.addEventListener('input', () => {
    showOrder();
    // The cursor belongs to the previous filter.
    more.hidden = true;
    clearTimeout(timer);
    timer = setTimeout(() => void readItems(null), DEBOUNCE_MS);
  });
  choice.addEventListener('change', () => {
    select(stores.find((store) => idOf(store) === choice.value)!);
    void readItems(null);
  });
  reload.addEventListener('click', () => void readStores());
  more.addEventListener('click', () => void readItems(next));
  add.addEventListener('click', () => void openNew());
  // Reloads the list, because the application may have written while the panel was in the
  // background. An open editor or Undo button prevents the reload.
  const refresh = () => {
    const isBusy = container.hidden || container.querySelector('.editor, .undo') !== null;
    if (!isBusy && isFirstPage) void readStores();
  };
  addEventListener('focus', refresh);
  addEventListener('hashchange', refresh);
  void readStores();
  return {
    update(next: ClusterView): void {
      if (isOneCopy === lacksReadQuorum(next)) return;
      isOneCopy = !isOneCopy;
      note.hidden = !isOneCopy;
      refresh();
    },
  };
}

/**
 * True if so many nodes are down, paused or isolated that some items may have too few reachable
 * replicas for a quorum read.
 */
function lacksReadQuorum({
  nodes,
  zones,
  sides,
  owners,
  replication: { n, r },
}: ClusterView): boolean {
  const replicaCount = Math.min(n, nodes.length);
  const neededCount = Math.max(r, Math.floor(replicaCount / 2) + 1);
  const unavailable = new Set(
    nodes.filter((node) => stateOf(node) !== 'running').map(({ id }) => id),
  );
  // The nodes of a zone share few items, so a whole zone can be down without the loss of a quorum.
  // During a partition, however, the web UI's own location may be on the minority side.
  const unavailableCount =
    zones.length > 0 && sides.length === 0
      ? Math.max(...owners.map((ids) => ids.filter((id) => unavailable.has(id)).length))
      : unavailable.size;
  return unavailableCount > Math.max(0, replicaCount - neededCount);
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
