/**
 * Shows the configured latencies between zones as a range and as a table. The ring diagram cannot
 * label every pair if there are many zones, or during a fault.
 */
import { latencyBetween, zonePairs } from '../../../core/config/zone-latency.ts';
import type { ClusterView } from '../view.ts';
import { html } from './dom.ts';

/** Returns the distinct latencies between the current zones, in ascending order. */
function distinctLatenciesMs(view: ClusterView): number[] {
  const pairs = zonePairs(view.zones.map(({ name }) => name));
  return [...new Set(pairs.map((pair) => latencyBetween(view, ...pair)))].sort((a, b) => a - b);
}

/** Returns the latencies for the summary line, such as `, 40 to 110 ms apart`. */
export function describeDistance(view: ClusterView): string {
  const [lowestMs = 0, ...higherMs] = distinctLatenciesMs(view);
  if (higherMs.length > 0) return `, ${lowestMs} to ${higherMs.at(-1)} ms apart`;
  return lowestMs === 0 ? '' : `, ${lowestMs} ms apart`;
}

/** Creates the table, which is hidden if all pairs have the same latency. */
export function createLatencyTable(container: HTMLElement): { update(view: ClusterView): void } {
  const table = html('table');
  container.append(table);
  let shape = '';
  return {
    update(view) {
      const names = view.zones.map(({ name }) => name);
      const next = JSON.stringify([names, view.zoneLatencies]);
      if (next === shape) return;
      shape = next;
      container.hidden = distinctLatenciesMs(view).length < 2;
      const cellOf = (from: string, to: string): HTMLElement =>
        html('td', {}, from === to ? '–' : `${latencyBetween(view, from, to)} ms`);
      table.replaceChildren(
        html('tr', {}, html('td'), ...names.map((to) => html('th', { scope: 'col' }, to))),
        ...names.map((from) =>
          html(
            'tr',
            {},
            html('th', { scope: 'row' }, from),
            ...names.map((to) => cellOf(from, to)),
          ),
        ),
      );
    },
  };
}
