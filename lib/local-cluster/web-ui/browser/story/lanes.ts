/** Draws the calls and faults of a story on one time axis, with a lane for each instance and one for the cluster. */
import type { Story, StoryRow } from '../../../../simulator/internal.ts';
import { html } from '../dom.ts';

/** The fraction of the axis that the narrowest bar covers. Minor calls that would overlap get different levels. */
const BAR_SHARE_MIN = 0.006;
const LEVEL_COUNT_MAX = 6;
const TICK_COUNT_MAX = 6;
/** The axis takes at least this percentage of the window's width. */
const TRACK_WIDTH_VW = 72;

const LEGEND = {
  call: 'Call',
  'call failed': 'Failed call',
  'call minor': 'Less relevant call',
  fault: 'Fault',
} as const;

type Bar = readonly [row: StoryRow, element: HTMLElement];

export function createLanes(
  story: Story,
  onSelect: (row: StoryRow) => void,
): { element: HTMLElement; bars: Bar[] } {
  // The last section has the order of simultaneous calls.
  const rows = story.sections.toReversed().flatMap((section) => section.rows);
  // A failed call can be in two sections.
  const calls = [
    ...new Map(
      rows
        .filter(({ endMs }) => endMs !== undefined)
        .map((row) => [`${row.atMs} ${row.text}`, row]),
    ).values(),
  ];
  const { lanes = [] } = story;
  const times = [...calls, ...lanes.flatMap(({ faults }) => faults)].flatMap(
    ({ atMs, endMs = atMs }) => [Math.max(0, atMs), Math.max(0, endMs)],
  );
  const [firstMs, lastMs] = [Math.min(...times, Math.max(0, ...times)), Math.max(0, ...times)];
  const stepMs = stepOf(Math.max(1, lastMs - firstMs) / TICK_COUNT_MAX);
  const fromMs = Math.floor(firstMs / stepMs) * stepMs;
  const toMs = (Math.floor(lastMs / stepMs) + 1) * stepMs;
  const shareOf = (ms: number): number => (Math.max(fromMs, ms) - fromMs) / (toMs - fromMs);

  const levelsOf = (own: readonly Bar[]): HTMLElement[] => {
    const levels: { end: number; element: HTMLElement }[] = [];
    const labeled: HTMLElement[] = [];
    for (const [row, element] of own.toSorted(([a], [b]) => a.atMs - b.atMs)) {
      const [start, end] = [shareOf(row.atMs), shareOf(row.endMs ?? toMs)];
      Object.assign(element.style, { left: `${100 * start}%`, width: `${100 * (end - start)}%` });
      if (!row.isFolded) {
        // A label extends toward the side that has more room.
        const side = start > 1 - end ? 'label leftward' : 'label';
        const label = html('span', { class: side }, row.label ?? row.text);
        label.style.maxWidth = `${TRACK_WIDTH_VW * Math.max(end, 1 - start)}vw`;
        element.append(label);
        labeled.push(html('div', { class: 'level labeled' }, element));
        continue;
      }
      const isFull = levels.every((one) => one.end > start);
      if (isFull && levels.length < LEVEL_COUNT_MAX)
        levels.push({ end: 0, element: html('div', { class: 'level' }) });
      const level = levels.find((one) => one.end <= start) ?? levels.at(-1)!;
      level.end = Math.max(level.end, end, start + BAR_SHARE_MIN);
      level.element.append(element);
    }
    return [...labeled, ...levels.map(({ element }) => element)];
  };
  const bars = calls.map((row): Bar => {
    const style = `call${row.hasFailed ? ' failed' : ''}${row.isFolded ? ' minor' : ''}`;
    const bar = html('button', {
      type: 'button',
      class: style,
      title: row.text,
      'aria-label': row.text,
    });
    for (const type of ['click', 'focus']) bar.addEventListener(type, () => onSelect(row));
    return [row, bar];
  });
  const drawn = lanes.map(({ name, faults }) => {
    const marks = faults.map((row): Bar => [row, html('div', { class: 'fault', title: row.text })]);
    const own = bars.filter(([{ lane = lanes[0]!.name }]) => lane === name);
    return html(
      'div',
      { class: 'lane', role: 'group', 'aria-label': name },
      html('div', { class: 'name' }, name),
      html('div', { class: 'track' }, ...levelsOf(marks), ...levelsOf(own)),
    );
  });
  const ticks = Array.from({ length: Math.round((toMs - fromMs) / stepMs) + 1 }, (_, index) => {
    const ms = fromMs + index * stepMs;
    const tick = html('span', {}, `${ms / 1000} s`);
    tick.style.left = `${100 * shareOf(ms)}%`;
    return tick;
  });
  const axis = html('div', { class: 'axis' }, ...ticks);
  const keys = Object.entries(LEGEND).map(([style, text]) =>
    html('span', {}, html('span', { class: style }), text),
  );
  const legend = html('div', { class: 'key' }, ...keys);
  const attributes = { id: 'lanes', 'aria-label': 'Calls and faults' };
  return { element: html('section', attributes, ...drawn, axis, legend), bars };
}

/** Returns the next whole number of milliseconds that is 1, 2 or 5 times a power of ten. */
function stepOf(ms: number): number {
  const power = 10 ** Math.max(0, Math.floor(Math.log10(ms)));
  return [1, 2, 5, 10].map((factor) => factor * power).find((step) => step >= ms)!;
}
