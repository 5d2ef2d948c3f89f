/**
 * Prints warnings, after a cluster has opened, about unhealthy data directories and about nodes
 * that may have lost data.
 */
import { quote } from '../core/errors.ts';
import type { Cluster } from '../index.ts';
import type { Output } from './output.ts';

export function remarkOnLostData(
  { events }: Pick<Cluster, 'events'>,
  output: Output,
  skipsStores = false,
): void {
  for (const event of events.recent) {
    if (event.type === 'folder' && event.status !== 'ok') {
      output.remark(`Warning: data directory ${quote(event.folder)}: ${event.detail}`);
    }
    if (skipsStores || event.type !== 'store' || event.status === 'recovered') continue;
    const may = event.status === 'suspect' ? 'may have' : 'has';
    output.remark(`Warning: node ${event.node} ${may} lost data: ${event.detail}`);
  }
}
