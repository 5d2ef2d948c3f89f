/**
 * Assembles the web UI. It passes each cluster view to the components, and tracks the selected nodes.
 */

import { LIST_LENGTH_MAX } from '../../../core/base/short-list.ts';
import type { ActivityEntry } from '../activity-log.ts';
import { describeClient, describeLocation } from '../client-text.ts';
import { partitionLabels, partitionsByHealth } from '../partition-health.ts';
import { nameNodes, splitByZone } from '../topology.ts';
import { type ClusterView, DIAGRAM_NODE_COUNT_MAX, type ViewSource } from '../view.ts';
import { createActionBar } from './action-bar.ts';
import { createCharts } from './charts.ts';
import { byId, html, ignoreRepeatedClicks, setAttribute, setText } from './dom.ts';
import { createFaultsPanel } from './faults/faults-panel.ts';
import { formatCount, plural } from './format.ts';
import { createJobsPanel } from './jobs/jobs-panel.ts';
import { createKeysPanel } from './keys/keys-panel.ts';
import { createNodeTiles } from './node-tiles.ts';
import { createOverview } from './overview/overview.ts';
import { createPanels } from './panels.ts';
import { createRequestPanel } from './requests/panel.ts';
import { createLegend } from './ring/legend.ts';
import { type SelectNodes, stateOf } from './ring/node-mark.ts';
import { createRingPicture } from './ring/ring-picture.ts';
import { createLatencyTable, describeDistance } from './zone-latencies.ts';

export function showCluster(source: ViewSource): void {
  let chosen: ReadonlySet<string> = new Set();
  let view: ClusterView | null = null;
  let keys: ReturnType<typeof createKeysPanel> | null = null;

  const choose: SelectNodes = (ids, hasModifierKey, { canDeselect } = { canDeselect: true }) => {
    const isMore = hasModifierKey || actionBar.isChoosingSeveral;
    const others = [...chosen].filter((other) => !ids.includes(other));
    const areChosen = ids.every((id) => chosen.has(id)) && (isMore || others.length === 0);
    chosen = new Set([...(isMore ? others : []), ...(areChosen && canDeselect ? [] : ids)]);
    render();
  };

  ignoreRepeatedClicks();
  const ring = createRingPicture(byId('ring'), choose);
  const actionBar = createActionBar(byId('actions'), source);
  const tiles = createNodeTiles(byId('nodes'), choose);
  const overview = createOverview(choose, () => render());
  const latencyTable = createLatencyTable(byId('zone-latencies'));
  const charts = createCharts(byId('charts'));
  const loadButton = createLoadButton(byId('load-bar'), source);
  byId('summary').after(createLegend());
  const panels = createPanels([
    { id: 'nodes', title: 'Nodes', create: () => {} },
    {
      id: 'requests',
      title: 'Requests',
      create: (container) =>
        createRequestPanel(
          container,
          source,
          () => view?.nodes ?? [],
          () => view?.replication.n ?? 0,
        ),
    },
    {
      id: 'keys',
      title: 'Keys',
      create(container) {
        keys = createKeysPanel(container, source, view);
      },
    },
    {
      id: 'jobs',
      title: 'Jobs',
      isOptional: source.canHaveJobs !== true,
      create: (container) => createJobsPanel(container, source),
    },
    {
      id: 'faults',
      title: 'Faults',
      isOptional: true,
      create: (container) => createFaultsPanel(container, source, () => view?.nodes ?? []),
    },
  ]);

  const render = (): void => {
    if (view === null) return;
    const isLarge = view.nodes.length > DIAGRAM_NODE_COUNT_MAX;
    for (const id of ['ring', 'nodes', 'legend']) byId(id).toggleAttribute('hidden', isLarge);
    for (const id of ['overview', 'node-finder']) byId(id).toggleAttribute('hidden', !isLarge);
    for (const part of isLarge ? [overview] : [ring, tiles]) part.update(view, chosen);
    actionBar.update(view, chosen);
    latencyTable.update(view);
    loadButton.update(view);
    keys?.update(view);
  };

  source.watch((next) => {
    document.body.classList.toggle('lost', next === null);
    if (next === null) {
      setText(
        byId('summary'),
        'The cluster is not responding. If its process has restarted, open the new URL. Reconnecting…',
      );
      return;
    }
    const isFirst = view === null;
    // A selected zone stays selected when a node joins it.
    const { complete } = splitByZone([...chosen], view?.zones ?? []);
    const selected = next.zones.filter(({ name }) => complete.some((zone) => zone.name === name));
    chosen = new Set([...chosen, ...selected.flatMap(({ nodes }) => nodes)]);
    view = next;
    // Users of `ringlet serve` are testing an application, so the Keys and Faults panels matter
    // most to them and are placed before the ring and its nodes. A cluster with zones keeps the
    // ring first, because its users are testing the topology.
    if (isFirst && next.isServed === true && next.zones.length > 0) {
      panels.lead(['nodes', 'faults']);
    } else if (isFirst && next.isServed === true) {
      panels.lead(['keys', 'faults']);
      document.querySelector('main')!.prepend(byId('panels').parentElement!);
    }
    // Nodes that have left the cluster are dropped from the selection.
    chosen = new Set(next.nodes.map(({ id }) => id).filter((id) => chosen.has(id)));
    setText(byId('summary'), summaryOf(next));
    setText(byId('client-location'), describeClient(next));
    setText(byId('memory'), next.memory === undefined ? '' : `Memory: ${next.memory}`);
    if (next.journal !== null) showActivityLog(byId('journal'), next.journal);
    if (next.journal !== null) charts.mark(next.journal);
    charts.add(next.requests);
    render();
  });
}

/**
 * Returns the disk status for the summary line, such as ` · some writes may be on one disk only,
 * /disk2/shop is missing`.
 */
function describeDisks({ folders, isOnOneDisk }: NonNullable<ClusterView['disks']>): string {
  const troubles = folders.filter(({ status }) => status !== 'ok');
  const texts = troubles.map(({ path, status }) =>
    status === 'foreign' ? `${path} holds other data` : `${path} is ${status}`,
  );
  const state = isOnOneDisk ? 'some writes may be on one disk only' : 'replicated across disks';
  return [` · ${state}`, ...texts].join(', ');
}

function summaryOf(view: ClusterView): string {
  const { nodes, zones, client, owners, disks } = view;
  const { n, r, w } = view.replication;
  const upCount = nodes.filter(({ state }) => state === 'running').length;
  const cutOff = nodes.filter((node) => stateOf(node) === 'isolated').map(({ id }) => id);
  const isolated =
    cutOff.length > LIST_LENGTH_MAX ? formatCount(cutOff.length) : nameNodes(cutOff, zones);
  const exception = cutOff.length === 0 ? '' : ` (isolated: ${isolated})`;
  const health = partitionsByHealth(view);
  const failures = (['no-majority', 'offline'] as const)
    .filter((level) => health[level].length > 0)
    .map((level) => `${formatCount(health[level].length)} ${partitionLabels[level]}`);
  const failed = failures.length === 0 ? '' : ` (${failures.join(', ')})`;
  const distance = describeDistance(view);
  const layout = zones.length === 0 ? '' : ` · ${plural(zones.length, 'zone')}${distance}`;
  const located = client === undefined ? '' : ` · client ${describeLocation(client)}`;
  return `${formatCount(upCount)} of ${formatCount(nodes.length)} nodes running${exception}${layout}${located} · ${formatCount(owners.length)} partitions${failed} · N=${n}, R=${r}, W=${w}${disks === undefined ? '' : describeDisks(disks)}`;
}

/** Renders the activity log, newest entry first. */
function showActivityLog(list: HTMLElement, entries: readonly ActivityEntry[]): void {
  list.replaceChildren(...entries.map(createItem).reverse());
}

function createItem({
  atMs,
  isEarlier,
  text,
  isCode,
  problem,
  effects = [],
}: ActivityEntry): HTMLElement {
  const time = html('time', {}, isEarlier ? 'earlier' : new Date(atMs).toLocaleTimeString('en-GB'));
  if (!isCode) return html('li', {}, time, html('p', {}, text));
  const isFailed = typeof problem === 'string';
  const outcome = problem === undefined ? '…' : (problem ?? 'done');
  return html(
    'li',
    {},
    time,
    html(
      'div',
      {},
      ...effects.map((effect) => html('p', {}, effect)),
      html('code', {}, text),
      html('span', { class: `outcome${isFailed ? ' failed' : ''}` }, outcome),
    ),
  );
}

const CODE = `// 12 clients repeat this with random carts.
const carts = cluster.bucket('ringlet-load', { codec: json(), ttlMs: 60_000 });
const { siblings, context } = await carts.get('cart:7');
await carts.put('cart:7', [...siblings.flat(), 'tea'], { context });`;

/**
 * Creates the button that starts and stops the sample load, which gives the charts data when no
 * application uses the cluster.
 */
function createLoadButton(container: HTMLElement, { call }: ViewSource) {
  const button = html('button', {
    type: 'button',
    id: 'load',
    title: 'Generate sample reads and writes while the web UI is open',
  });
  let isOn = false;
  button.addEventListener('click', () => {
    const code = isOn ? undefined : CODE;
    // Errors are ignored, because the next update of the page shows whether the load is on, and the
    // page header reports an unreachable cluster.
    call('load', !isOn, code).catch(() => {});
  });
  container.prepend(button);
  return {
    update({ hasLoad }: ClusterView): void {
      button.hidden = hasLoad === undefined;
      isOn = hasLoad === true;
      setAttribute(button, 'aria-pressed', String(isOn));
      setText(button, isOn ? 'Stop load' : 'Start load');
    },
  };
}
