/**
 * Draws the sequence diagram of a request. Each node has a lifeline, time runs downward, requests
 * are solid arrows and responses are dashed.
 *
 * All steps have the same height, so that steps within one millisecond stay readable next to a gap
 * of a second. A long gap is drawn as a break in the lifelines. A hint is a bar in the color of its
 * target node, with the same envelope icon as in the ring.
 */
import type { TraceSpan } from '../../../../simulator.ts';
import { createSequence, type SequenceStep, type StoredHint } from '../../requests/sequence.ts';
import type { NodeView } from '../../view.ts';
import { html, setAttribute, svg } from '../dom.ts';
import { colorOf } from '../ring/node-mark.ts';

const TIMES_WIDTH = 52;
const LINE_DISTANCE_MAX = 130;
const NAME_HEIGHT = 24;
const STEP_HEIGHT = 27;
/** A gap of at least this many milliseconds is drawn as a break in the lifelines. */
const CUT_MS = 50;
const CUT_HEIGHT = 14;
/** The approximate width of a character in pixels. */
const LETTER_WIDTH = 6;
/** The symbols for paused and down nodes, which match those of the node tiles. */
const signs = { running: '', paused: ' ‖', down: ' ×' } as const;

export function createSequencePicture(nodes: () => readonly NodeView[]) {
  const picture = svg('svg', { role: 'img' });
  const figure = html('figure', { class: 'sequence' }, picture);
  figure.hidden = true;
  let last: { readonly spans: readonly TraceSpan[]; readonly client: string } | null = null;
  let drawn = '';
  /** Redraws the diagram if the trace, the node states or the width have changed. */
  const update = (): void => {
    const { clientWidth: width } = picture;
    if (last === null || width === 0) return;
    const next = JSON.stringify([last, width, nodes().map(({ id, state }) => [id, state])]);
    if (next === drawn) return;
    drawn = next;
    drawSequence(picture, last.spans, last.client, nodes(), width);
  };
  new ResizeObserver(update).observe(figure);
  return {
    figure,
    update,
    draw(spans: readonly TraceSpan[], client: string): void {
      last = spans.length === 0 ? null : { spans, client };
      figure.hidden = spans.length === 0;
      update();
    },
  };
}

function drawSequence(
  picture: SVGSVGElement,
  spans: readonly TraceSpan[],
  client: string,
  nodes: readonly NodeView[],
  width: number,
): void {
  const { lines, steps, hints } = createSequence(spans);
  const distance = Math.min(LINE_DISTANCE_MAX, (width - TIMES_WIDTH) / lines.length);
  const xOf = (line: string | null) => TIMES_WIDTH + distance * (lines.indexOf(line) + 0.5);
  const colors = new Map(nodes.map(({ id }, index) => [id, colorOf(index)]));

  let y = NAME_HEIGHT;
  const cuts: SVGElement[] = [];
  const stepYs = steps.map(({ atMs }, index) => {
    if (atMs - (steps[index - 1]?.atMs ?? 0) >= CUT_MS) {
      cuts.push(svg('rect', { class: 'cut', x: 0, y: y + 10, width, height: 5 }));
      y += CUT_HEIGHT;
    }
    y += STEP_HEIGHT;
    return y;
  });
  const height = y + STEP_HEIGHT;

  const names = lines.map((line) => {
    const node = nodes.find(({ id }) => id === line);
    const kind =
      line === null ? 'client-name' : `${node?.state ?? 'down'} ${colors.get(line) ?? ''}`;
    const name = line === null ? client : `${line}${signs[node?.state ?? 'down']}`;
    return drawLine(name, kind, xOf(line), Math.min(distance - 4, 64), height);
  });
  const times = steps.map(({ atMs }, index) => {
    const text = formatTime(atMs);
    const isKnown = index > 0 && formatTime(steps[index - 1]!.atMs) === text;
    return svg(
      'text',
      { class: 'time', x: TIMES_WIDTH - 8, y: stepYs[index]! },
      isKnown ? '' : text,
    );
  });
  const bars = hints.map((hint) => drawHint(hint, stepYs, height, xOf, colors));
  const envelopes = hints.map(({ holder, fromStep }) =>
    svg('path', {
      class: 'envelope',
      transform: `translate(${xOf(holder)} ${stepYs[fromStep]!})`,
      d: 'M-8 -5.5h16v11h-16zl8 6.5l8 -6.5',
    }),
  );
  const arrows = steps.map((step, index) => drawStep(step, xOf, stepYs[index]!, width));
  setAttribute(picture, 'height', height);
  setAttribute(picture, 'aria-label', steps.map(describe).join('; '));
  picture.replaceChildren(...names, ...bars, ...cuts, ...times, ...arrows, ...envelopes);
}

/** Formats a step's time with at most one decimal, which is enough to tell steps apart. */
function formatTime(ms: number): string {
  if (ms >= 1000) return `${(ms / 1000).toFixed(1)} s`;
  return `${ms.toFixed(ms > 0 && ms < 10 ? 1 : 0)} ms`;
}

function drawLine(
  name: string,
  kind: string,
  x: number,
  width: number,
  height: number,
): SVGElement {
  const text = svg('text', { y: NAME_HEIGHT / 2 }, name);
  text.style.fontSize = `${Math.min(13, (width * 1.6) / name.length)}px`;
  return svg(
    'g',
    { class: `line-name ${kind}`, transform: `translate(${x})` },
    svg('path', { d: `M0 ${NAME_HEIGHT}V${height}` }),
    svg('rect', { x: -width / 2, y: 1, width, height: NAME_HEIGHT - 2, rx: 4 }),
    text,
  );
}

type Position = (line: string | null) => number;

function drawStep(step: SequenceStep, xOf: Position, y: number, width: number): SVGElement {
  const { text, isResponse, hasFailed } = step;
  const [from, to] = [xOf(step.from), xOf(step.to)];
  const direction = Math.sign(to - from);
  const end = hasFailed
    ? svg('path', { class: 'cross', d: `M${to - 8 * direction - 5} ${y - 5}l10 10m0 -10l-10 10` })
    : svg('path', { class: 'head', d: `M${to} ${y}l${-8 * direction} -4v8z` });
  const room = (text.length * LETTER_WIDTH) / 2;
  const middle = Math.max(TIMES_WIDTH + room, Math.min(width - room, (from + to) / 2));
  const label =
    direction === 0
      ? svg('text', { class: 'beside', x: from + 12, y }, text)
      : svg('text', { x: middle, y: y - 8 }, text);
  return svg(
    'g',
    { class: `step${isResponse ? ' answer' : ''}${hasFailed ? ' failed' : ''}` },
    // The label is drawn first so that its halo covers the lifelines but not the arrow.
    label,
    svg('path', { class: 'arrow', d: `M${from} ${y}H${to - 8 * direction}` }),
    end,
  );
}

function drawHint(
  { holder, owner, fromStep, toStep }: StoredHint,
  stepYs: readonly number[],
  height: number,
  xOf: Position,
  colors: ReadonlyMap<string, string>,
): SVGElement {
  const [x, top] = [xOf(holder), stepYs[fromStep]!];
  const bottom = toStep === null ? height - 8 : stepYs[toStep]!;
  const owed = svg('line', { class: 'owed', x1: x, y1: bottom, x2: xOf(owner), y2: bottom });
  return svg(
    'g',
    { class: `kept ${colors.get(owner) ?? ''}` },
    svg('rect', { x: x - 4, y: top, width: 8, height: bottom - top, rx: 3 }),
    ...(toStep === null ? [owed] : []),
  );
}

function describe({ from, to, text, isResponse }: SequenceStep): string {
  const [source, target] = [from ?? 'client', to ?? 'client'];
  return isResponse
    ? `${source} responds to ${target}: ${text}`
    : `${source} to ${target}: ${text}`;
}
