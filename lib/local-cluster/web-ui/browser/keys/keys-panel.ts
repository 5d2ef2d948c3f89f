/**
 * The Keys panel, which browses and edits the cluster's buckets, maps, DynamoDB tables and Redis
 * databases. It selects a store, whose own view (`store-view.ts`) shows the items.
 *
 * Invariants:
 * 1. The panel does not poll. It requests one page of items at a time, and only after a user action
 *    or after the read quorum was lost or regained.
 * 2. The view of a store is discarded when another store is selected, unless it has unsaved work.
 */
import { messageOf } from '../../../../core/errors.ts';
import type { StoreKind, StoreName } from '../../items/item-view.ts';
import { isOwnBucket } from '../../own-buckets.ts';
import { lacksReadQuorum } from '../../read-quorum.ts';
import type { ClusterView, ViewSource } from '../../view.ts';
import { createButton, html, setText } from '../dom.ts';
import { LatestRequest } from '../latest-request.ts';
import { createStoreForm } from './store-form.ts';
import { createStoreView, RETRY_DELAY_MS, type StoreView } from './store-view.ts';

/**
 * The store that is offered while the application has none: the default map of the `ringlet start` REPL.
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
  const status = html('p', { role: 'status' }, 'Loading…');
  const body = html('div');
  const storesRequest = new LatestRequest();
  /** The stores that have items. */
  let listed: readonly StoreName[] = [];
  let offered: readonly StoreName[] = [];
  let selected: StoreView | null = null;
  /** True while the selection is {@link FIRST_STORE} only because the cluster was empty. */
  let isPlaceholder = false;
  /** The views of the other stores that had unsaved work when the user left them. */
  const unsaved = new Map<string, StoreView>();

  const showChoices = (): void => {
    for (const [id, view] of unsaved) if (!view.hasUnsavedWork) unsaved.delete(id);
    const isEmpty = listed.every(({ kind, name }) => kind === 'bucket' && isOwnBucket(name));
    // A store without items is not listed, but it stays available while it is in use.
    const used = [...unsaved.values(), selected!].map(({ store }) => store);
    const all = [...listed, ...(isEmpty ? [FIRST_STORE] : []), ...used];
    offered = [...new Map(all.map((store) => [idOf(store), store])).values()];
    const optionOf = (store: StoreName): HTMLOptionElement => {
      const id = idOf(store);
      return html('option', { value: id }, store.name, unsaved.has(id) ? ' (unsaved changes)' : '');
    };
    const groups = [...Map.groupBy(offered, ({ kind }) => kind)].map(([kind, members]) =>
      html('optgroup', { label: kindNames[kind] }, ...members.map(optionOf)),
    );
    // Replacing the options would disturb a user who has opened the menu.
    const isSame =
      groups.length === choice.children.length &&
      groups.every((group, at) => group.isEqualNode(choice.children[at]!));
    if (!isSame) choice.replaceChildren(...groups);
    choice.value = idOf(selected!.store);
  };
  const select = (store: StoreName): StoreView => {
    // The store may have received its first item, and must then stay in the menu after the user leaves it.
    const onChanged = (): void => {
      if (!listed.some((one) => idOf(one) === idOf(store))) readStores();
    };
    if (selected?.hasUnsavedWork) unsaved.set(idOf(selected.store), selected);
    selected =
      unsaved.get(idOf(store)) ?? createStoreView(source, store, () => add.focus(), onChanged);
    unsaved.delete(idOf(store));
    isPlaceholder = false;
    setText(status, '');
    body.replaceChildren(selected.element);
    showChoices();
    selected.reload();
    return selected;
  };
  const showStores = (stores: readonly StoreName[]): void => {
    listed = stores;
    // A map, a bucket or a Redis database exists without items, but a table that is not listed was deleted.
    const isGone = ({ store, hasUnsavedWork }: StoreView): boolean =>
      (isPlaceholder || store.kind === 'table') &&
      !hasUnsavedWork &&
      !stores.some((one) => idOf(one) === idOf(store));
    if (selected !== null && !isGone(selected)) return showChoices();
    select(stores[0] ?? FIRST_STORE);
    isPlaceholder = stores.length === 0;
  };
  const readStores = (): void =>
    void storesRequest.run(call('listStores', null), showStores, (error) => {
      // A selected store reports the outage itself.
      if (selected === null) setText(status, `${messageOf(error)} Retrying…`);
      storesRequest.delay(RETRY_DELAY_MS, () => container.hidden || readStores());
    });
  const reload = (): void => {
    readStores();
    selected?.reload();
  };
  // The application may have written while the panel was in the background.
  const refresh = (): void => {
    if (!container.hidden && selected?.isFirstPage !== false) reload();
  };

  const naming = createStoreForm(source, (store) => select(store).add());
  const addItem = (): void => {
    isPlaceholder = false;
    selected?.add();
  };
  const add = createButton('Add', addItem, { id: 'add-item', title: 'Add an item' });
  const reloadButton = createButton('↻', reload, { title: 'Reload', 'aria-label': 'Reload' });
  container.append(
    html('div', { class: 'store' }, choice, reloadButton, add, naming.button),
    ...[naming.form, note, status, body],
  );
  choice.addEventListener('change', () =>
    select(offered.find((store) => idOf(store) === choice.value)!),
  );
  addEventListener('focus', refresh);
  addEventListener('hashchange', refresh);
  readStores();
  return {
    update(next: ClusterView): void {
      if (isOneCopy === lacksReadQuorum(next)) return;
      isOneCopy = !isOneCopy;
      note.hidden = !isOneCopy;
      refresh();
    },
  };
}

function idOf({ kind, name }: StoreName): string {
  return `${kind} ${name}`;
}
