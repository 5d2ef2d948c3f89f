/**
 * The list of nodes as clickable tiles, which also serves keyboard users and small screens. The
 * list is a single Tab stop, and the arrow keys move between nodes.
 */
import type { ClusterView, NodeView } from '../view.ts';
import { enableArrowKeys } from './arrow-keys.ts';
import { html, setAttribute, setText } from './dom.ts';
import { formatCount, plural } from './format.ts';
import type { SelectNodes } from './ring/node-mark.ts';
import { colorOf, fullLoadOf, ownersOfHints, stateOf } from './ring/node-mark.ts';

/** With more nodes than this, the tiles are compact and show less text. */
const LARGE_TILES_NODE_COUNT_MAX = 12;

/** The mailbox length from which a tile reports queued messages. Short queues are normal. */
const WAITING_COUNT_MIN = 100;

export function createNodeTiles(container: HTMLElement, choose: SelectNodes) {
  const list = html('div', { class: 'tiles' });
  container.append(list);
  let shape = '';
  let tiles: readonly ReturnType<typeof createTile>[] = [];
  enableArrowKeys(list, () => tiles.map(({ button }) => button));
  return {
    update({ nodes }: ClusterView, chosen: ReadonlySet<string>): void {
      const next = nodes.map(({ id }) => id).join();
      if (next !== shape) {
        shape = next;
        tiles = nodes.map(({ id }, index) => createTile(id, index, choose));
        list.replaceChildren(...tiles.map(({ button }) => button));
        list.classList.toggle('many', nodes.length > LARGE_TILES_NODE_COUNT_MAX);
      }
      const fullLoad = fullLoadOf(nodes);
      for (const [index, node] of nodes.entries()) {
        tiles[index]!.update(node, fullLoad, chosen.has(node.id));
      }
    },
  };
}

function createTile(id: string, index: number, choose: SelectNodes) {
  const symbol = html('span');
  const word = html('span', { class: 'word' });
  const load = html('span');
  const records = html('span', { class: 'records' });
  const notes = html('span');
  const owners = html('span', { class: 'word' });
  const button = html(
    'button',
    { type: 'button', tabindex: index === 0 ? 0 : -1, 'data-node': id },
    html('span', { class: `swatch ${colorOf(index)}` }, id),
    html('span', { class: 'state' }, symbol, ' ', word),
    html('span', { class: 'meter' }, load),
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
    update(node: NodeView, fullLoad: number, isChosen: boolean): void {
      setAttribute(button, 'class', `tile ${node.state}${node.isCutOff ? ' cut-off' : ''}`);
      setAttribute(button, 'aria-pressed', String(isChosen));
      setText(symbol, symbols[node.state]);
      setText(word, stateOf(node));
      load.style.width = `${(100 * node.messagesPerSecond) / fullLoad}%`;
      setText(records, node.state === 'down' ? '' : plural(node.recordCount, 'record'));
      setText(notes, notesOn(node).join(', '));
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
