/**
 * Draws the reads that last for as long as their consumer takes: listings without a limit, and exports. The consumer
 * pauses between items, so that writes, expiries and failovers fall between the steps of the read.
 */
import { exportLines } from '../../../lib/cluster/export.ts';
import { parseRecord } from '../../../lib/cluster/record-line.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { MAJORITY, quorumSize } from '../../../lib/core/base/quorum-size.ts';
import type { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
import type { BulkProcess } from './bulk-process.ts';
import { nameOfKey } from './range-keys.ts';
import { listOf, type RangeQuery, type RangeValue, type Selection } from './range-queries.ts';

const PAUSE_MS_MAX = 150;

/** @param selection It is ignored if the read is an export. */
export function drawLongListing(random: Prng, selection: Selection, own: BulkProcess): RangeQuery {
  const pauseRate = random.pick([0, 0.2, 0.5]);
  const pauses = random.split('pauses');
  const pause = async (): Promise<void> => {
    if (pauses.chance(pauseRate)) await own.environment.time.sleep(pauses.int(PAUSE_MS_MAX));
  };
  if (random.chance(0.25)) return exportOf(own, pause);
  const offset = random.pick([0, 0, 0, 2]);
  const [reverse, keysOnly] = [random.chance(0.5), random.chance(0.4)];
  return { ...listOf(selection, undefined, reverse, keysOnly, offset, pause), skipsExpired: true };
}

function exportOf({ environment }: BulkProcess, pause: () => Promise<void>): RangeQuery {
  const run: RangeQuery['run'] = async (map) => {
    const { client, replication } = environment;
    const r = quorumSize(MAJORITY, Math.min(replication.n, client.ring.members.length));
    const options = { maps: [(map as ClusterMap<RangeValue>).name], r, onWarning: () => {} };
    const source = { ...environment, countHints: async () => new Map() };
    const found: [string, number][] = [];
    for await (const line of exportLines(source as never, options)) {
      const record = parseRecord(line);
      if (!('values' in record)) continue;
      const { id }: RangeValue = JSON.parse(new TextDecoder().decode(record.values[0]!.bytes));
      found.push([nameOfKey(record.key), id]);
      await pause();
    }
    return found;
  };
  return { ...listOf(), description: 'export', skipsExpired: true, run };
}
