/** The fields that filter a store's items by the parts of their key, or by an index. */
import type { ItemPage, ListRequest } from '../../items/item-view.ts';
import { html, setChildren } from '../dom.ts';

type KeyParts = Pick<ItemPage, 'keyNames' | 'exactParts' | 'indexes'>;

export interface KeyFilters {
  readonly element: HTMLElement;
  /** Shows the fields that a page of items offers. The fields that remain keep their text and the focus. */
  offer(parts: KeyParts): void;
  read(): Pick<ListRequest, 'filter' | 'index'>;
  /** Returns the sentence that says that no item matches. */
  describeEmpty(): string;
}

export function createKeyFilters(onInput: () => void): KeyFilters {
  const element = html('div', { class: 'filters' });
  let keyInputs: readonly HTMLInputElement[] = [];
  let indexInputs: ReadonlyMap<string, HTMLInputElement> = new Map();
  let exactParts: readonly boolean[] = [];

  /** Returns the index filter that has a value, or `undefined` if items are filtered by key. */
  const wantedIndex = () => [...indexInputs].find(([, { value }]) => value !== '');
  /**
   * Disables the fields that cannot be used at the moment. The parts of a key must be filled
   * in from first to last, and a filter on an index disables all other filters.
   */
  const showOrder = (): void => {
    const wanted = wantedIndex()?.[1];
    for (const [at, input] of keyInputs.entries())
      input.disabled = wanted !== undefined || (at > 0 && keyInputs[at - 1]!.value === '');
    for (const input of indexInputs.values())
      input.disabled = wanted !== undefined && input !== wanted;
  };
  const read: KeyFilters['read'] = () => {
    const [name, input] = wantedIndex() ?? [];
    return {
      filter: keyInputs.map(({ disabled, value }) => (disabled ? '' : value)),
      index: name === undefined ? undefined : { name, value: input!.value },
    };
  };
  element.addEventListener('input', () => {
    showOrder();
    onInput();
  });

  return {
    element,
    read,
    offer({ keyNames, indexes = [], ...parts }) {
      exactParts = parts.exactParts ?? [];
      keyInputs = keyNames.map((name, at) =>
        labeled(keyInputs[at], `${name} ${exactParts[at] ? 'equals' : 'starts with'}`),
      );
      // The index of the listed items keeps its field, although a read of a single replica names no indexes.
      const wanted = wantedIndex();
      const names = new Set(wanted === undefined ? indexes : [...indexes, wanted[0]]);
      indexInputs = new Map(
        [...names].map((name) => [name, labeled(indexInputs.get(name), `${name} equals`)]),
      );
      setChildren(element, [...keyInputs, ...indexInputs.values()]);
      showOrder();
    },
    describeEmpty() {
      const {
        filter: [first = '', second = ''],
        index,
      } = read();
      if (index !== undefined) return `No items have this value in the index “${index.name}”.`;
      if (first === '') return 'Nothing is stored here yet. Click “Add” to create an item.';
      const match = exactParts[second === '' ? 0 : 1]
        ? 'have this number'
        : 'start with this prefix';
      return `No keys ${second === '' ? '' : `in “${first}” `}${match}.`;
    },
  };
}

function labeled(given: HTMLInputElement | undefined, label: string): HTMLInputElement {
  const input = given ?? html('input', { type: 'search' });
  return Object.assign(input, { placeholder: label, ariaLabel: label });
}
