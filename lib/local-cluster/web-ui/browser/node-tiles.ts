/**
 * The list of nodes as clickable tiles, which also serves keyboard users and small screens. The
 * list is a single Tab stop, and the arrow keys move between nodes. Each zone has a row, with a
 * button that selects all of its nodes.
 */

import { WAITING_COUNT_MIN } from '../node-health.ts';
import { isClientIn, splitByZone, type Zone } from '../topology.ts';
import type { ClusterView, NodeView } from '../view.ts';
import { enableArrowKeys } from './arrow-keys.ts';
import { html, setAttribute, setText } from './dom.ts';
import { formatCount, formatShort, plural } from './format.ts';
import type { SelectNodes } from './ring/node-mark.ts';
import { colorOf, fullLoadOf, ownersOfHints, stateOf } from './ring/node-mark.ts';

/** With more nodes than this, the tiles are compact and show less text. */
const LARGE_TILES_NODE_COUNT_MAX = 12;

const LOAD_TITLE = 'Messages that this node handles per second. All bars have the same scale.';

export function createNodeTiles(container: HTMLElement, choose: SelectNodes) {
  let shape = '';
  let tiles: readonly ReturnType<typeof createTile>[] = [];
  let zoneButtons: readonly ReturnType<typeof createZoneButton>[] = [];
  enableArrowKeys(container, () => [...container.querySelectorAll('button')]);
  const rebuild = (ids: readonly string[], zones: readonly Zone[]): void => {
    tiles = ids.map((id, index) => createTile(id, index, choose));
    zoneButtons = zones.map((zone) => createZoneButton(zone, choose));
    const listOf = (members: readonly string[]) =>
      html(
        'div',
        { class: ids.length > LARGE_TILES_NODE_COUNT_MAX ? 'tiles many' : 'tiles' },
        ...members.map((id) => tiles[ids.indexOf(id)]!.button),
      );
    const { others } = splitByZone(ids, zones);
    container.replaceChildren(
      ...zones.map(({ name, nodes }, index) =>
        html(
          'div',
          { class: 'zone-row', role: 'group', 'aria-label': name },
          zoneButtons[index]!.button,
          listOf(nodes),
        ),
      ),
      ...(others.length > 0 ? [listOf(others)] : []),
    );
  };
  return {
    update(view: ClusterView, chosen: ReadonlySet<string>): void {
      const { nodes, zones, client } = view;
      const ids = nodes.map(({ id }) => id);
      const next = JSON.stringify([ids, zones]);
      if (next !== shape) rebuild(ids, zones);
      shape = next;
      for (const button of zoneButtons) button.update(view, chosen);
      const fullLoad = fullLoadOf(nodes);
      for (const [index, node] of nodes.entries()) {
        const hasClient = client?.isNode === true && client.name === node.id;
        tiles[index]!.update(node, fullLoad, chosen.has(node.id), hasClient);
      }
    },
  };
}

function createZoneButton(zone: Zone, choose: SelectNodes) {
  const { name, nodes: ids } = zone;
  const clientTag = html('span', { class: 'client-tag' });
  const state = html('small');
  const title = `Select all nodes of ${name}`;
  const button = html(
    'button',
    { type: 'button', class: 'zone-button', tabindex: -1, 'data-zone': name, title },
    name,
    ' ',
    state,
    clientTag,
  );
  button.addEventListener('click', ({ shiftKey, ctrlKey, metaKey }) =>
    choose(ids, shiftKey || ctrlKey || metaKey),
  );
  return {
    button,
    update({ nodes, sides, client }: ClusterView, chosen: ReadonlySet<string>): void {
      const states = [...new Set(nodes.filter(({ id }) => ids.includes(id)).map(stateOf))];
      const common = states.length === 1 && states[0] !== 'running' ? states[0]! : '';
      const isSplit = sides.filter((side) => ids.some((id) => side.includes(id))).length > 1;
      setText(state, isSplit ? 'split' : common);
      setText(clientTag, client?.isNode === false && isClientIn(zone, client) ? 'client' : '');
      setAttribute(button, 'aria-pressed', String(ids.every((id) => chosen.has(id))));
    },
  };
}

export function createTile(id: string, index: number, choose: SelectNodes) {
  const swatch = html('span', { class: `swatch ${colorOf(index)}` }, id);
  const symbol = html('span');
  const word = html('span', { class: 'word' });
  const load = html('span');
  const rate = html('span', { class: 'rate' });
  const clientTag = html('span', { class: 'client-tag' });
  const records = html('span', { class: 'records' });
  const notes = html('span');
  const owners = html('span', { class: 'word' });
  const button = html(
    'button',
    { type: 'button', tabindex: index === 0 ? 0 : -1, 'data-node': id },
    swatch,
    html('span', { class: 'state' }, symbol, ' ', word, ' ', clientTag),
    html(
      'span',
      { class: 'node-load', title: LOAD_TITLE },
      html('span', { class: 'meter' }, load),
      rate,
    ),
    html(
      'span',
      { class: 'details' },
      records,
      ' ',
      html('span', { class: 'notes' }, notes, owners),
    ),
  );
  button.addEventListener('click', ({ shiftKey, ctrlKey, metaKey }) =>
    choose([id], shiftKey || ctrlKey || metaKey),
  );
  return {
    button,
    swatch,
    update(
      node: NodeView,
      fullLoad: number,
      isChosen: boolean,
      hasClient: boolean,
      faultyLinkCount = 0,
    ): void {
      setAttribute(button, 'class', `tile ${node.state}${node.isCutOff ? ' cut-off' : ''}`);
      setAttribute(button, 'aria-pressed', String(isChosen));
      setText(symbol, symbols[node.state]);
      setText(word, stateOf(node));
      load.style.width = `${(100 * node.messagesPerSecond) / fullLoad}%`;
      setText(rate, `${formatShort(Math.round(node.messagesPerSecond))} msg/s`);
      setText(clientTag, hasClient ? 'client' : '');
      setText(records, node.state === 'down' ? '' : plural(node.recordCount, 'record'));
      const links = faultyLinkCount === 0 ? [] : [plural(faultyLinkCount, 'faulty link')];
      setText(notes, [...links, ...notesOn(node)].join(', '));
      setText(owners, ownersOfHints(node));
    },
  };
}

const symbols = { running: '', paused: '‖', down: '×' } as const;

/** Returns the status notes for a node's tile. An idle node has none. */
function notesOn({ hintCount, transfers, waitingCount, change, diskDelayMs }: NodeView): string[] {
  return [
    ...(change === undefined ? [] : [change]),
    ...(diskDelayMs === undefined ? [] : [`slow disk (+${diskDelayMs} ms)`]),
    ...(transfers.length === 0 ? [] : [`receiving ${plural(transfers.length, 'partition')}`]),
    ...(waitingCount < WAITING_COUNT_MIN ? [] : [`${formatCount(waitingCount)} messages queued`]),
    ...(hintCount === 0 ? [] : [plural(hintCount, 'hint')]),
  ];
}
