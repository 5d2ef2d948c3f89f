/**
 * The tabbed panels beside the ring, of which one is visible at a time. A panel is created when it
 * is first shown, so unopened panels send no requests. The URL fragment (such as `#keys`) selects
 * the panel, which makes it linkable.
 */

import { byId, html, setAttribute } from './dom.ts';

interface PanelKind {
  /** The panel's name in the URL fragment. */
  readonly id: string;
  readonly title: string;
  /**
   * True if the panel's tab starts hidden. The `lead` method reveals such a tab and moves it to the
   * front.
   */
  readonly isOptional?: boolean;
  /** Renders the panel into its container. Called once. */
  readonly create: (container: HTMLElement) => void;
}

/** Creates the tabs and shows the panel that the URL names, or the first tab by default. */
export function createPanels(kinds: readonly PanelKind[]) {
  const links = kinds.map(({ id, title }) => html('a', { href: `#${id}` }, title));
  for (const [index, { isOptional = false }] of kinds.entries()) links[index]!.hidden = isOptional;
  const containers = kinds.map(({ id }) => byId(`panel-${id}`));
  const made = new Set<number>();
  let first = 0;
  byId('panels').append(...links);
  const show = (): void => {
    const named = kinds.findIndex(
      ({ id }, index) => `#${id}` === location.hash && !links[index]!.hidden,
    );
    const shown = named < 0 ? first : named;
    for (const [index, container] of containers.entries()) {
      container.hidden = index !== shown;
      setAttribute(links[index]!, 'aria-current', String(index === shown));
    }
    if (!made.has(shown)) kinds[shown]!.create(containers[shown]!);
    made.add(shown);
  };
  addEventListener('hashchange', show);
  show();
  return {
    /**
     * Moves the given tabs to the front, reveals them if they are optional, and makes the first one
     * the default.
     */
    lead(ids: readonly string[]): void {
      const indexes = ids.map((id) => kinds.findIndex((kind) => kind.id === id));
      for (const index of indexes) links[index]!.hidden = false;
      byId('panels').prepend(...indexes.map((index) => links[index]!));
      first = indexes[0]!;
      show();
    },
  };
}
