/**
 * The timeline page of a simulated run. It shows any invariant violation, a slider through the run,
 * and the cluster's state at the selected moment.
 */
import { describeAddress, reproduceCommand } from '../../../../sim/internal.ts';
import type { SeedReport, Violation } from '../../../../simulator.ts';
import type { ClusterView } from '../../view.ts';
import { byId, html, setText, svg } from '../dom.ts';
import { formatCount, plural } from '../format.ts';
import type { Point } from '../ring/geometry.ts';
import { colorOf } from '../ring/node-mark.ts';
import { createRingPicture } from '../ring/ring-picture.ts';
import type { Entry, Recording } from './recording.ts';
import { type KeyView, RecordingCursor } from './recording-cursor.ts';
import { createTimeline, formatTime } from './timeline.ts';

/**
 * The maximum number of lines in each list. Fixed limits keep the layout stable while the slider
 * moves.
 */
const [FAULT_COUNT_MAX, KEY_COUNT_MAX, REQUEST_COUNT_MAX, ENTRY_COUNT_MAX] = [6, 5, 6, 12];
/**
 * The timeline of a failed run opens this many slider positions before its end, shortly before the
 * invariant violation.
 */
const MOMENTS_BEFORE_FAILURE = 5;

/**
 * Renders a recording and returns a handle that stops its playback.
 *
 * @param atMs The virtual time to open at. With `null`, the page opens at the start, or shortly
 * before the violation.
 * @param onMoment Called with the virtual time of each moment that is shown.
 */
export function showStory(
  recording: Recording,
  atMs: number | null,
  onMoment: (timeMs: number) => void,
): { stop(): void } {
  const { report, moments } = recording;
  const reader = new RecordingCursor(recording);
  let chosen: ReadonlySet<string> = new Set();
  const picture = byId('ring');
  picture.replaceChildren();
  const ring = createRingPicture(picture, (ids) => {
    chosen = new Set(ids.every((id) => chosen.has(id)) ? [] : ids);
    showRing(reader.cluster);
  });
  const showRing = (cluster: ClusterView): void => {
    ring.update(cluster, chosen);
    ring.links.append(...drawMessages(reader.entries, ring.positionOf));
  };
  setText(byId('summary'), summaryOf(recording));
  setText(byId('command'), reproduceCommand(report.plan));
  setText(byId('fingerprint'), `fingerprint ${report.fingerprint}`);
  showViolation(report.violation);

  const timeline = createTimeline(byId('timeline'), recording, (index) => {
    reader.goTo(index);
    const { cluster } = reader;
    showRing(cluster);
    showFaults(reader);
    showKeys(reader.differingKeys, cluster);
    showRequests(reader);
    showEntries(reader.entries);
    onMoment(reader.timeMs);
  });
  timeline.goTo(startOf(recording, atMs));
  byId('violation-moment').onclick = () => timeline.goTo(moments.length - 1);
  return timeline;
}

function startOf({ report, moments }: Recording, atMs: number | null): number {
  if (atMs !== null) return moments.findLastIndex(({ timeMs }) => timeMs <= atMs + 0.001);
  return report.violation === null ? 0 : moments.length - 1 - MOMENTS_BEFORE_FAILURE;
}

function summaryOf({ report }: Recording): string {
  const { plan, simulatedMs } = report;
  const { seed, nodes, n, r, w } = plan;
  return [
    `Seed ${seed}: ${resultOf(report)}`,
    `${plural(nodes, 'node')}, N=${n}, R=${r}, W=${w}`,
    `${formatTime(simulatedMs)} of simulated time`,
  ].join(' · ');
}

function resultOf({ violation, lostWrites, lostToLaterWriter }: SeedReport): string {
  if (violation !== null) return 'a guarantee was violated';
  if (lostWrites === 0) return 'all guarantees held';
  const reason =
    lostToLaterWriter > 0
      ? 'to last-writer-wins conflicts'
      : 'to more faults than the configuration tolerates';
  return `lost ${plural(lostWrites, 'acknowledged write')} ${reason}`;
}

function showViolation(violation: Violation | null): void {
  byId('violation').hidden = violation === null;
  if (violation === null) return;
  setText(byId('violation-title'), violation.checker);
  setText(byId('violation-message'), violation.message);
  setText(byId('violation-moment'), `Go to the violation at ${formatTime(violation.timeMs)}`);
  setText(byId('violation-story'), violation.story.join('\n'));
}

// ------------------------------------------------------------ Rendering the lists of the page

function showFaults({ faults, recording }: RecordingCursor): void {
  const items = faults.map(({ text, from }) => {
    const since = `since ${formatTime(recording.moments[from]!.timeMs)}`;
    return html('li', {}, html('b', {}, text), ' ', html('span', { class: 'quiet' }, since));
  });
  fill('faults', items, FAULT_COUNT_MAX, 'none');
}

function showKeys(keys: readonly KeyView[], { nodes }: ClusterView): void {
  const colors = new Map(nodes.map(({ id }, index) => [id, colorOf(index)]));
  const items = keys.map(({ key, replicas }) =>
    html(
      'li',
      {},
      html('b', {}, key),
      ...replicas.map(({ node, text }) =>
        html(
          'span',
          { class: 'copy' },
          html('i', { class: `swatch ${colors.get(node)}` }, node),
          text,
        ),
      ),
    ),
  );
  fill('keys', items, KEY_COUNT_MAX, 'none');
}

function showRequests(reader: RecordingCursor): void {
  const counts = [
    `${formatCount(reader.countWrites('ok'))} acknowledged`,
    `${formatCount(reader.countWrites('fail'))} failed`,
    `${formatCount(reader.countWrites('info'))} with unknown outcome`,
  ];
  setText(byId('write-counts'), `Writes so far: ${counts.join(', ')}`);
  const items = reader
    .latestRequests(REQUEST_COUNT_MAX)
    .map(({ text, isNow }) => html('li', isNow ? { class: 'now' } : {}, text));
  fill('requests', items, REQUEST_COUNT_MAX, 'none yet');
}

const signs = { message: '', lost: '× ', request: '', fault: '⚡ ', node: '● ' } as const;

function showEntries(entries: readonly Entry[]): void {
  const items = entries.map(({ kind, text }) => html('li', { class: kind }, signs[kind], text));
  fill('entries', items, ENTRY_COUNT_MAX, 'none');
}

function fill(id: string, items: readonly HTMLElement[], countMax: number, none: string): void {
  const restCount = items.length - countMax;
  const shown = restCount > 0 ? items.slice(0, countMax - 1) : items;
  const more = restCount > 0 ? [html('li', { class: 'quiet' }, `and ${restCount + 1} more`)] : [];
  const empty = items.length === 0 ? [html('li', { class: 'quiet' }, none)] : [];
  byId(id).replaceChildren(...shown, ...more, ...empty);
}

/**
 * The distance from a node's center at which message arrows start and end, so that the node does
 * not cover them.
 */
const NODE_RADIUS = 33;
/** The sideways offset of an arrow, which separates messages in opposite directions. */
const OFFSET = 5;

/**
 * Draws the messages of a moment as arrows between the nodes of the ring diagram. The arrow of a
 * lost message ends halfway, with a cross.
 */
function drawMessages(
  entries: readonly Entry[],
  positionOf: (id: string) => Point | undefined,
): SVGGElement[] {
  const links = new Map(
    entries.flatMap(({ kind, link }) =>
      link === null ? [] : [[`${kind} ${link}`, { kind, link }]],
    ),
  );
  return [...links.values()].flatMap(({ kind, link }) => {
    const [from, to] = link.map((node) => positionOf(describeAddress(node)));
    return from === undefined || to === undefined ? [] : [drawArrow(from, to, kind === 'lost')];
  });
}

/** Draws a horizontal arrow and rotates it to point from one node to the other. */
function drawArrow(from: Point, to: Point, isLost: boolean): SVGGElement {
  const [x, y] = [to.x - from.x, to.y - from.y];
  const length = Math.hypot(x, y);
  const end = isLost ? length / 2 : Math.max(length / 2, length - NODE_RADIUS);
  const start = Math.min(NODE_RADIUS, length / 3);
  const head = isLost ? `M${end - 5} -5l10 10m0 -10l-10 10` : `M${end - 9} -5L${end} 0l-9 5`;
  const angle = (Math.atan2(y, x) * 180) / Math.PI;
  return svg(
    'g',
    {
      class: `message${isLost ? ' lost' : ''}`,
      transform: `translate(${from.x} ${from.y}) rotate(${angle}) translate(0 ${OFFSET})`,
    },
    svg('path', { class: 'way', d: `M${start} 0H${end}` }),
    svg('path', { d: head }),
  );
}
