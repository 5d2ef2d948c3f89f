/**
 * The action bar of the web UI: buttons that act on the selected nodes, their links or the ring,
 * with a preview of the equivalent code.
 */

import { LIST_LENGTH_MAX, shortList } from '../../../core/base/short-list.ts';
import { DISK_DELAY_MS_MAX } from '../../../core/config/disk-delay.ts';
import { messageOf } from '../../../core/errors.ts';
import { type Action, type ActionType, codeOf } from '../actions.ts';
import { nameNodes, type Sides, splitByZone, type Zone } from '../topology.ts';
import type { ClusterView, NodeView, ViewSource } from '../view.ts';
import { html, setAttribute, setText } from './dom.ts';
import { plural } from './format.ts';

interface ButtonKind {
  readonly type: ActionType;
  readonly label: string;
  /** The button's tooltip. */
  readonly title: string;
  /**
   * Returns the IDs of the nodes that the action applies to.
   *
   * @param coming The IDs of nodes that are being added and are not in the view yet.
   */
  readonly of: (
    chosen: readonly NodeView[],
    all: readonly NodeView[],
    coming: readonly string[],
  ) => readonly string[];
  /** The button is disabled if the action applies to fewer nodes than this. */
  readonly countMin: number;
}

const idsOf = (nodes: readonly NodeView[]) => nodes.map(({ id }) => id);
const inState =
  (...states: NodeView['state'][]) =>
  (chosen: readonly NodeView[]) =>
    idsOf(chosen.filter(({ state }) => states.includes(state)));

const groups: readonly { readonly name: string; readonly buttons: readonly ButtonKind[] }[] = [
  {
    name: 'Node',
    buttons: [
      {
        type: 'kill',
        label: 'Kill',
        title: 'Stop the selected nodes immediately, as in a crash',
        of: inState('running', 'paused'),
        countMin: 1,
      },
      {
        type: 'restart',
        label: 'Restart',
        title:
          'Start the selected nodes from their stored data, killing them first if they are running',
        of: idsOf,
        countMin: 1,
      },
      {
        type: 'wipe',
        label: 'Wipe',
        title: 'Kill the selected nodes and delete their data, as if their disks had been replaced',
        of: idsOf,
        countMin: 1,
      },
      {
        type: 'pause',
        label: 'Pause',
        title: 'Suspend the selected nodes, like a long garbage collection pause',
        of: inState('running'),
        countMin: 1,
      },
      {
        type: 'resume',
        label: 'Resume',
        title: 'Resume the selected paused nodes',
        of: inState('paused'),
        countMin: 1,
      },
    ],
  },
  {
    name: 'Disk',
    buttons: [
      {
        type: 'resetDisk',
        label: 'Reset',
        title: 'Restore the normal disk speed of the selected nodes',
        of: (chosen) => idsOf(chosen.filter(({ diskDelayMs }) => diskDelayMs !== undefined)),
        countMin: 1,
      },
      {
        type: 'slowDisk',
        label: 'Slow down',
        title: 'Add the given delay to each fsync of the selected nodes',
        of: idsOf,
        countMin: 1,
      },
    ],
  },
  {
    name: 'Ring',
    buttons: [
      {
        type: 'join',
        label: 'Add node',
        title:
          'Start a new node, in the selected zone if there is one, and move ring partitions to it',
        countMin: 1,
        of: (_, all, coming) => [freeId([...idsOf(all), ...coming])],
      },
      {
        type: 'leave',
        label: 'Remove node',
        title: 'Move the ring partitions of the selected nodes to the other nodes, then stop them',
        of: idsOf,
        countMin: 1,
      },
    ],
  },
  {
    name: 'Links',
    buttons: [
      {
        type: 'isolate',
        label: 'Isolate',
        title: 'Cut the selected nodes off from all others, in addition to any existing partition',
        of: idsOf,
        countMin: 1,
      },
      {
        type: 'block',
        label: 'Block',
        title: 'Drop all messages between the selected nodes or zones (select at least two)',
        of: idsOf,
        countMin: 2,
      },
      {
        type: 'unblock',
        label: 'Unblock',
        title: 'Undo Block between the selected nodes (select at least two). A partition remains.',
        of: idsOf,
        countMin: 2,
      },
      {
        type: 'heal',
        label: 'Heal all',
        title: 'Remove all network faults',
        of: () => [],
        countMin: 0,
      },
      {
        type: 'slow',
        label: 'Degrade',
        title: 'Apply the given latency and message loss to all links of the selected nodes',
        of: idsOf,
        countMin: 1,
      },
    ],
  },
];

export function createActionBar(container: HTMLElement, { call, impossible = [] }: ViewSource) {
  let chosen: readonly NodeView[] = [];
  /** The selected zones. It is empty unless the selection consists of complete zones. */
  let chosenZones: readonly Zone[] = [];
  let all: readonly NodeView[] = [];
  let coming: readonly string[] = [];
  let partitionGroups: Sides = [];
  /** The actions in flight, as JSON. Repeating one could only fail. */
  const inFlight = new Set<string>();
  const heading = html('h2');
  const several = html('input', { type: 'checkbox', id: 'several' });
  const code = html('code', { id: 'code' });
  const problem = html('p', { role: 'alert' });
  const waiting = html('p', { role: 'status' });
  const diskDelay = numberField('ms', 'Delay per fsync', { value: 200, max: DISK_DELAY_MS_MAX });
  const latency = numberField('ms', 'Latency per message', { value: 100, max: 60_000 });
  const loss = numberField('% loss', 'Percentage of messages to drop', { value: 0, max: 100 });

  const run = async (action: Action, label: string): Promise<void> => {
    const id = JSON.stringify(action);
    if (inFlight.has(id)) return;
    inFlight.add(id);
    problem.replaceChildren();
    if (action.type === 'join') coming = [...coming, ...action.nodes];
    try {
      await call('act', action, codeOf(action, partitionGroups));
    } catch (error) {
      // The error names its action, because the selection may have changed by now.
      const nodes = action.nodes.length === 0 ? '' : ` for ${shortList(action.nodes)}`;
      problem.replaceChildren(`“${label}” failed${nodes}. ${messageOf(error)}`);
      coming = coming.filter((id) => !action.nodes.includes(id));
    }
    inFlight.delete(id);
  };
  const createButton = ({ type, label, title, of, countMin }: ButtonKind) => {
    const button = html('button', { type: 'button', 'data-action': type, title }, label);
    button.toggleAttribute('data-repeatable', type === 'join');
    const fields = type === 'slowDisk' ? [diskDelay] : type === 'slow' ? [latency, loss] : [];
    const nodesNow = () => of(chosen, all, coming);
    const actionNow = (): Action => {
      const nodes = nodesNow();
      if (type === 'slowDisk') return { type, nodes, delayMs: diskDelay.read() };
      if (type === 'join' && chosenZones.length === 1)
        return { type, nodes, zone: chosenZones[0]!.name };
      if (type === 'block' && chosenZones.length > 1) {
        return { type, nodes, groups: chosenZones.map((zone) => zone.nodes) };
      }
      if (type !== 'slow') return { type, nodes };
      return { type, nodes, settings: { latencyMs: latency.read(), loss: loss.read() / 100 } };
    };
    const isPossible = () => nodesNow().length >= countMin;
    const findProblem = () => fields.map((field) => field.problem()).find(Boolean);
    const preview = () =>
      isPossible() && setText(code, findProblem() ? '' : codeOf(actionNow(), partitionGroups));
    button.addEventListener('click', () => {
      if (!isPossible()) return;
      preview();
      const invalid = findProblem();
      if (invalid) problem.replaceChildren(invalid);
      else void run(actionNow(), label);
    });
    button.addEventListener('pointerenter', preview);
    button.addEventListener('focus', preview);
    // The button uses `aria-disabled`, because `disabled` would drop the keyboard focus when the
    // state of the node changes.
    const update = () => setAttribute(button, 'aria-disabled', String(!isPossible()));
    update();
    return { button, update };
  };
  const rows = groups
    .map(({ name, buttons }) => ({
      name,
      buttons: buttons.filter(({ type }) => !impossible.includes(type)).map(createButton),
    }))
    .filter(({ buttons }) => buttons.length > 0);
  container.append(
    heading,
    html('label', {}, several, 'Select multiple'),
    html(
      'div',
      { class: 'groups' },
      ...rows.map(({ name, buttons }) =>
        html(
          'div',
          { class: 'buttons', role: 'group', 'aria-label': name },
          html('span', { class: 'group' }, name),
          ...buttons.map(({ button }) => button),
          ...(name === 'Disk' ? [diskDelay.label] : []),
          ...(name === 'Links' ? [latency.label, loss.label] : []),
        ),
      ),
    ),
    code,
    problem,
    waiting,
  );
  return {
    get isChoosingSeveral() {
      return several.checked;
    },
    update(view: ClusterView, ids: ReadonlySet<string>): void {
      const { nodes, zones, awaited } = view;
      const before = String(idsOf(chosen));
      ({ nodes: all, partitionGroups = [] } = view);
      coming = coming.filter((id) => !idsOf(nodes).includes(id));
      chosen = nodes.filter(({ id }) => ids.has(id));
      if (before !== String(idsOf(chosen))) for (const part of [code, problem]) setText(part, '');
      setText(waiting, awaited.length === 0 ? '' : describeWaiting(nodes, awaited));
      const { complete, others } = splitByZone(idsOf(chosen), zones);
      chosenZones = others.length === 0 ? complete : [];
      const prompt = zones.length === 0 ? 'Select a node' : 'Select a node or a zone';
      setText(
        heading,
        chosen.length === 0 ? prompt : describeSelection(idsOf(chosen), chosenZones),
      );
      for (const { buttons } of rows) for (const { update } of buttons) update();
    },
  };
}

function describeSelection(ids: readonly string[], zones: readonly Zone[]): string {
  if (ids.length > LIST_LENGTH_MAX)
    return plural(ids.length, 'node') + (zones.length > 0 ? `: ${nameNodes(ids, zones)}` : '');
  if (zones.length === 0) return `${ids.length > 1 ? 'Nodes' : 'Node'} ${ids.join(', ')}`;
  return zones.map(({ name, nodes }) => `${name} (${nodes.join(', ')})`).join(', ');
}

/**
 * Returns a status text such as `b is leaving. The membership change is waiting for d to run
 * again.`
 */
function describeWaiting(nodes: readonly NodeView[], awaited: readonly string[]): string {
  const changes = nodes.flatMap(({ id, change }) =>
    change === undefined ? [] : `${id} is ${change}`,
  );
  return `${shortList(changes)}. The membership change is waiting for ${shortList(awaited)} to run again.`;
}

function numberField(
  unit: string,
  title: string,
  { value, max }: { readonly value: number; readonly max: number },
) {
  const input = html('input', {
    type: 'number',
    min: 0,
    max,
    step: 'any',
    required: '',
    value,
    title,
  });
  return {
    label: html('label', { class: 'number' }, input, unit),
    read: () => input.valueAsNumber,
    problem: () => (input.validity.valid ? null : `${title} must be a number from 0 to ${max}.`),
  };
}

/**
 * Returns an unused node ID: the next letter, or a numbered ID such as `n27` if no letter is next.
 */
function freeId(ids: readonly string[]): string {
  const letters = 'abcdefghijklmnopqrstuvwxyz'.split('');
  const last = letters.findLastIndex((letter) => ids.includes(letter));
  const next = last < 0 ? undefined : letters[last + 1];
  if (next !== undefined) return next;
  for (let number = ids.length + 1; ; number++) {
    if (!ids.includes(`n${number}`)) return `n${number}`;
  }
}
