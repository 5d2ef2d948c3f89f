/** Mutants of the rules that keep the sequencer's row cache and count cache current. */
import { busyMap } from '../map-plans.ts';
import type { Mutant, NamedTest } from '../mutant.ts';

const rowCache = 'lib/maps/sequencer/cache/row-cache.ts';
const cursor = 'lib/maps/sequencer/cache/row-cursor.ts';
const counts = 'lib/maps/sequencer/cache/count-cache.ts';
const cachedReads = 'lib/maps/sequencer/cache/cached-reads.ts';
const tracker = 'lib/maps/sequencer/tracking/write-tracker.ts';

type Detector = Pick<Mutant, 'checkers' | 'test' | 'plan' | 'isBulk'>;

const byTest = (test: NamedTest): Detector => ({ checkers: ['test'], test });
const onCluster = (title: string) => byTest({ file: 'test/unit/map/cached-reads.test.ts', title });
const model = byTest({ file: 'test/property/map/row-cache.test.ts', title: 'agree with a model' });
const readAhead = (title: string) => byTest({ file: 'test/sim/reads/read-ahead.test.ts', title });
const inDoubt = onCluster('an earlier process may have writes in doubt');

/** Fsyncs take time, so reads often overlap writes. */
const rangeRun: Detector = {
  checkers: ['I33'],
  isBulk: true,
  plan: { ...busyMap, syncMs: 4, buggify: false, itemCacheBytes: 2 ** 25 },
};

function mutant(
  id: string,
  bug: string,
  detector: Detector,
  ...edits: [file: string, replace: string, by?: string][]
): Mutant {
  const changes = edits.map(([file, replace, by = '']) => ({ file, replace, by }));
  return { id, bug, ...detector, changes };
}

const fillMutants = [
  mutant('point-fill-outlives-a-write', 'a get caches a value that was replaced meanwhile', model, [
    rowCache,
    'if (this.pointFills.size > 0) this.pointFills.delete(key);',
  ]),
  mutant('point-fill-of-a-pending-key', 'a get caches a key whose write is in flight', model, [
    rowCache,
    'tracker.isPending(key) || ',
  ]),
  mutant(
    'range-fill-outlives-a-write',
    'a page caches a value that was replaced meanwhile',
    model,
    [rowCache, 'if (locations.has(found.key)) continue;'],
  ),
  mutant('range-fill-hides-a-write', 'a page marks a key that is being written as absent', model, [
    rowCache,
    '!table.hasKey(position, recordKey) && !rows.isCompleteBefore(position)',
    'false',
  ]),
  mutant('point-fill-outlives-a-loss', 'a get caches a value that was lost meanwhile', model, [
    rowCache,
    'this.pointFills.clear();\n    this.emptyRanges.clear();',
    'this.emptyRanges.clear();',
  ]),
  mutant('range-fill-outlives-a-loss', 'a page caches values that were lost meanwhile', model, [
    'lib/maps/sequencer/tracking/written-keys.ts',
    'this.lossCount === history.tracker.lossCount',
    'this.lossCount !== -1',
  ]),
  mutant('fill-despite-writes-in-doubt', 'a group is cached before a crash is resolved', inDoubt, [
    rowCache,
    ' || !this.options.isSettled()',
  ]),
];

const writeMutants = [
  mutant('row-ignores-an-indefinite-write', 'a key whose write is in doubt is cached', model, [
    tracker,
    "setState(commit, 'in-doubt')",
    "this.end(commit, 'in-doubt')",
  ]),
  mutant('row-outlives-a-transaction', 'a transaction leaves its later keys cached', model, [
    tracker,
    'this.notifyBegin(written.location, null, commit, written);',
    'if (written === items[0]) this.notifyBegin(written.location, null, commit, written);',
  ]),
  mutant('row-of-a-write-that-overlaps-a-loss', 'a write is cached although it was lost', model, [
    rowCache,
    'if (isCertain) for (const',
    'for (const',
  ]),
  mutant('range-misses-a-new-entry', 'a cached index range misses an inserted entry', rangeRun, [
    rowCache,
    'this.invalidate(location, isBulk, entry === null ? items[0]!.write : NO_ITEM);',
    'if (entry === null) this.invalidate(location, isBulk, items[0]!.write);',
  ]),
  mutant('change-trusts-a-gap', 'a change misses the sequence number of a tombstone', model, [
    rowCache,
    'if (needsWrite || !rows.isCompleteBefore(position)) return null;',
    'if (!rows.isCompleteBefore(position)) return null;',
  ]),
  mutant('eviction-keeps-the-gap', 'an evicted item looks absent', model, [
    'lib/maps/sequencer/cache/rows.ts',
    'this.openGapBefore(position);',
    ';',
  ]),
  mutant(
    'rejected-row-keeps-the-gap',
    'a new item for which there is no room looks absent',
    model,
    [rowCache, 'else rows.openGapBefore(moved);'],
  ),
];

const expiryMutants = [
  mutant('cursor-ignores-expiry', 'a cached scan lists an expired item', model, [
    cursor,
    'expiresMs === NO_EXPIRY || expiresMs > time.wallMs',
    'true',
  ]),
  mutant(
    'cached-batch-ignores-expiry',
    '`getMany` returns an expired item',
    onCluster('cached items expire'),
    [cachedReads, 'items.push(itemAt(found, wallMs))', 'items.push(itemAt(found, 0))'],
  ),
  mutant('row-outlives-early-collection', 'a get returns a value that was collected', model, [
    rowCache,
    'table.hasValue(position) && tracker.mayBeCollected(expiresMs)',
    'false',
  ]),
  mutant('cursor-ignores-early-collection', 'a scan lists a value that was collected', model, [
    cursor,
    ' || this.tracker.mayBeCollected(expiresMs)',
  ]),
  mutant('empty-range-outlives-a-write', 'a scan skips an item that was added later', model, [
    rowCache,
    'this.emptyRanges.exclude(key);',
  ]),
  mutant('empty-range-outlives-a-loss', 'a scan skips an item that a repair has restored', model, [
    rowCache,
    'this.emptyRanges.clear();',
  ]),
  mutant(
    'empty-range-hides-older-state',
    'a snapshot skips the items that have expired since it began',
    byTest({
      file: 'test/sim/isolation/expiry-moments.test.ts',
      title: 'later reads have skipped',
    }),
    ['lib/maps/sequencer/cache/empty-ranges.ts', ' || range.sinceMs > wallMs'],
  ),
  mutant(
    'cursor-passes-removed-rows',
    'each read passes all deleted and expired rows',
    byTest({ file: 'test/sim/isolation/growth.test.ts', title: 'reads past' }),
    [cursor, 'this.empty.add({ from, to, sinceMs });'],
  ),
  mutant(
    'pages-never-read-ahead',
    'each page of an uncached map reads the nodes',
    readAhead('few of many'),
    ['lib/maps/sequencer/cache/read-ahead.ts', 'count <= scan.limit', 'true'],
  ),
  mutant(
    'page-ends-with-its-gap',
    'a page omits the cached rows behind the gap that it has read',
    readAhead('stops at'),
    [cachedReads, 'progress.leftCount === 0 || beyond.from >= beyond.to', 'true'],
  ),
];

const lossMutants = [
  mutant('rows-outlive-an-outage', 'rows stay cached after an outage of a majority', model, [
    rowCache,
    'this.rows.invalidatePartitions(isAtRisk);',
    ';',
  ]),
  mutant('rows-outlive-a-ring-change', 'rows stay cached after a ring change', model, [
    tracker,
    'if (hasMoved) this',
    'if (false) this',
  ]),
  mutant('rows-outlive-a-repair', 'rows stay cached after the nodes report a repair', model, [
    tracker,
    'if (wasRepaired) this',
    'if (false) this',
  ]),
  mutant(
    'repair-is-not-reported',
    'a repair that another process requests leaves the caches as they are',
    onCluster('another client requests'),
    ['actors/maintenance/anti-entropy.ts', 'this.options.readCache?.onRepair();'],
  ),
  mutant(
    'corruption-is-not-reported',
    'a node that has lost a record to corruption leaves the caches as they are',
    onCluster('a gap that a node discovers'),
    [
      'actors/replica/read-cache-publisher.ts',
      'else copies.clear();\n    this.onRepair();',
      'else copies.clear();',
    ],
  ),
  mutant(
    'rollback-is-not-reported',
    'a node that has lost commits leaves the caches as they are',
    onCluster('a rollback that a node discovers'),
    [
      'actors/replica/read-cache-publisher.ts',
      'gate.close(self);\n    this.onRepair();',
      'gate.close(self);',
    ],
  ),
  mutant(
    'cached-range-hides-faults',
    'pages and counts succeed although a majority is paused',
    onCluster('a lost majority after a pause'),
    [cachedReads, 'return client.mayRecallRange(partition, settings);', 'return true;'],
  ),
];

const countMutants = [
  mutant('cached-count-misses-a-write', 'a cached count ignores inserts and deletes', rangeRun, [
    counts,
    'cached.count += Number(afterMs > wallMs) - Number(beforeMs > wallMs);',
  ]),
  mutant('count-fill-outlives-a-write', 'a cached count omits a write that overlapped it', model, [
    counts,
    'cached.count += tally.count;',
    'cached.count = tally.count;',
  ]),
  mutant('cached-count-guesses-a-blind-write', 'an overwrite counts as an insert', model, [
    counts,
    'beforeMs === null || !this.isValidAt',
    '!this.isValidAt',
  ]),
  mutant('cached-count-ignores-expiry', 'a count includes an item that has expired', model, [
    counts,
    'if (afterMs > wallMs) cached.validUntilMs = Math.min(cached.validUntilMs, afterMs);',
  ]),
  mutant('cached-count-ignores-early-collection', 'a count includes a collected item', model, [
    counts,
    'if (this.options.tracker.mayBeCollected(validUntilMs)) return false;',
  ]),
  mutant('cached-count-replaces-a-collected-item', 'an insert counts as an overwrite', model, [
    counts,
    'beforeMs > time.wallMs && tracker.mayBeCollected(beforeMs)',
    'false',
  ]),
  mutant('cached-count-outlives-a-loss', 'a count stays cached after a data loss', model, [
    counts,
    'this.counts.clear();\n    this.byPrefix.clear();',
  ]),
  mutant(
    'cached-count-outlives-its-basis',
    'an index count outlives its exact range',
    byTest({ file: 'test/unit/map/row-cache.test.ts', title: 'its basis is replaced' }),
    [counts, 'cached.basis !== basis || '],
  ),
];

export const rowCacheMutants: readonly Mutant[] = [
  ...fillMutants,
  ...writeMutants,
  ...expiryMutants,
  ...lossMutants,
  ...countMutants,
];
