/** Mutants of the listings and exports that keep their snapshots until they end. */
import { detectedIn, type Mutant } from '../mutant.ts';

const reads = 'lib/maps/api/reads';
const pinned = `${reads}/pinned-listing.ts`;
const pins = 'lib/maps/sequencer/isolation/listing-pins.ts';
const history = 'lib/maps/sequencer/tracking/write-history.ts';

const long = detectedIn('sim/isolation/long-listings');
const processes = detectedIn('threads/shared/long-loops');
const fullDisk = detectedIn('sim/map-full-disk');

export const longListingMutants: readonly Mutant[] = [
  long(
    'long-listing-is-torn',
    'a listing stops undoing writes after its first pages',
    'by key over 1,500',
    [
      pinned,
      'changes.before.filter(({ item }) => item !== null)',
      'this.scan === null ? changes.before.filter(({ item }) => item !== null) : []',
    ],
  ),
  long(
    'index-listing-repeats-item',
    'an index listing yields an item that has moved ahead again',
    'by index over 1,500',
    [`${reads}/replaced-items.ts`, 'rows.filter(({ key }) => !items.has(key))', 'rows'],
  ),
  long('pin-is-not-narrowed', 'a loop ends because of its own writes', 'by key rewrites', [
    pins,
    'passed !== undefined',
    'false',
  ]),
  long('pin-is-not-drained', 'an index loop ends because of its own writes', 'by index rewrites', [
    pins,
    'if (isDrained) reader.position = history.position;',
    'if (isDrained);',
  ]),
  long(
    'smallest-listing-ends',
    'an abandoned listing ends a loop that needs little memory',
    'needs most of it',
    [history, 'largest().slice(0, count)', 'largest().reverse().slice(0, count)'],
  ),
  long(
    'index-listings-have-no-limit',
    'index listings retain any amount of old values',
    'share one memory limit',
    [`${reads}/replaced-items.ts`, 'REPLACED_FRACTION = 1 / 16', 'REPLACED_FRACTION = 1'],
  ),
  long(
    'deleted-item-counts-as-expired',
    'a loop shows a delete once its tombstone is collected',
    'by key keeps an item of its page',
    [`${reads}/while-live.ts`, '(await loop.wasWritten(row.key))', 'false'],
  ),
  long(
    'removed-expiry-counts-as-write',
    'a loop yields an expired item that a watch has removed',
    'by key skips the expired',
    [pins, 'isExpiry || isVoid', 'isVoid'],
  ),
  long(
    'long-listing-ignores-hold',
    'a loop skips an item that a transaction is renewing',
    'a transaction is renewing',
    ['lib/maps/sequencer/access/isolation-host.ts', 'pins.skipsExpired(session)', 'false'],
  ),
  long(
    'interrupted-listing-continues',
    'a listing silently continues in another state',
    'by key that loses',
    [pinned, 'settings.resumes !== true', 'false'],
  ),
  long(
    'own-loop-yields-expired-value',
    'an adapter receives the expired value of a renewed item',
    'renewed item',
    [`${reads}/while-live.ts`, 'settings.resumes === true', 'false'],
  ),
  long('interrupted-page-fails', 'a filtered page fails in a failover', 'by key starts again', [
    `${reads}/interrupted-listings.ts`,
    'if (!isInterrupted(error)) throw error;',
    'throw error;',
  ]),
  long(
    'offset-is-counted-outside',
    'a page counts a high offset in several states',
    'offset above',
    [
      `${reads}/one-state.ts`,
      "  if (isStreamed || use === 'filter' || offset",
      "  if (offset > SKIPPED_COUNT_MAX) return listSlice(source, slice);\n  if (isStreamed || use === 'filter' || offset",
    ],
  ),
  long('export-is-torn', 'an export shows a part of a transaction', 'export of all maps', [
    'lib/cluster/export-items.ts',
    'if (pin === null) return page;',
    'return page;',
  ]),
  long(
    'index-keys-are-read-in-pieces',
    'the keys of an index are listed four at a time',
    'keys of an index',
    [
      'lib/maps/api/index/index-scan.ts',
      'isExact === undefined ? window : TRUSTED_GROUP',
      'window',
    ],
  ),
  long(
    'history-is-swept-unsorted',
    'a sweep drops the old values that a listing needs',
    'is swept in any order',
    [
      'lib/maps/sequencer/tracking/listed-ranges.ts',
      '.sort((one, other) => (one[0] < other[0] ? -1 : 1))',
    ],
  ),
  long(
    'export-skips-held-expiry',
    'an export omits the only item if that expires while an update renews it',
    'the only item of a cluster',
    ['lib/cluster/export-items.ts', 'includesExpired: true', 'includesExpired: false'],
  ),
  detectedIn('sim/fences/absence')(
    'export-leaves-write-in-doubt',
    'an export of a majority omits a write that a later read shows',
    'an export of a majority',
    ['lib/cluster/export-items.ts', 'if (!isMajority)', 'if (isExplicit)'],
  ),
  long(
    'short-loop-shows-delete',
    'a loop that was read in one call skips an item that was deleted in time',
    'remote: a short loop by key',
    [`${reads}/late-pin.ts`, 'this.written === null', 'true'],
  ),
  processes(
    'abandoned-listing-keeps-snapshot',
    'an iterator that is never closed keeps its snapshot',
    'never closed',
    ['workers/system/host-time.ts', 'unregister(cleanUp)', 'unregister(target && cleanUp)'],
  ),
  fullDisk(
    'stalled-write-ends-listing',
    'a listing fails on a full disk',
    'the same process does not get',
    [pins, 'pin.stalled.has(location.recordKey)', 'false'],
  ),
  processes('server-listing-fails', 'KEYS fails in a failover', 'Redis server', [
    'lib/emulators/redis/databases.ts',
    'resuming(cluster.map(name,',
    '(cluster.map(name,',
  ]),
];
