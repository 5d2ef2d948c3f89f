/** Mutants of admission control. */
import { detectedIn, type Mutant } from '../mutant.ts';

const admission = 'lib/map-contract/admission/admission.ts';
const queue = 'lib/map-contract/admission/admission-queue.ts';
const window = 'lib/map-contract/admission/concurrency-window.ts';
const running = 'lib/map-contract/admission/running-operations.ts';
const detector = 'lib/map-contract/admission/overload-detector.ts';
const bursts = detectedIn('sim/admission/bursts');

export const admissionMutants: readonly Mutant[] = [
  bursts('admission-starts-all', 'a burst starts at once', 'outlasts several timeouts', [
    queue,
    'skipsQueue || this.hasRoom',
    'true',
  ]),
  bursts(
    'admission-skips-slow-start',
    'a new client process starts a full window of writes',
    'too slow for a full window',
    [admission, 'hasSlowStart: options.hasSlowStart,'],
  ),
  bursts(
    'admission-stays-in-slow-start',
    'calls that write many items keep the first window small',
    'grows if each call',
    [window, 'isStarting && weight === 0', 'false'],
  ),
  bursts(
    'admission-get-overtakes',
    'a get overtakes a waiting write of its key',
    'follow the waiting writes',
    [admission, 'this.waitingKeys.size > 0', 'false'],
  ),
  bursts(
    'admission-scan-overtakes',
    'a scan overtakes the waiting writes',
    'follow the waiting writes',
    [admission, 'this.waitingMaps.size > 0', 'false'],
  ),
  bursts(
    'admission-reorders-key',
    'a write overtakes an earlier one of its key',
    'not those of its keys',
    [queue, 'passed.has(recordKey)', 'false'],
  ),
  bursts(
    'admission-queues-cached',
    'a cached read waits behind others',
    'cached reads do not queue',
    [admission, 'isCached?.() === true', 'false'],
  ),
  bursts('admission-counts-idle', 'idle callbacks block the queue', 'wait for each other', [
    running,
    'callback?.runningCount === 0',
    'false',
  ]),
  bursts(
    'admission-hot-key-blocks',
    'the transactions at a slow hot key fill the window',
    'does not block other keys',
    [running, 'context.idleHolderMs = nowMs', 'void 0'],
  ),
  bursts(
    'admission-hides-outage',
    'the progress of other partitions delays a timeout',
    'silent partition',
    [queue, 'return hasStalled', 'return false'],
  ),
  bursts('admission-delays-heartbeats', 'a worker loses its lease during a burst', 'heartbeats', [
    admission,
    "settings.priority === 'urgent'",
    'false',
  ]),
  bursts('admission-counts-blocked', 'blocked writes fill the window', 'wait for a reservation', [
    running,
    'this.blockedRank = this.lastRank',
    'void 0',
  ]),
  bursts('admission-sheds-idle', 'idle callbacks count as a backlog', 'no backlog', [
    queue,
    'this.demand, this.context.waitingCount',
    'this.count, this.count',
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
    [detector, 'PEAK_COUNT_MAX = 60', 'PEAK_COUNT_MAX = 20'],
  ),
  bursts(
    'admission-remembers-overload',
    'an overload that has ended sheds a burst',
    'after an overload',
    [queue, 'if (waiting.count === 0) this.overload = null;'],
  ),
  bursts('admission-never-sheds', 'a backlog grows without limit', 'are shed', [
    detector,
    'hasBegun || this.rejections.size > 0',
    'false',
  ]),
  bursts('admission-sheds-bursts', 'a constant backlog counts as overload', 'never shed', [
    detector,
    'if (isGrowing)',
    'if (true)',
  ]),
  bursts(
    'admission-keeps-deadline',
    'callbacks time out in the queue of a thread pool',
    'thread pool',
    [running, 'this.slowSuccess = { startMs: sinceMs, endMs: nowMs }', 'void 0'],
  ),
];
