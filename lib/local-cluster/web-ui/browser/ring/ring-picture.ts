/**
 * The ring diagram. Partitions form the circle, with one track for each replica. The nodes, their
 * zones, their links and the boundaries of a network partition are drawn inside it.
 *
 * A segment has the color of the node that stores the replica, and is hollow while that node is
 * down. This shows which replicas a node failure takes offline and which remain.
 */

import { isFaulty } from '../../link-watch.ts';
import { nameSides, separatedBy, splitByZone } from '../../topology.ts';
import type { ClusterView, LinkView, NodeView } from '../../view.ts';
import { enableArrowKeys } from '../arrow-keys.ts';
import { setAttribute, setText, svg } from '../dom.ts';
import { formatMs, formatPercent } from '../format.ts';
import { drawClient } from './client-mark.ts';
import { type Point, pointAt, sectorPath } from './geometry.ts';
import { createLinkTargets } from './link-targets.ts';
import { CIRCLE_COUNT_MAX, layOutNodes, type ZoneSector } from './node-layout.ts';
import type { SelectNodes } from './node-mark.ts';
import { colorOf, createNodeMark, fullLoadOf, type NodeMark, stateOf } from './node-mark.ts';
import { createZoneMark, drawPartition, type ZoneMark } from './regions.ts';
import { drawZoneLinks } from './zone-links.ts';

const RADIUS = 250;
/**
 * The width of the outer track, which shows each partition's first replica node, with its name if
 * that fits.
 */
const FIRST_TRACK_WIDTH = 28;
/** The combined width of the tracks of all other replicas. */
const OTHER_TRACKS_WIDTH = 34;
const TRACK_GAP = 2;
const NAME_WIDTH_MIN = 15;
/** With more nodes than this, links and hints have no labels, for lack of space. */
const LABELS_NODE_COUNT_MAX = 8;
/**
 * The position of a link's label as a fraction of the link's length. At this value, labels do not
 * overlap for up to seven nodes.
 */
const LABEL_POSITION = 0.45;

/** How long a replica stays highlighted after it has moved to another node. */
const MOVED_MS = 5000;

interface Segment {
  readonly path: SVGPathElement;
  readonly name: SVGTextElement | null;
}

/** Tracks which replicas have recently moved to another node. */
class RecentMoves {
  private readonly owners = new Map<string, { readonly id: string; readonly untilMs: number }>();

  /**
   * Records that node `id` stores a replica. `segment` identifies the replica by its segment in the
   * ring diagram. Returns true if the replica moved to that node within the last `MOVED_MS`.
   */
  note(segment: string, id: string): boolean {
    const before = this.owners.get(segment);
    const nowMs = performance.now();
    if (before?.id === id) return nowMs < before.untilMs;
    const untilMs = before === undefined ? 0 : nowMs + MOVED_MS;
    this.owners.set(segment, { id, untilMs });
    return untilMs > 0;
  }
}

export function createRingPicture(container: HTMLElement, choose: SelectNodes) {
  const size = 2 * RADIUS + 8;
  const picture = svg('svg', {
    viewBox: `${-size / 2} ${-size / 2} ${size} ${size}`,
    role: 'group',
  });
  container.append(picture);
  let shape = '';
  let segments: readonly (readonly Segment[])[] = [];
  let marks: ReadonlyMap<string, NodeMark> = new Map();
  let positions: ReadonlyMap<string, Point> = new Map();
  let nodeRadius = 0;
  let zoneSectors: readonly ZoneSector[] = [];
  let zoneMarks: readonly ZoneMark[] = [];
  enableArrowKeys(picture, () => zoneMarks.map(({ group }) => group));
  const links = svg('g', { class: 'links', 'aria-hidden': 'true' });
  const linkTargets = createLinkTargets(choose);
  enableArrowKeys(picture, () => [...marks.values()].map(({ group }) => group));
  let moves = new RecentMoves();
  /** Maps each segment element to the ID of the node that stores that replica. */
  let owned: ReadonlyMap<EventTarget | null, string> = new Map();
  picture.addEventListener('click', ({ target, shiftKey, ctrlKey, metaKey }) => {
    const id = owned.get(target);
    if (id) choose([id], shiftKey || ctrlKey || metaKey);
  });

  /**
   * Recreates the SVG elements if the nodes, their grouping, the partition count or the replica
   * count has changed.
   */
  const rebuild = ({ nodes, owners, zones, sides, client }: ClusterView): void => {
    const replicaCount = Math.max(1, ...owners.map((list) => list.length));
    const ids = nodes.map(({ id }) => id);
    const next = JSON.stringify([ids, zones, sides, client, owners.length, replicaCount]);
    if (next === shape) return;
    shape = next;
    if (segments.length !== owners.length) moves = new RecentMoves();
    segments = owners.map((_, partition) => createSegments(partition, owners.length, replicaCount));
    const focused = [...marks].find(([, { group }]) => group === document.activeElement)?.[0];
    const layout = layOutNodes(ids, zones, sides);
    ({ nodeRadius, positions, zones: zoneSectors } = layout);
    const hasHintCount = ids.length <= LABELS_NODE_COUNT_MAX && zones.length === 0;
    marks = new Map(
      [...positions].map(([id, point]) => [
        id,
        createNodeMark(id, ids.indexOf(id), { ...point, radius: nodeRadius, hasHintCount }, choose),
      ]),
    );
    zoneMarks = layout.zones.map((sector, index) => createZoneMark(sector, index, choose));
    picture.classList.toggle('many', ids.length > CIRCLE_COUNT_MAX);
    picture.replaceChildren(
      svg(
        'g',
        { 'aria-hidden': 'true' },
        ...segments.flatMap((tracks) =>
          tracks.flatMap(({ path, name }) => (name === null ? [path] : [path, name])),
        ),
      ),
      ...zoneMarks.map(({ group }) => group),
      links,
      svg('g', { class: 'partition', 'aria-hidden': 'true' }, ...drawPartition(layout)),
      ...[...marks.values()].map(({ group }) => group),
      ...drawClient(client, layout),
      // The invisible click targets of the links are appended after the nodes, so that the nodes
      // come first in the Tab order.
      linkTargets.group,
    );
    if (focused !== undefined) marks.get(focused)?.group.focus();
  };

  return {
    /**
     * The SVG group of the links. Callers may append their own elements, which each update removes.
     */
    links,
    positionOf: (id: string) => positions.get(id),
    update(view: ClusterView, chosen: ReadonlySet<string>): void {
      rebuild(view);
      const { nodes, owners } = view;
      const down = new Set(nodes.filter(({ state }) => state === 'down').map(({ id }) => id));
      const colors = new Map(nodes.map(({ id }, index) => [id, colorOf(index)]));
      const ownerOf = new Map<EventTarget | null, string>();
      for (const [partition, list] of owners.entries()) {
        for (const [copy, { path, name }] of segments[partition]!.entries()) {
          const id = list[copy] ?? '';
          ownerOf.set(path, id);
          const isFaint = chosen.size > 0 && !chosen.has(id);
          const hasMoved = moves.note(`${partition} ${copy}`, id);
          const state = `${down.has(id) ? ' gone' : ''}${isFaint ? ' faint' : ''}${hasMoved ? ' moved' : ''}`;
          setAttribute(path, 'class', `segment ${colors.get(id) ?? ''}${state}`);
          if (name === null) continue;
          ownerOf.set(name, id);
          setText(name, id);
          setAttribute(name, 'class', `name ${colors.get(id) ?? ''}${state}`);
        }
      }
      owned = ownerOf;
      const fullLoad = fullLoadOf(nodes);
      for (const node of nodes) marks.get(node.id)?.update(node, fullLoad, chosen.has(node.id));
      for (const mark of zoneMarks) mark.update(chosen);
      const zoneLinks = drawZoneLinks(zoneSectors, view);
      const shown = visibleLinks(view, chosen).filter((link) => !zoneLinks.covered.has(link));
      const lines = [...drawHints(view, positions), ...drawTransfers(nodes, positions)];
      const drawn = [...zoneLinks.lines, ...drawLinks(shown, positions, chosen), ...lines];
      const isText = (element: SVGElement) => element.tagName === 'text';
      // Labels are appended last so that they are painted over the lines.
      links.replaceChildren(
        ...drawn.filter((element) => !isText(element)),
        ...drawn.filter(isText),
      );
      linkTargets.update(shown, positions, nodeRadius, chosen);
      setAttribute(picture, 'aria-label', describe(view));
    },
  };
}

function describe({ nodes, zones, sides }: ClusterView): string {
  const others = nodes.filter((node) => stateOf(node) !== 'running');
  const states = others.map((node) => `${node.id} is ${stateOf(node)}`);
  const partition = sides.length === 0 ? '' : `network partition: ${nameSides(sides, zones)}; `;
  return `${nodes.length} nodes; ${partition}${states.length === 0 ? 'all running' : states.join(', ')}`;
}

// ------------------------------------------------------------ Drawing the partitions of the ring

/** Creates one segment for each replica of a partition, with the first replica on the outside. */
function createSegments(
  partition: number,
  partitionCount: number,
  replicaCount: number,
): Segment[] {
  const from = partition / partitionCount;
  const to = (partition + 1) / partitionCount;
  const otherWidth = OTHER_TRACKS_WIDTH / Math.max(1, replicaCount - 1);
  return Array.from({ length: replicaCount }, (_, copy) => {
    const outer = RADIUS - (copy === 0 ? 0 : FIRST_TRACK_WIDTH + (copy - 1) * otherWidth);
    const inner = outer - (copy === 0 ? FIRST_TRACK_WIDTH : otherWidth) + TRACK_GAP;
    const path = svg('path', { d: sectorPath(from, to, inner, outer) });
    const middle = (inner + outer) / 2;
    const hasName = copy === 0 && 2 * Math.PI * middle * (to - from) >= NAME_WIDTH_MIN;
    const { x, y } = pointAt((from + to) / 2, middle);
    return { path, name: hasName ? svg('text', { x, y }) : null };
  });
}

// ---------------------------------------------- Drawing links, hints and transfers between nodes

/**
 * Returns the links that get a line. A boundary stands for all links across a partition. Beside zones
 * or a boundary, healthy links are drawn only for a selected node or pair of nodes.
 */
function visibleLinks(
  { links, zones, sides }: ClusterView,
  chosen: ReadonlySet<string>,
): readonly LinkView[] {
  if (zones.length === 0 && sides.length === 0) return links;
  const isAcross = separatedBy(sides);
  return links.filter((link) => {
    const { nodes } = link;
    const isChosen = chosen.size > 0 && [...chosen].every((id) => nodes.includes(id));
    return !isAcross(...nodes) && (isFaulty(link) || isChosen);
  });
}

/**
 * Draws the links. A link gets a label with its latency and loss if it is slow, loses messages or
 * belongs to a selected node.
 */
function drawLinks(
  links: readonly LinkView[],
  positions: ReadonlyMap<string, Point>,
  chosen: ReadonlySet<string>,
): SVGElement[] {
  return links.flatMap((link): SVGElement[] => {
    const { nodes, isCut, isSlow, loss } = link;
    const [from, to] = nodes.map((id) => positions.get(id));
    if (from === undefined || to === undefined) return [];
    const isPoor = !isCut && (isSlow || loss > 0);
    const line = drawLine(`link${isCut ? ' broken' : isPoor ? ' poor' : ''}`, from, to);
    // The link's label is placed off center, because many links cross at their midpoints.
    const x = from.x + (to.x - from.x) * LABEL_POSITION;
    const y = from.y + (to.y - from.y) * LABEL_POSITION;
    if (positions.size > LABELS_NODE_COUNT_MAX) return [line];
    if (isCut)
      return [line, svg('path', { class: 'cross', d: `M${x - 5} ${y - 5}l10 10m0 -10l-10 10` })];
    if (!isPoor && !nodes.some((id) => chosen.has(id))) return [line];
    return [line, svg('text', { x, y }, describeLink(link))];
  });
}

function describeLink({ isCut, replyMs, loss }: LinkView): string {
  if (isCut) return 'down';
  const words = [
    ...(loss < 1 ? [formatMs(replyMs)] : []),
    ...(loss > 0 ? [`${formatPercent(loss)} loss`] : []),
  ];
  return words.join(', ');
}

/**
 * Draws the pending hints. A line goes from the node that stores a hint to the hint's target, if
 * the target is down or paused. A running target needs no line. It receives its hints immediately
 * unless the link is broken, and the diagram already shows broken links.
 *
 * There are no lines during a partition, because they would cross its boundary, and none to a zone that
 * is completely down, because nearly every node has hints for it.
 */
function drawHints(
  { nodes, zones, sides }: ClusterView,
  positions: ReadonlyMap<string, Point>,
): SVGElement[] {
  const silent = nodes.filter(({ state }) => state !== 'running').map(({ id }) => id);
  const targets = sides.length > 0 ? [] : splitByZone(silent, zones).others;
  return nodes.flatMap(({ id, hintsFor }) =>
    targets
      .filter((other) => hintsFor.includes(other))
      .map((other) => drawLine('owed', positions.get(id)!, positions.get(other)!)),
  );
}

/** Draws a line for the partition transfers from each source node to each new replica node. */
function drawTransfers(
  nodes: readonly NodeView[],
  positions: ReadonlyMap<string, Point>,
): SVGElement[] {
  return nodes.flatMap(({ id, transfers }) => {
    const sources = new Set(transfers.flatMap(({ from }) => from ?? []));
    return [...sources].flatMap((source) => {
      const from = positions.get(source);
      return from === undefined ? [] : [drawLine('transfer', from, positions.get(id)!)];
    });
  });
}

function drawLine(name: string, from: Point, to: Point): SVGLineElement {
  return svg('line', { class: name, x1: from.x, y1: from.y, x2: to.x, y2: to.y });
}
