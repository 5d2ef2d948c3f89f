/** Header. */

import { byId, html, setAttribute } from './dom.ts';

interface PanelKind {
  /** Names it in the address. */
  readonly id: string;
  readonly title: string;
  /** Hidden unless it leads. */
  readonly isOptional?: boolean;
  /** Fills it. Called once. */
  readonly create: (place: HTMLElement) => void;
}

/** The first panel is shown if the address names none, or the first of those that lead. */
export function createPanels(kinds: readonly PanelKind[]) {
  const links = kinds.map(({ id, title }) => html('a', { href: `#${id}` }, title));
  for (const [index, { isOptional = false }] of kinds.entries()) links[index]!.hidden = isOptional;
  const places = kinds.map(({ id }) => byId(`panel-${id}`));
  const made = new Set<number>();
  let first = 0;
  byId('panels').append(...links);
  const show = (): void => {
    const named = kinds.findIndex(
      ({ id }, index) => `#${id}` === location.hash && !links[index]!.hidden,
    );
    const shown = named < 0 ? first : named;
    for (const [index, place] of places.entries()) {
      place.hidden = index !== shown;
      setAttribute(links[index]!, 'aria-current', String(index === shown));
    }
    if (!made.has(shown)) kinds[shown]!.create(places[shown]!);
    made.add(shown);
  };
  addEventListener('hashchange', show);
  show();
  return {
    /** Puts these panels before the others, also optional ones. */
    lead(ids: readonly string[]): void {
      const indexes = ids.map((id) => kinds.findIndex((kind) => kind.id === id));
      for (const index of indexes) links[index]!.hidden = false;
      byId('panels').prepend(...indexes.map((index) => links[index]!));
      first = indexes[0]!;
      show();
    },
  };
}
