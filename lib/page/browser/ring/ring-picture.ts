/**
 * The ring diagram. Partitions form the circle, with one track for each replica. The nodes and
 * their links are drawn inside it.
 *
 * A segment has the color of the node that stores the replica, and is hollow while that node is
 * down. This shows which replicas a node failure takes offline and which remain.
 */
import type { ClusterView, LinkView, NodeView } from '../../view.ts';
import { enableArrowKeys } from '../arrow-keys.ts';
import { setAttribute, setText, svg } from '../dom.ts';
import { formatMs, formatPercent } from '../format.ts';
import { createLinkTargets, type Point } from './link-targets.ts';
import type { SelectNodes } from './node-mark.ts';
import { colorOf, createNodeMark, fullLoadOf, type NodeMark, stateOf } from './node-mark.ts';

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
/** With more nodes than this, the nodes are arranged in two circles. */
const CIRCLE_COUNT_MAX = 16;
/** With more nodes than this, links have no labels, for lack of space. */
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
   * Recreates the SVG elements if the set of nodes, the partition count or the replica count has
   * changed.
   */
  const rebuild = ({ nodes, owners }: ClusterView): void => {
    const replicaCount = Math.max(1, ...owners.map((list) => list.length));
    const ids = nodes.map(({ id }) => id);
    const next = [...ids, owners.length, replicaCount].join();
    if (next === shape) return;
    shape = next;
    if (segments.length !== owners.length) moves = new RecentMoves();
    segments = owners.map((_, partition) => createSegments(partition, owners.length, replicaCount));
    const { points, radius } = placeNodes(ids.length);
    nodeRadius = radius;
    positions = new Map(ids.map((id, index) => [id, points[index]!]));
    marks = new Map(
      ids.map((id, index) => [
        id,
        createNodeMark(id, index, { ...points[index]!, radius }, choose),
      ]),
    );
    picture.classList.toggle('many', ids.length > CIRCLE_COUNT_MAX);
    picture.replaceChildren(
      svg(
        'g',
        { 'aria-hidden': 'true' },
        ...segments.flatMap((tracks) =>
          tracks.flatMap(({ path, name }) => (name === null ? [path] : [path, name])),
        ),
      ),
      links,
      ...[...marks.values()].map(({ group }) => group),
      // The invisible click targets of the links are appended after the nodes, so that the nodes
      // come first in the Tab order.
      linkTargets.group,
    );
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
      const lines = [drawHints, drawTransfers].flatMap((draw) => draw(nodes, positions));
      const drawn = [...drawLinks(view.links, positions, chosen), ...lines];
      const isText = (element: SVGElement) => element.tagName === 'text';
      // Labels are appended last so that they are painted over the lines.
      links.replaceChildren(
        ...drawn.filter((element) => !isText(element)),
        ...drawn.filter(isText),
      );
      linkTargets.update(view.links, positions, nodeRadius, chosen);
      setAttribute(picture, 'aria-label', describe(nodes));
    },
  };
}

function describe(nodes: readonly NodeView[]): string {
  const others = nodes.filter((node) => stateOf(node) !== 'running');
  const states = others.map((node) => `${node.id} is ${stateOf(node)}`);
  return `${nodes.length} nodes; ${states.length === 0 ? 'all running' : states.join(', ')}`;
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

function sectorPath(from: number, to: number, inner: number, outer: number): string {
  const [a, b, c, d] = [
    pointAt(from, outer),
    pointAt(to, outer),
    pointAt(to, inner),
    pointAt(from, inner),
  ].map(({ x, y }) => `${x.toFixed(2)} ${y.toFixed(2)}`);
  const isLarge = to - from > 0.5 ? 1 : 0;
  return `M${a}A${outer} ${outer} 0 ${isLarge} 1 ${b}L${c}A${inner} ${inner} 0 ${isLarge} 0 ${d}Z`;
}

/**
 * Returns a point on a circle around the center.
 *
 * @param share The fraction of a full turn, clockwise from the top.
 */
function pointAt(share: number, radius: number): Point {
  const angle = 2 * Math.PI * share;
  return { x: radius * Math.sin(angle), y: -radius * Math.cos(angle) };
}

// ---------------------------------------------------------- Positioning the nodes inside the ring

function placeNodes(count: number): { points: Point[]; radius: number } {
  const isOneCircle = count <= CIRCLE_COUNT_MAX;
  const circles = isOneCircle ? [130] : [163, 121];
  const points = Array.from({ length: count }, (_, index) =>
    pointAt(index / count, count === 1 ? 0 : circles[index % circles.length]!),
  );
  const room = (2 * Math.PI * circles.at(-1)!) / Math.ceil(count / circles.length);
  return { points, radius: Math.min(isOneCircle ? 26 : 14, 0.36 * room) };
}

// ---------------------------------------------- Drawing links, hints and transfers between nodes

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
 */
function drawHints(
  nodes: readonly NodeView[],
  positions: ReadonlyMap<string, Point>,
): SVGElement[] {
  const silent = nodes.filter(({ state }) => state !== 'running').map(({ id }) => id);
  return nodes.flatMap(({ id, hintsFor }) =>
    silent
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
