/** Mutants that make a call wait for unrelated ones, or that break the order of calls which do not wait. */
import { detectedIn, type Mutant } from '../mutant.ts';

const admission = 'lib/maps/contract/admission/admission.ts';
const order = 'lib/maps/contract/order/call-order.ts';
const window = 'lib/maps/contract/admission/call-window.ts';
const detector = 'lib/maps/contract/admission/overload-detector.ts';
const reservations = 'lib/maps/sequencer/pipeline/reservations.ts';
const blindWrites = 'lib/maps/sequencer/isolation/blind-writes.ts';
const stalled = 'lib/client/stalled-requests.ts';
const bystanders = detectedIn('sim/admission/bystanders');
const ownItems = detectedIn('sim/admission/own-items');
const emptyDeletes = detectedIn('sim/admission/empty-deletes');
const overload = detectedIn('unit/map/overload-detector');

export const waitingMutants: readonly Mutant[] = [
  bystanders(
    'waiting-partition-keeps-places',
    'the calls of an unavailable partition fill the window',
    'frozen: sets" of size 600',
    [
      stalled,
      "request.settings.origin?.onWait(request.hasReportedOutage ? partitionOf(request) : 'other');",
    ],
  ),
  bystanders(
    'split-is-discovered-twice',
    'the reads of a partition fill the window after its writes have shown a split',
    'discover a split again',
    [stalled, "quorum === 'prompt' ? keysOf", 'false ? keysOf'],
  ),
  bystanders(
    'scans-fill-the-send-window',
    'a write waits behind the scans of many listings',
    'behind the scans of many listings',
    ['lib/client/send-window.ts', 'this.scanCount < SCAN_SHARE_MAX * this.size', 'true'],
  ),
  bystanders('waiting-import-keeps-place', 'idle imports fill the window', 'six idle imports', [
    admission,
    'this.writes.pause(place);',
  ]),
  bystanders(
    'waiting-hot-key-keeps-places',
    'the transactions of a hot key fill the window',
    'slow transactions" of size 600',
    [window, 'if (queuedSinceMs === null) return false;', 'return false;'],
  ),
  bystanders(
    'waiting-backfill-keeps-places',
    'queries that wait for a backfill fill the window',
    'queries in snapshots',
    ['lib/maps/api/index/map-indexes.ts', "settings.origin?.onWait('other');", ';'],
  ),
  detectedIn('threads/requests/call-rules')(
    'waiting-unreported-to-client',
    'the host does not tell a client that its call waits',
    'give up their places',
    ['workers/transport/remote-items.ts', 'this.callbacks.get(callbacks)?.onWait(cause)', '{}'],
  ),
  ownItems(
    'waiting-read-never-overtakes',
    'a retry and the read that it awaits wait for each other',
    'a get overtakes',
    [reservations, 'idleMs >= idleMsMax && reads?.size', 'false'],
  ),
  ownItems(
    'waiting-read-always-overtakes',
    'a read overtakes a write that waits for a busy retry',
    'finishes in time',
    [reservations, 'holders.some(({ reads }) => reads === null)', 'true'],
  ),
  ownItems(
    'waiting-commit-overtakes-parked',
    'a commit overtakes a write that waits for a reservation',
    'reservation of another key',
    [admission, 'start(followsWrites ? { ...own, followsWrites } : own)', 'start(own)'],
  ),
  ownItems(
    'waiting-get-many-holds-keys',
    'an unavailable item of a getMany delays the writes of the others',
    'neither delays',
    ['lib/maps/api/reads/ordered-reads.ts', 'call.releaseEarly();'],
  ),
  ownItems(
    'waiting-queued-get-many-holds-reads',
    'a getMany in the queue of a partition holds up the later reads of its other items',
    'neither delays',
    ['lib/maps/contract/order/call.ts', 'if (!this.started.isOpen) this.started.release();'],
  ),
  ownItems(
    'waiting-get-many-sees-later',
    'a getMany that has released its items sees their later writes',
    'neither delays',
    ['lib/maps/api/reads/pinned-read.ts', 'else this.open();'],
  ),
  ownItems(
    'waiting-snapshot-adopts-nothing',
    'a snapshot cannot read an item whose set is stuck',
    'a stuck set',
    [blindWrites, 'history.blindCount !== pending.size', 'false'],
  ),
  ownItems(
    'waiting-old-value-given-up',
    'a write that outlasts an outage makes its item unreadable in a snapshot',
    'briefly unavailable',
    ['lib/maps/sequencer/pipeline/pipeline.ts', 'of OLD_VALUE_FRACTIONS', 'of [1 / 2]'],
  ),
  ownItems(
    'waiting-get-many-misses-write',
    'a getMany does not notice a later write of its item',
    'does not see a set',
    ['lib/maps/contract/order/later-writes.ts', 'item.writtenAt = lastOrdinal;', ';'],
  ),
  ownItems(
    'waiting-get-many-needs-history',
    'a getMany fails because of writes to other keys',
    'stalled getMany outlasts',
    ['lib/maps/api/reads/pinned-read.ts', 'this.hadSuccessor ||', 'true ||'],
  ),
  ownItems(
    'waiting-import-expires-snapshots',
    'an import makes the queued snapshots expire',
    'burst of snapshots',
    [admission, 'if (isLarge) call.ready.follow(queuedSnapshots.cut());'],
  ),
  ownItems(
    'waiting-hot-key-hides-outage',
    'the transactions of a hot key time out one at a time',
    'a burst on a hot key',
    ['lib/maps/api/transactions/stuck-ranges.ts', 'RANGE_COUNT_MAX = 1024', 'RANGE_COUNT_MAX = 0'],
  ),
  ownItems(
    'waiting-unique-value-not-freed',
    'a transaction overtakes the delete that frees its unique value',
    'unique value',
    [order, 'return call.followsWrittenMaps;', 'return false;'],
  ),
  ownItems(
    'get-many-follows-queued-get',
    'a get waits behind a getMany that follows a get of an unavailable item',
    'follows a queued get of an unavailable item',
    [order, 'return earlier.ready;', 'return earlier.started;'],
  ),
  emptyDeletes(
    'retry-misses-unfinished-write',
    "a retry's delete of another item overtakes an unfinished write",
    'finishes after its callback',
    [order, 'this.items.before(recordKey, ordinal) !== undefined', 'false'],
  ),
  emptyDeletes(
    'retry-misses-settled-write',
    "a retry's delete of another item overtakes a write that has finished since its snapshot",
    'finishes during its callback',
    [order, 'if (call.isWrite) this.settled.add(call.ordinal, items);'],
  ),
  emptyDeletes(
    'retry-misses-resolved-write',
    "a retry's delete of another item overtakes a write whose doubt has been resolved since its snapshot",
    'is resolved during its callback',
    [order, 'this.settled.add(0, [item]);', ';'],
  ),
  emptyDeletes(
    'retry-follows-unrelated-write',
    'a retry that deletes nothing runs again because of a write of another item',
    'because of the writes of other items',
    ['lib/maps/contract/order/settled-writes.ts', 'keys.has(recordKey)', 'true'],
  ),
  emptyDeletes(
    'unconfirmed-retry-never-reserves',
    'a transaction can run out of attempts that each miss another earlier write',
    'reserves what it has conflicted on',
    [
      'lib/maps/api/transactions/run-transaction.ts',
      '(attempt.isUnconfirmed && !maySeeStaged) || ',
    ],
  ),
  emptyDeletes(
    'waiting-delete-overtakes-update',
    'the deletion of an absent item overtakes an earlier update',
    'unfinished update',
    ['lib/maps/api/transactions/view-items.ts', 'view.unchangedItems.push(locations[at]!);'],
  ),
  ownItems(
    'waiting-get-many-ignores-doubt',
    'a stalled getMany overtakes a write in doubt',
    'final outcome',
    [
      'lib/maps/api/reads/ordered-reads.ts',
      'locations.length > 1 && order.isInDoubt(locations)',
      'false',
    ],
  ),
  ownItems(
    'waiting-snapshot-outlasts-close',
    'close() does not settle a snapshot that waits for a write',
    'closing fails',
    ['lib/maps/sequencer/sequencer.ts', 'this.blindWrites.close();'],
  ),
  ownItems('waiting-ignores-disks', 'slow disks get the usual window', 'slow disks', [
    'lib/maps/contract/admission/window-size.ts',
    'if (!this.options.awaitsDisks) return false;',
    'return false;',
  ]),
  ownItems('waiting-ignores-memory', 'queued calls exceed the memory budget', 'memory budget', [
    'lib/core/base/public-calls.ts',
    'if (budget?.isFullFor(size!))',
    'if (false)',
  ]),
  overload(
    'waiting-overload-omits-blocked-time',
    'a saturated thread detects overload late',
    'saturated thread',
    [detector, 'LATE_INTERVAL_COUNT_MAX = 8', 'LATE_INTERVAL_COUNT_MAX = 1'],
  ),
  overload(
    'waiting-overload-ends-early',
    'overload ends although the backlog grows',
    'lasts until',
    [detector, ' || goesOn'],
  ),
  detectedIn('unit/map/opening-snapshots')(
    'waiting-snapshot-stops-all-clients',
    'an opening snapshot holds up the writes of other clients',
    'same client',
    [
      'lib/maps/sequencer/isolation/opening-snapshots.ts',
      'origin && this.byClient.get(origin.client)',
      '[...this.byClient.values()][0]',
    ],
  ),
  detectedIn('unit/map/client-lines')(
    'waiting-hot-key-unbounded',
    'a whole burst contends for a hot key',
    'a line of its own',
    [
      'lib/maps/sequencer/pipeline/client-lines.ts',
      'ENTERED_COUNT_MAX = 128',
      'ENTERED_COUNT_MAX = Number.POSITIVE_INFINITY',
    ],
  ),
];
