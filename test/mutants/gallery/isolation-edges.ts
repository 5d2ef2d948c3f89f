/** Mutants of the rules for own writes, unawaited calls, expiry and listings. */
import { detectedIn, type Mutant } from '../mutant.ts';

const views = 'lib/maps/api/transactions';
const pinned = 'lib/maps/api/reads/pinned-listing.ts';
const pin = 'lib/maps/api/reads/listing-pin.ts';
const host = 'lib/maps/sequencer/access/isolation-host.ts';
const session = 'lib/maps/sequencer/isolation/snapshot-session.ts';

const own = detectedIn('sim/isolation/own-writes');
const unawaited = detectedIn('sim/isolation/unawaited-calls');
const expiry = detectedIn('sim/isolation/expiry-order');
const moments = detectedIn('sim/isolation/expiry-moments');
const failures = detectedIn('sim/pipeline/failures');
const listing = detectedIn('sim/isolation/listing-states');
const pinnedExpiry = detectedIn('sim/isolation/listing-expiry');
const history = detectedIn('sim/isolation/shared-history');
const threads = detectedIn('threads/shared/blocked-host-reads');
const collections = detectedIn('property/map/key-collections');
const checker = detectedIn('unit/sim/serial-expiry');

export const isolationEdgeMutants: readonly Mutant[] = [
  detectedIn('sim/isolation/transactions')(
    'item-of-staged-entry-is-not-validated',
    'a transaction overwrites a later write of an item that it has found through a staged index entry',
    'whose staged entry it has seen',
    [session, 'seen !== undefined && seen.afterMs !== ABSENT_MS', 'false'],
  ),
  own(
    'loop-meets-own-writes',
    'a loop in a transaction sees the writes of its body',
    'a loop over 9',
    [`${views}/view-reader.ts`, 'view.startingMark', 'Infinity'],
  ),
  own(
    'kept-expiry-hides-own-write',
    'an item disappears from the transaction that updates it',
    'keeps the expiry',
    [`${views}/view-state.ts`, 'isKept ? this.source : '],
  ),
  unawaited(
    'commit-cuts-chain',
    'a transaction commits the start of an unawaited chain',
    'commits completely',
    [`${views}/running-calls.ts`, 'count < this.startedCount; )', 'count === 0; )'],
  ),
  unawaited(
    'failed-chain-commits',
    'a transaction commits although an unawaited chain has failed midway',
    'second call fails',
    [`${views}/running-calls.ts`, ' || (isLate && !call.isCaught)'],
  ),
  unawaited(
    'snapshot-bypass-is-silent',
    'a transaction writes what it has read in a snapshot without a report',
    'a snapshot in a transaction',
    [`${views}/view-map.ts`, 'recordRead(this.origin)'],
  ),
  moments(
    'watch-ignores-hold',
    'a watch reports the expiry of an item that was renewed in time',
    'renews after a get',
    [
      'lib/maps/sequencer/tracking/expiry-holds.ts',
      'isHeld ? item.expiresMs - 1 : wallMs',
      'wallMs',
    ],
  ),
  moments(
    'hold-covers-unseen-item',
    'a watch omits the expiry of an item that a transaction has not seen',
    'without having seen',
    [
      'lib/maps/sequencer/tracking/expiry-holds.ts',
      'isHeld ? item.expiresMs - 1 : wallMs',
      'item.expiresMs - 1',
    ],
  ),
  moments(
    'watch-drops-overdue-expiry',
    'a watch reports an item, but never its expiry',
    'ran out during',
    ['lib/maps/sequencer/watch/item-watch.ts', ' && !this.overdue.has(key)'],
  ),
  moments(
    'snapshot-counts-leftover-entry',
    'a snapshot counts the entry of an item that has expired since',
    "snapshot's count",
    ['lib/maps/sequencer/counts/entry-counter.ts', ' || !tracker.isExactAt(map, asOfMs)'],
  ),
  moments(
    'ordered-read-revives-item',
    'a getMany shows a write together with an item that expired before it',
    'behind a slow write',
    ['lib/maps/sequencer/reads/ordered-read.ts', 'item.expiresMs <= byMs &&', 'false &&'],
  ),
  moments(
    'ordered-read-reorders-expiries',
    'a getMany shows an item together with the later expiry of another',
    'without the earlier ones',
    [
      'lib/maps/sequencer/reads/ordered-read.ts',
      'hasExpired(item, at, lastExpiryMs) ?',
      'started.has(at) && hasExpired(item, at, lastExpiryMs) ?',
    ],
  ),
  moments(
    'ordered-read-ignores-hold',
    'a getMany misses an item that a later update sees',
    'behind a slow write',
    ['lib/maps/sequencer/reads/ordered-read.ts', 'holds.keepsLive(hold, keys[at]!, item)', 'false'],
  ),
  moments(
    'read-time-follows-holds',
    'a read takes its time after it has checked the holds',
    'whenever the clock',
    [
      'lib/maps/sequencer/tracking/expiry-holds.ts',
      'settings) === undefined) return wallMs;',
      'settings) === undefined) return this.options.time.wallMs;',
    ],
  ),
  failures(
    'snapshot-leaves-blind-write',
    'a new snapshot cannot read an item whose write is in doubt',
    'completes a blind write',
    ['lib/maps/sequencer/isolation/blind-writes.ts', "commit.state !== 'in-doubt' ||", 'true ||'],
  ),
  expiry(
    'transaction-holds-no-expiry',
    'a snapshot sees an expiry before a commit that has seen the item',
    'a snapshot sees an expiry',
    ['lib/maps/sequencer/isolation/snapshots.ts', 'holds.add(expiring,', 'holds.add([],'],
    [
      'lib/maps/sequencer/isolation/snapshots.ts',
      'Math.min(firstMs, range.expiresMs)',
      'NO_EXPIRY',
    ],
  ),
  expiry(
    'update-holds-no-expiry',
    'an item that an update renews expires and then reappears',
    'a page never misses',
    ['lib/maps/sequencer/tracking/expiry-holds.ts', 'expiresMs <= seenMs', 'true'],
  ),
  expiry(
    'transaction-get-ignores-hold',
    'a get in a transaction sees a held expiry',
    ': a transaction sees an expiry',
    [session, 'of this.overdue)', 'of [])'],
  ),
  expiry(
    'transaction-range-ignores-hold',
    'a listing in a transaction sees a held expiry',
    'a range in a transaction sees',
    [session, 'this.overdue.some(', '[].some('],
  ),
  expiry('get-ignores-hold', 'a get sees a held expiry', 'a get sees', [
    'lib/maps/sequencer/sequencer.ts',
    'holds.due(settings.enclosing, [key])',
    '[]',
  ]),
  expiry('page-ignores-hold', 'a page sees a held expiry', 'a page sees', [
    host,
    'wallMs = yield* holds.timeToRead(ranges,',
    'wallMs = yield* holds.timeToRead([],',
  ]),
  expiry('cached-listing-ignores-hold', 'a cached listing sees a held expiry', 'a listing sees', [
    'lib/maps/sequencer/access/short-reads.ts',
    '.some(isHeld)',
    '.some(() => false)',
  ]),
  expiry(
    'listing-ignores-hold',
    'a listing without a limit sees a held expiry',
    'a listing never misses',
    [host, 'asOfMs ?? (yield* holds.timeToRead(ranges,', 'asOfMs ?? (yield* holds.timeToRead([],'],
  ),
  expiry(
    'count-ignores-hold',
    'a count sees a held expiry',
    'a count sees',
    [
      host,
      'cachedMs = range.asOfMs ?? (yield* holds.timeToRead([range],',
      'cachedMs = (yield* holds.timeToRead([],',
    ],
    [host, 'yield* this.settle([range], settings, range.asOfMs);', 'time.wallMs;'],
  ),
  expiry(
    'index-count-ignores-hold',
    'a count of an index sees a held expiry',
    'an index count sees',
    [
      'lib/maps/sequencer/counts/entry-counter.ts',
      'timeToRead(selection.ranges,',
      'timeToRead([],',
    ],
  ),
  expiry(
    'read-waits-for-own-transaction',
    'a read waits for the retry whose callback has started it',
    'keep expiring',
    [
      'lib/maps/api/reads/map-reads.ts',
      'withEnclosing(this.store.settings)',
      'this.store.settings',
    ],
  ),
  threads('thread-ignores-hold', 'a worker thread sees a held expiry', 'is renewing', [
    'lib/maps/sequencer/tracking/write-stamps.ts',
    'of ranges)',
    'of [])',
  ]),
  listing(
    'unlimited-listing-is-torn',
    'a short listing without a limit mixes states',
    'ignores the writes',
    [pin, 'return changes;', 'return NO_CHANGES;'],
  ),
  listing(
    'large-listing-is-torn',
    'a limited listing of large values mixes states',
    'large values sees',
    [
      'lib/maps/api/reads/one-state.ts',
      'yield* listPinned(',
      'return yield* listSlice(this.source, this.slice); listPinned(',
    ],
  ),
  listing(
    'mixed-listing-is-silent',
    'a listing mixes states without an error',
    'fails if it loses its history',
    [pin, 'throw interruptedError(this.options.read, changes)', 'return NO_CHANGES'],
  ),
  pinnedExpiry(
    'pinned-listing-shows-expiry',
    'a listing shows an expiry that follows its snapshot',
    'uncached: a filtered read by key',
    [pinned, 'this.isStreamed ? this.source :', 'true ? this.source :'],
  ),
  pinnedExpiry(
    'pinned-query-shows-expiry',
    'an index query omits an item that has expired since its snapshot',
    'uncached: a filtered read by index',
    ['lib/maps/api/reads/reader-as-of.ts', '!items.some(mayHaveExpired)', 'true'],
  ),
  pinnedExpiry(
    'pinned-merge-shows-expiry',
    'a query with alternatives omits a cached entry that has expired since its snapshot',
    'a filtered read by alternatives',
    ['lib/maps/api/index/prepared-query.ts', 'openEntries(reader.asOfMs)', 'openEntries()'],
  ),
  pinnedExpiry(
    'pinned-listing-hides-collection',
    'a limited listing omits collected items without an error',
    'items are collected',
    [pinned, 'needsExpired: !isStreamed', 'needsExpired: false'],
  ),
  pinnedExpiry(
    'pinned-listing-uses-own-time',
    'a listing takes its time when the response arrives, and not from its snapshot',
    'while its snapshot is in flight',
    [pin, '(pin ?? this.environment.time).wallMs', 'this.environment.time.wallMs'],
  ),
  history(
    'scan-misses-passed-write',
    'a scan in flight misses a staged write whose history its transaction has given up',
    'whose staged delete',
    [session, '    this.hasPassedStaged = this.hasCaughtUp;\n'],
  ),
  history(
    'buffered-writes-are-unlimited',
    'open transactions buffer any amount of writes',
    'wait for the memory',
    [`${views}/view-state.ts`, 'await pause'],
  ),
  collections(
    'sorted-map-skips-key',
    'a descending range omits the last key of a chunk',
    'SortedMap',
    ['lib/core/base/sorted-map.ts', '?? 0) - 1', '?? 0) - 2'],
  ),
  collections(
    'range-set-shrinks',
    'a range that is merged with another loses its end',
    'RangeSet',
    ['lib/maps/contract/format/range-set.ts', 'merged.to = old.to'],
  ),
  collections(
    'range-index-forgets-lengths',
    'deleting one owner hides the ranges of the others',
    'RangeIndex',
    ['lib/maps/sequencer/tracking/range-index.ts', 'if (this.isEmpty) '],
  ),
  checker(
    'checker-forgets-expiry',
    'the checker lets a write see an item after a read has seen its expiry',
    'sees an expiry',
    ['test/simulator/checkers/serial-model.ts', '!isSeenExpired(item)', 'true'],
  ),
  expiry(
    'retry-passes-removed-entry',
    'a retry sees an item both before and after its expiry',
    'has counted an index entry',
    [session, ' && !this.mayMissEntryChange()'],
    // The validation of the item would also prevent the bug in this test.
    [session, 'this.addReadKey(version!.item.recordKey);', ';'],
  ),
  detectedIn('sim/isolation/one-state')(
    'absent-item-counts-as-older',
    'a get returns a deleted value that an earlier get has found',
    'finds no record',
    ['lib/maps/api/reads/overlapping-gets.ts', '!areComparable(known, found)', 'false'],
  ),
  expiry(
    'watch-names-unlisted-value',
    'a watch reports an expired value that it has not listed as the previous one',
    'has not listed',
    [
      'lib/maps/sequencer/watch/item-watches.ts',
      'isInitial && watch.hasExpiredBefore',
      'false && watch.hasExpiredBefore',
    ],
  ),
];
