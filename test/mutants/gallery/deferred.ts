/** Mutants of intents, deferred writes and the overlay, most of which a random sweep must detect. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { busyMap, fullDisks } from '../map-plans.ts';
import { detectedIn, type Mutant, sweptOnHost } from '../mutant.ts';

const committer = 'lib/maps/sequencer/commit/committer.ts';
const deferred = 'lib/maps/sequencer/intents/deferred-writes.ts';
const log = 'lib/maps/sequencer/intents/intent-log.ts';
const overlay = 'lib/client/overlay.ts';
const shares = 'lib/maps/sequencer/intents/partition-shares.ts';
const retention = 'actors/replica/gc-retention.ts';

const inOutage = detectedIn('sim/admission/deferred-outages');

/** Writes overtake each other, and some need a retry. */
const lossy: Partial<Plan> = {
  ...busyMap,
  faults: ['loss', 'delay'],
  loss: 0.3,
  latencyMs: 1,
  jitterMs: 20,
  durationMs: 4_000,
};

/** A write is in flight for longer than the next one is deferred. */
const slowDisks: Partial<Plan> = { ...busyMap, syncMs: 20 };

/** @param checkers The invariants that may detect the bug. Those other than I39 also select the workloads. */
function swept(
  id: string,
  bug: string,
  checkers: Mutant['checkers'],
  plan: Partial<Plan>,
  [file, replace, by = '']: [file: string, replace: string, by?: string],
): Mutant {
  return { id, bug, checkers, isBulk: true, plan, changes: [{ file, replace, by }] };
}

export const deferredMutants: readonly Mutant[] = [
  swept(
    'commit-precedes-intent',
    'a commit is reported before a majority has its intent',
    ['I39', 'I33'],
    busyMap,
    [committer, '      yield* intent.store();\n'],
  ),
  swept(
    'commit-precedes-item',
    'a commit without an intent is reported before a majority has its item',
    ['I39', 'I33'],
    busyMap,
    [
      committer,
      '      newest = yield* requests.store(location, write, settings);',
      '      newest = 0;\n      runInBackground(requests.store(location, write, settings));',
    ],
  ),
  swept(
    'commit-in-doubt-is-reported',
    'a commit in doubt is reported without storing its intent again',
    ['I39', 'I34', 'I33', 'I35', 'I29'],
    { ...fullDisks, faultsPerSecond: 8 },
    [committer, '      yield* intent.store(settings);\n'],
  ),
  swept('get-ignores-overlay', 'a get misses a deferred write', ['I33', 'I34'], busyMap, [
    overlay,
    'if (found === undefined) return read(',
    'return read(',
  ]),
  swept(
    'page-ignores-overlay',
    'a page from a coordinator misses the deferred writes',
    ['I33', 'I34'],
    busyMap,
    [overlay, 'onDone(withRows(result, found));', 'onDone(result);'],
  ),
  swept(
    'direct-range-ignores-overlay',
    'a direct read of a range misses the deferred writes',
    ['I33', 'I34'],
    busyMap,
    [overlay, 'onDone({ ...page, found });', 'onDone(page);'],
  ),
  swept(
    'overlay-lists-deleted-item',
    'a page has an item whose delete is deferred',
    ['I33', 'I34'],
    busyMap,
    [
      overlay,
      'const covered = writes.filter(\n    ({ location }) => through',
      'const covered = writes.filter(({ write }) => write.value !== null).filter(\n    ({ location }) => through',
    ],
  ),
  swept(
    'count-ignores-overlay',
    'a count from a coordinator misses the deferred writes',
    ['I33', 'I34'],
    busyMap,
    [
      overlay,
      'if (writes.length === 0) this.client',
      "if (writes.length === 0 || wanted.content === 'count') this.client",
    ],
  ),
  swept(
    'direct-count-ignores-overlay',
    'a direct count misses the deferred writes',
    ['I33', 'I34'],
    busyMap,
    [overlay, '...deferred, '],
  ),
  sweptOnHost(
    'client-process-ignores-overlay',
    'the listings of a client process miss the deferred writes',
    'I33',
    { hasThreadClient: false },
    [
      'workers/transport/remote-overlay.ts',
      'if (counters === undefined ||',
      'if (counters === undefined) return false;\n      if (',
    ],
  ),
  detectedIn('threads/shared/deferred-writes')(
    'thread-compares-all-intended-writes',
    'while the host is blocked, a listing of a worker thread waits for the unavailable items of other ranges',
    'delays only its own reads',
    [
      'workers/transport/remote-overlay.ts',
      'client, all.filter(isWanted), settings',
      'client, all, settings',
    ],
  ),
  sweptOnHost(
    'thread-ignores-overlay',
    'the shared counters do not tell a thread about the deferred writes',
    'I33',
    { hasThreadClient: true },
    [deferred, 'this.stamps?.countDeferred(key, count);', ';'],
  ),
  swept(
    'sent-write-leaves-overlay',
    'a deferred write leaves the overlay as soon as it is sent',
    ['I39', 'I33'],
    busyMap,
    [deferred, "    one.state = 'sent';\n", "    one.state = 'sent';\n    this.hide(one);\n"],
  ),
  swept(
    'older-write-ends-deferral',
    'a deferred write leaves the overlay when a majority has an older one',
    ['I39', 'I34', 'I33'],
    slowDisks,
    [deferred, ' || one.write.sequenceNumber > sequenceNumber'],
  ),
  swept(
    'intent-precedes-its-writes',
    'an intent is reused or removed before its writes are stored',
    ['I39', 'I33'],
    busyMap,
    [
      committer,
      'intent.applied.follow(deferred.add(location, write));',
      'deferred.add(location, write);',
    ],
  ),
  {
    ...sweptOnHost(
      'shared-intent-omits-commits',
      'an intent that several commits share lists only the writes of the first',
      'I39',
      {},
      [
        log,
        'for (const write of writes) intent.writes.push(write);',
        'if (!mayJoin) intent.writes.push(...writes);',
      ],
    ),
    checkers: ['I39', 'I29', 'I35'],
  },
  swept(
    'intent-ignores-write-in-flight',
    'an intent is reused or removed while a write that a later one has replaced is in flight',
    ['I39', 'I34', 'I33', 'I35', 'I29'],
    lossy,
    [
      deferred,
      "    this.hide(one);\n    if (one.state === 'sent'",
      "    this.hide(one);\n    if (one.state === 'sent') {\n      one.stored.release();\n      Object.assign(one, { stored: new Latch() });\n    }\n    if (one.state === 'sent'",
    ],
  ),
  swept(
    'item-collected-before-intent',
    'a deleted item is garbage-collected while an intent has a value for it',
    ['I39', 'I33'],
    busyMap,
    [retention, 'isItemKey(key) && intended.has(key)', 'false'],
  ),
  detectedIn('sim/admission/bystanders')(
    'indexed-write-needs-intents',
    "a single indexed write uses an intent although the intents' partition is known to be unavailable",
    'intents: frozen, callback',
    [committer, '      options.isHealthy(options.intentPartition, settings) &&\n'],
  ),
  inOutage(
    'partition-takes-all-room',
    'the deferred writes of a silent partition take the room of all others',
    'large values for a partition with stalled disks',
    [shares, 'share === 0 || share < this.sizeMax - this.size', 'this.size < this.sizeMax'],
  ),
  inOutage(
    'wait-for-room-keeps-its-place',
    'the commits that wait for room in a silent partition fill the window of their client',
    'small values for a partition with stalled disks',
    [deferred, 'if (this.waiters.get(partition) !== waiters) return;', 'return;'],
  ),
  detectedIn('threads/shared/deferred-writes')(
    'failed-comparison-is-repeated',
    'a worker thread reads all intents for each page while one partition is unavailable',
    'compare the intents',
    ['workers/transport/remote-overlay.ts', 'part.hasFailed = true;', 'known = null;'],
  ),
  detectedIn('sim/reads/deferred-writes')(
    'cut-off-copy-awaits-replay',
    'a read of a single copy on the minority side waits for the replay',
    'a single copy on the minority side',
    ['lib/maps/sequencer/recovery/overlay-source.ts', 'client.isCutOff?.(given) === true', 'false'],
  ),
];
