/** Mutants of the shutdown hints, the resumed scans, the reads after a crash, and the lease on a backfill. */
import { detectedIn, type Mutant } from '../mutant.ts';

const simulated = detectedIn('sim/restarts');
const hints = detectedIn('threads/files/shutdown-hints');
const leases = detectedIn('sim/backfill-leases');
const lease = 'lib/maps/api/index/backfill-lease.ts';
const watches = 'lib/maps/sequencer/watch/item-watches.ts';
const scans = detectedIn('unit/maintenance/restart');

export const restartMutants: readonly Mutant[] = [
  hints(
    'recovery-keeps-counts',
    'a saved count survives the loss of its items',
    'loss of nodes abc',
    ['lib/recovery/map-metadata.ts', 'if (highest > 0)', 'if (highest > sequenceNumber)'],
  ),
  simulated(
    'hints-forget-expiring-map',
    'the saved maps omit those of earlier processes',
    'written before a close',
    [
      'lib/maps/sequencer/tracking/expiring-items.ts',
      'this.maps = new Set(maps);',
      'this.maps = new Set();',
    ],
  ),
  simulated(
    'hints-trust-crashed-process',
    'the maps of a crashed process count as known',
    'written before a crash',
    [
      'lib/maps/sequencer/tracking/expiring-items.ts',
      'private knowsEarlier = false;',
      'private knowsEarlier = true;',
    ],
  ),
  simulated(
    'close-ends-doubt',
    'a close is clean although writes are in doubt',
    'does not record a clean',
    [
      'lib/maps/sequencer/sequencer.ts',
      'if (!this.isSettled) return;\n    const settings',
      'const settings',
    ],
  ),
  detectedIn('sim/map-in-doubt-writes')(
    'scan-trusts-majority',
    'a listing after a crash ignores a write on one replica',
    'values: an in-doubt',
    [
      'lib/maps/contract/reads/item-scan.ts',
      '(agreed.has(found) ? found.record : readOne(found))',
      'found.record',
    ],
  ),
  scans(
    'resumed-scan-skips-records',
    'a resumed scan loses the trees that it had built',
    'builds the Merkle trees after',
    [
      'actors/replica/range-trees.ts',
      'this.scans.set(partition, { trees, staleKeys: null, corruptCount',
      'this.scans.set(partition, { trees: new PartitionTrees(), staleKeys: null, corruptCount',
    ],
  ),
  scans(
    'resumed-search-drops-keys',
    'a resumed search forgets the tombstones that it had found',
    'collects all tombstones',
    ['actors/replica/tombstone-search.ts', 'keys: [...keys], keysLength', 'keysLength'],
  ),
  detectedIn('threads/shared/deployments')(
    'every-process-builds',
    'each process builds a new index',
    'build it once',
    [
      'lib/maps/sequencer/index/backfill-leases.ts',
      'held !== undefined && held.id !== own.id && nowMs < held.endMs',
      'held !== undefined && false',
    ],
  ),
  leases(
    'stalled-builder-keeps-lease',
    'a builder renews its lease without any progress',
    'does not advance',
    [lease, 'rate > 0 && '],
  ),
  leases(
    'busy-builder-keeps-lease',
    'a builder renews its lease however slow its thread makes it',
    'its thread is busy loses',
    [lease, 'time.nowMs - probeMs > BUSY_MS', 'false'],
  ),
  leases(
    'slow-nodes-cost-the-lease',
    'further builders start because the nodes are slow',
    'only the nodes are slow',
    [lease, 'time.nowMs - probeMs > BUSY_MS', 'true'],
  ),
  hints(
    'lost-reservation-means-new',
    'a cluster counts as new because its reservation is missing',
    'look new',
    ['lib/maps/sequencer/requests/sequence-numbers.ts', 'mayBeLost ? NONE : none', 'none'],
  ),
  simulated(
    'in-doubt-expiry-is-missed',
    'a watch does not look for the expiry times of in-doubt writes',
    'appears after their scan',
    [watches, 'if (!wasSettled) void this.rescanExpiries(open);'],
  ),
  simulated(
    'unsettled-scan-proves-no-expiry',
    'a scan that may have missed writes shows that a range has no expiring items',
    'appears after their scan',
    [watches, 'hasNoExpiry = isSettled;', 'hasNoExpiry = true;'],
  ),
  simulated(
    'no-expiry-survives-loss',
    'a range counts as free of expiring items after a data loss',
    'after a possible data loss',
    [
      'lib/maps/sequencer/tracking/expiring-items.ts',
      "if (cause === 'ring-change') return;",
      'return;',
    ],
  ),
];
