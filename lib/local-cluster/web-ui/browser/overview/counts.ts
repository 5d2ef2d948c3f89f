/** The counts in a heading of the overview, such as `98 healthy, 2 down`. They are also its legend. */

import type { Condition } from '../../node-health.ts';
import type { PartitionHealth } from '../../partition-health.ts';
import { html } from '../dom.ts';
import { formatCount } from '../format.ts';

interface Count {
  readonly level: Condition | PartitionHealth;
  readonly label: string;
  readonly count: number;
}

export function createCounts() {
  const element = html('span', { class: 'health-counts' });
  let shown = '';
  return {
    element,
    update(counts: readonly Count[]): void {
      const present = counts.filter(({ count }) => count > 0);
      const next = JSON.stringify(present);
      if (next === shown) return;
      shown = next;
      element.replaceChildren(
        ...present.map(({ level, label, count }) =>
          html(
            'span',
            {},
            html('i', { class: `cell is-${level}`, 'aria-hidden': 'true' }),
            `${present.length === 1 ? 'all ' : ''}${formatCount(count)} ${label}`,
          ),
        ),
      );
    },
  };
}
