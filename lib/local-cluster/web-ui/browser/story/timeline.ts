/**
 * The slider through a recorded run, with a bar for each fault and buttons to step, jump between
 * faults and play.
 */

import { createButton, html, setText, svg } from '../dom.ts';
import type { Recording } from './recording.ts';

/** The time between two frames during playback. */
const FRAME_MS = 100;
/** The target number of frames for a whole run, so that a long run plays in about a minute. */
const FRAME_COUNT = 600;
/** The number of rows for fault bars. Faults that find no free row overlap in the last one. */
const ROW_COUNT = 4;
const [MARKS_WIDTH, MARKS_HEIGHT] = [1000, 4 * ROW_COUNT];

export function createTimeline(
  container: HTMLElement,
  { moments, faults, report }: Recording,
  show: (index: number) => void,
) {
  const last = moments.length - 1;
  const slider = html('input', {
    type: 'range',
    id: 'moment',
    min: 0,
    max: last,
    step: 1,
    'aria-label': 'Simulated time',
  });
  const time = html('output', { for: 'moment' });
  let timer: ReturnType<typeof setInterval> | undefined;

  const goTo = (index: number): void => {
    const next = Math.min(last, Math.max(0, index));
    slider.value = String(next);
    const text = formatTime(moments[next]!.timeMs);
    setText(time, text);
    slider.setAttribute('aria-valuetext', text);
    show(next);
  };
  const stop = (): void => {
    clearInterval(timer);
    timer = undefined;
    setText(play, '▶ Play');
  };
  const step = (): void => {
    const next = Number(slider.value) + Math.max(1, Math.round(last / FRAME_COUNT));
    goTo(next);
    if (next >= last) stop();
  };
  const button = (label: string, title: string, act: () => void) =>
    createButton(label, act, { title, 'aria-label': title });
  const jump = (find: (starts: readonly number[], at: number) => number | undefined) => () => {
    stop();
    const starts = [...new Set(faults.map(({ from }) => from))];
    const next = find(starts, Number(slider.value));
    if (next !== undefined) goTo(next);
  };
  const move = (by: number) => () => {
    stop();
    goTo(Number(slider.value) + by);
  };

  const play = createButton('▶ Play', () => {
    if (timer !== undefined) {
      stop();
      return;
    }
    if (Number(slider.value) === last) goTo(0);
    setText(play, '‖ Pause');
    timer = setInterval(step, FRAME_MS);
  });
  slider.addEventListener('input', () => {
    stop();
    goTo(Number(slider.value));
  });
  const buttons = html(
    'div',
    { class: 'buttons' },
    button(
      '⇤ Fault',
      'Previous fault',
      jump((starts, at) => starts.findLast((from) => from < at)),
    ),
    button('‹', 'Previous step', move(-1)),
    play,
    button('›', 'Next step', move(1)),
    button(
      'Fault ⇥',
      'Next fault',
      jump((starts, at) => starts.find((from) => from > at)),
    ),
  );
  const marks = svg('svg', {
    viewBox: `0 0 ${MARKS_WIDTH} ${MARKS_HEIGHT}`,
    preserveAspectRatio: 'none',
    class: 'marks',
    'aria-hidden': 'true',
  });
  marks.append(...drawFaults(faults, moments.length));
  const rail = html('div', { class: 'rail' }, slider, time, marks);
  if (report.violation !== null) rail.classList.add('failed');
  container.replaceChildren(buttons, rail);
  return { goTo, stop };
}

function drawFaults(faults: Recording['faults'], momentCount: number): SVGRectElement[] {
  const ends = new Array<number>(ROW_COUNT).fill(0);
  const scale = MARKS_WIDTH / Math.max(1, momentCount - 1);
  return faults.map(({ text, from, to }) => {
    const free = ends.findIndex((end) => end <= from);
    const row = free === -1 ? ROW_COUNT - 1 : free;
    ends[row] = Math.max(ends[row]!, to);
    const width = Math.max(1.5, (to - from) * scale - 0.5);
    const bar = svg('rect', { x: from * scale, y: 4 * row, width, height: 3 });
    bar.append(svg('title', {}, text));
    return bar;
  });
}

export function formatTime(ms: number): string {
  return ms < 1000 ? `${Number(ms.toFixed(1))} ms` : `${(ms / 1000).toFixed(3)} s`;
}
