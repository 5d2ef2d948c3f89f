/**
 * Draws the ring of a large cluster as a strip, with one path for each level of health. Worse levels
 * are taller and are painted last, so a single failed partition is visible among thousands.
 */
import { partitionLabels, partitionLevels, partitionsByHealth } from '../../partition-health.ts';
import type { ClusterView } from '../../view.ts';
import { createButton, html, setAttribute, svg } from '../dom.ts';
import { formatCount } from '../format.ts';
import type { SelectNodes } from '../ring/node-mark.ts';
import { createCounts } from './counts.ts';

/** The top and bottom of each path. The marks of the selected nodes' partitions are below the strip. */
const extents = {
  healthy: [10, 22],
  degraded: [7, 22],
  'no-majority': [3, 22],
  offline: [0, 22],
  chosen: [25, 30],
} as const;
/** The number of partitions whose buttons fit in one line. */
const LISTED_COUNT_MAX = 6;

export function createPartitionStrip(choose: SelectNodes) {
  const counts = createCounts();
  const paths = new Map(
    [...partitionLevels, 'chosen' as const].map((name) => [
      name,
      svg('path', { class: `is-${name}` }),
    ]),
  );
  const title = 'The partitions in ring order. The marks below are those of the selected nodes.';
  const strip = svg(
    'svg',
    { preserveAspectRatio: 'none', role: 'img' },
    svg('title', {}, title),
    ...paths.values(),
  );
  const worst = html('p', { id: 'worst-partitions' });
  const heading = html(
    'div',
    { class: 'overview-heading' },
    html('h2', {}, 'Partitions'),
    counts.element,
  );
  let shown = '';

  const listWorst = (partitions: readonly number[], owners: ClusterView['owners']): void => {
    const listed = partitions
      .slice(0, LISTED_COUNT_MAX)
      .map((index) => ({ index, ids: owners[index]! }));
    const restCount = partitions.length - listed.length;
    const next = JSON.stringify([listed, restCount]);
    if (next === shown) return;
    shown = next;
    worst.replaceChildren(
      listed.length === 0 ? 'Every partition has a majority of its replicas.' : 'Worst partitions:',
      ...listed.map(({ index, ids }) =>
        createButton(String(index), () => choose(ids, false), {
          title: `Select the replica nodes of partition ${index}: ${ids.join(', ')}`,
        }),
      ),
      restCount > 0 ? `and ${formatCount(restCount)} more` : '',
    );
  };

  return {
    element: html('div', { id: 'partition-strip' }, heading, strip, worst),
    update(view: ClusterView, chosen: ReadonlySet<string>): void {
      const { owners } = view;
      const partitions = {
        ...partitionsByHealth(view),
        chosen: [...owners.keys()].filter((index) => owners[index]!.some((id) => chosen.has(id))),
      };
      counts.update(
        partitionLevels.map((level) => ({
          level,
          label: partitionLabels[level],
          count: partitions[level].length,
        })),
      );
      setAttribute(strip, 'viewBox', `0 0 ${owners.length} ${extents.chosen[1]}`);
      for (const [name, path] of paths)
        setAttribute(path, 'd', pathOf(partitions[name], extents[name]));
      listWorst([...partitions.offline, ...partitions['no-majority']], owners);
    },
  };
}

/** Returns one rectangle for each run of consecutive partitions. */
function pathOf(partitions: readonly number[], [top, bottom]: readonly [number, number]): string {
  let path = '';
  for (const [index, partition] of partitions.entries()) {
    if (partitions[index - 1] !== partition - 1) path += `M${partition} ${bottom}V${top}`;
    if (partitions[index + 1] !== partition + 1) path += `H${partition + 1}V${bottom}Z`;
  }
  return path;
}
