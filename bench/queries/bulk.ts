/**
 * Measures the rows that write all orders. Each runs once in a new process, from the opening of the
 * store until it is closed, so that the figures include the flush of all buffers.
 */
import fs from 'node:fs';
import type { BulkRowName } from './catalog.ts';
import type { Figures } from './measure.ts';
import { runBulk, type Side } from './side.ts';

/** Returns the figures of the wanted rows for each store and number of records. */
export async function measureBulkRows(
  wanted: readonly BulkRowName[],
  sides: readonly Side[],
  execArgvOf: (side: Side) => string[],
): Promise<Map<BulkRowName, Figures[]>> {
  const results = new Map<BulkRowName, Figures[]>(wanted.map((row) => [row, []]));
  if (wanted.length === 0) return results;
  const stores = new Map(sides.map((side) => [`${side.label} ${side.setup.records}`, side]));
  for (const side of stores.values()) {
    const { dataDir, records } = side.setup;
    const variant = side.setup.variant === 'large' ? 'large' : 'healthy';
    fs.mkdirSync(dataDir, { recursive: true });
    // The update needs the records of the load.
    for (const row of new Set<BulkRowName>(['load', ...wanted])) {
      const turn = await runBulk(row, { ...side.setup, variant }, execArgvOf(side));
      results.get(row)?.push({
        side: side.label,
        variant,
        cpuMicros: turn.cpuMicros / records,
        perSecond: (1000 * records) / turn.elapsedMs,
        messages: turn.messages / records,
      });
    }
    fs.rmSync(dataDir, { recursive: true });
  }
  return results;
}
