/** Mutants of the order of a client's calls, and of admission control. */
import { busyMap } from '../map-plans.ts';
import { detectedIn, type Mutant } from '../mutant.ts';

const admission = 'lib/maps/contract/admission/admission.ts';
const window = 'lib/maps/contract/admission/call-window.ts';
const size = 'lib/maps/contract/admission/window-size.ts';
const detector = 'lib/maps/contract/admission/overload-detector.ts';
const order = 'lib/maps/contract/order/call-order.ts';
const reads = 'lib/maps/api/reads/ordered-reads.ts';
const orderedRead = 'lib/maps/sequencer/reads/ordered-read.ts';
const setMany = 'lib/maps/api/bulk/set-many.ts';
const bursts = detectedIn('sim/admission/bursts');
const ordered = detectedIn('sim/admission/order');
const ownItems = detectedIn('sim/admission/own-items');
const slow = detectedIn('sim/admission/slow-predecessors');
const threads = detectedIn('threads/requests/call-rules');
const shares = detectedIn('unit/thread/host-share');

/** Defines a mutant that the simulator's workload of unawaited calls detects. */
function simulated(id: string, bug: string, file: string, replace: string, by = ''): Mutant {
  const plan = { ...busyMap, syncMs: 4, buggify: false };
  return { id, bug, checkers: ['I36'], isBulk: true, plan, changes: [{ file, replace, by }] };
}

export const admissionMutants: readonly Mutant[] = [
  simulated(
    'order-ignores-item',
    'a call overtakes an earlier one on its item',
    order,
    'call.ready.follow(latchOf(earlier, call));',
    ';',
  ),
  simulated(
    'order-read-skips-write',
    'a read behind a write in flight misses it',
    reads,
    'write !== null || (mayLock',
    '(mayLock',
  ),
  slow('order-write-overtakes-read', 'a write overtakes a running read', 'earlier get()', [
    order,
    ': earlier.isSequenced;',
    ': true;',
  ]),
  ordered(
    'order-forgets-failed',
    'a call that gives up releases its successor',
    'gives up does not',
    [order, 'started.follow(ready);'],
  ),
  ordered('order-ignores-doubt', 'a get overtakes a write in doubt', 'final outcome', [
    order,
    "outcome === 'in doubt'",
    'false',
  ]),
  ownItems('order-snapshot-sees-later', 'a write overtakes a queued snapshot', 'queued snapshots', [
    admission,
    'deferred.add(openNow);',
  ]),
  ordered('order-commit-overtakes', 'a commit overtakes a long setMany', 'is copied', [
    order,
    'ready.follow(isRetry ? earlier.finished : latchOf(earlier, step));',
  ]),
  ordered('order-range-overtakes', 'clear() misses a write in flight', 'follow the earlier', [
    order,
    'maps.cutUnfinished(map)',
    'null',
  ]),
  ordered('order-long-write-overtaken', 'a call overtakes the end of a long setMany', 'is copied', [
    setMany,
    'if (isShort)',
    'if (onProgress === undefined)',
  ]),
  threads('order-floods-lock', 'a client sends all transactions of a hot key', 'few transactions', [
    'lib/maps/contract/order/lock-waiters.ts',
    'WAITING_COUNT_MAX = 4',
    'WAITING_COUNT_MAX = 400',
  ]),
  slow(
    'order-long-write-holds-all',
    'a stored key waits for the whole setMany',
    'only for the batch',
    [setMany, 'place.call.releaseParts(1);'],
  ),
  slow('order-progress-deadlocks', 'onProgress and a get wait for each other', 'its timeout', [
    admission,
    'const release = () => write.releaseParts();',
    'const release = () => {};',
  ]),
  slow('admission-order-is-overload', 'calls behind a slow one are rejected', 'not overload', [
    window,
    '= isFull ?',
    '= true ?',
  ]),
  slow(
    'order-read-keeps-locks',
    'a getMany locks its items while it reads the nodes',
    'does not lock',
    [orderedRead, 'keys.length > 1 ? started : undefined', 'undefined'],
  ),
  slow('order-read-sees-later', 'a write reaches the nodes before a read', 'earlier getMany()', [
    'lib/maps/sequencer/pipeline/pipeline.ts',
    '!orderedReads.isEmpty',
    'false',
  ]),
  slow('order-reads-commit-in-turn', 'reads and writes take a round trip each', 'of 20 items', [
    'lib/maps/sequencer/pipeline/pipeline.ts',
    'if (isLinkedByRead) return true;',
  ]),
  ordered('order-gets-go-back', 'a later get returns an older value', 'earlier get', [
    order,
    'get.earlierGet = previous',
    'void 0',
  ]),
  ordered('order-jobs-unordered', 'a removal overtakes the addition of its job', 'calls on a job', [
    'lib/jobs/job-order.ts',
    'earlier.length === 0',
    'true',
  ]),
  shares('order-failover-reorders', 'a retried write follows a later one', 'retried write', [
    'workers/shared/shared-items.ts',
    'a.rank - b.rank',
    '0',
  ]),
  bursts('admission-starts-all', 'a burst starts at once', 'fixed number of writes', [
    admission,
    'window.mayStart(place)',
    'true',
  ]),
  bursts('admission-one-lane', 'a map waits behind the burst of another', 'maps take turns', [
    window,
    'const name = map || kind;',
    'const name = kind;',
  ]),
  bursts('admission-ignores-links', 'slow links get the usual window', 'links have latency', [
    size,
    'client.hasSlowLinks ||',
  ]),
  bursts(
    'admission-scan-overtakes',
    'a scan overtakes the waiting writes',
    'follow the waiting writes',
    [order, 'maps.latchOfListing(map, call.range)', 'null'],
  ),
  bursts(
    'admission-queues-cached',
    'a cached read waits behind others',
    'cached reads do not queue',
    [admission, 'isCached?.() === true', 'false'],
  ),
  bursts('admission-counts-idle', 'idle callbacks block the queue', 'wait for each other', [
    window,
    'callback?.activity?.runningCount === 0',
    'false',
  ]),
  bursts(
    'admission-counts-passed',
    'the writes of a silent partition fill the window',
    'silent partition',
    [window, 'place.startRank + size <= this.succeededRank', 'false'],
  ),
  bursts('admission-hides-outage', 'a burst times out one window at a time', 'unresponsive nodes', [
    window,
    'if (this.hasTimedOut) this.failStalled();',
  ]),
  bursts('admission-fails-queue', 'a short stall fails the waiting calls', 'outlast a stall', [
    window,
    'STALLED_TIMEOUT_COUNT = 2',
    'STALLED_TIMEOUT_COUNT = 1',
  ]),
  ownItems('admission-counts-blocked', 'slow writes hold up other maps', 'nothing reports', [
    window,
    'isFull && lane.runningCount > 0',
    'isFull',
  ]),
  bursts(
    'admission-sheds-idle',
    'idle callbacks count as a backlog',
    'no backlog',
    [
      window,
      'waiting.count + Math.min(this.load, this.running.count)',
      'waiting.count + this.running.count',
    ],
    [window, 'backlogCount, context.waitingCount', 'backlogCount, backlogCount'],
  ),
  threads(
    'admission-counts-blocked-time',
    'writes in flight time out while the thread is blocked',
    'the host omit',
    ['lib/maps/sequencer/access/open-items.ts', 'withoutBlocking(given.time)', 'given.time'],
    [admission, 'wasBlocked &&', 'false &&'],
  ),
  threads('admission-counts-pool-time', "callbacks time out in libuv's pool", "libuv's pool", [
    'lib/maps/api/transactions/attempt.ts',
    '(time.lag?.lateMs ?? 0) +',
  ]),
  threads(
    'admission-no-turns',
    'all ready callbacks run in one iteration',
    'let the event loop run',
    [admission, 'PACED_COUNT_MIN = 8', 'PACED_COUNT_MIN = 1000'],
  ),
  threads('admission-full-first-window', 'a new client sends a full window', 'an eighth', [
    size,
    'items.sharedHost?.partCount ?? 1',
    '1',
  ]),
  threads(
    'admission-skips-drain',
    'close() with drain does not wait',
    'with drain',
    [admission, 'drained.follow(this.tracked.cut());'],
    [admission, 'drained.follow(place.ended);'],
  ),
  shares('admission-floods-slow-host', 'a host that is backed up gets a full window', 'backed up', [
    'workers/transport/host-share.ts',
    'lateMs > BACKED_UP_MS',
    'false',
  ]),
  bursts(
    'admission-sheds-second-step',
    'the second step of a burst counts as overload',
    'slower step',
    [detector, ' && totalCount > this.totalPeak'],
  ),
  bursts(
    'admission-sheds-slow-burst',
    'a burst that arrives slowly counts as overload',
    'three timeouts',
    [detector, 'GROWING_COUNT_MAX = 60', 'GROWING_COUNT_MAX = 20'],
  ),
  bursts('admission-never-sheds', 'a backlog grows without limit', 'are shed', [
    detector,
    'hasBegun || goesOn || this.rejections.size > 0',
    'false',
  ]),
  bursts('admission-sheds-bursts', 'a constant backlog counts as overload', 'never shed', [
    detector,
    'if (isGrowing)',
    'if (true)',
  ]),
  bursts('admission-keeps-deadline', "callbacks time out in the application's pool", 'own pool', [
    'lib/maps/api/transactions/attempt.ts',
    'this.queuedUntilMs = slow.endMs',
    'void 0',
  ]),
];
