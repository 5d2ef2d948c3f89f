/** Mutants of the safety rules of pipelined group commit and of hot keys. */
import { detectedIn, type Mutant } from '../mutant.ts';

const pipeline = 'lib/maps/sequencer/pipeline/pipeline.ts';
const runner = 'lib/maps/sequencer/pipeline/change-runner.ts';
const hotKeys = 'lib/maps/sequencer/pipeline/hot-keys.ts';
const reservations = 'lib/maps/sequencer/pipeline/reservations.ts';
const session = 'lib/maps/sequencer/isolation/snapshot-session.ts';
const work = 'lib/maps/sequencer/requests/shared-work.ts';
const lockedReads = 'lib/maps/sequencer/reads/locked-reads.ts';
const attempts = 'lib/maps/api/transactions/run-transaction.ts';
const attempt = 'lib/maps/api/transactions/attempt.ts';

const order = detectedIn('sim/pipeline/order');
const failures = detectedIn('sim/pipeline/failures');
const visibility = detectedIn('sim/pipeline/visibility');
const unique = detectedIn('sim/pipeline/unique');
const firstRows = detectedIn('sim/pipeline/first-rows');
const independence = detectedIn('sim/pipeline/independence');
const detaching = detectedIn('sim/pipeline/detaching');
const slowLinks = detectedIn('sim/pipeline/slow-links');
const closing = detectedIn('sim/pipeline/closing');
const sharedReads = detectedIn('sim/pipeline/shared-reads');
const queueing = detectedIn('sim/pipeline/hot-keys');

export const pipelineMutants: readonly Mutant[] = [
  order('pipeline-shares-nothing', 'dependent transactions commit one at a time', 'share commits', [
    pipeline,
    'open.length > 0 &&',
    'false &&',
  ]),
  queueing(
    'pipeline-range-never-hot',
    'transactions that take the first item of a range run twice',
    'queue at the',
    ['lib/maps/sequencer/pipeline/reservations.ts', 'to === keyAfter(to.slice(0, -1))', 'false'],
  ),
  firstRows(
    'first-row-is-not-skipped',
    'a transaction scans the nodes for the next free row',
    'scan no nodes',
    [session, 'return write.isSent || history.lastSeen(reader, key) === write;', 'return false;'],
  ),
  firstRows(
    'first-row-commits-alone',
    'transactions that take different rows commit one at a time',
    'share commits',
    [pipeline, 'this.acceptsIntent(change)', 'false'],
  ),
  firstRows(
    'first-row-forgets-removal',
    'a transaction does not depend on the removal of an entry that it skips',
    'removal then fails',
    [session, 'else if (seen.change) this.dependOn(seen.change);'],
  ),
  firstRows(
    'first-row-awaits-later-rows',
    'a transaction waits for a row that it does not need',
    'only read ahead',
    ['lib/maps/sequencer/access/short-reads.ts', 'AHEAD_MS_MAX = 100', 'AHEAD_MS_MAX = 100_000'],
  ),
  firstRows(
    'first-row-involves-plain-write',
    'a plain write comes to depend on an intent',
    'shares no intent',
    [pipeline, 'changes.every(this.acceptsIntent)', 'true'],
  ),
  queueing(
    'pipeline-never-delays',
    'a batch does not wait for the next transaction',
    'waits briefly for',
    [pipeline, 'last!.hasSuccessor?.() !== true', 'true'],
  ),
  order('pipeline-has-no-hot-keys', 'transactions at a hot key run twice', 'share commits', [
    hotKeys,
    'READER_COUNT_MAX = 4',
    'READER_COUNT_MAX = 0',
  ]),
  order(
    'pipeline-ignores-readers',
    'a write overtakes a staged transaction that has read its range',
    'has read its range',
    [pipeline, 'of [seen, readers]', 'of [seen]'],
  ),
  order(
    'pipeline-mixes-states',
    'a transaction moves to staged writes although its reads have changed',
    'contradict its reads',
    [session, 'this.seesStaged = this.conflicts.size === 0 && !this.mayMissEntryChange();'],
  ),
  order(
    'pipeline-sends-early',
    'a batch is sent before its predecessor has committed',
    'sends nothing',
    ['lib/maps/sequencer/pipeline/batch.ts', ' && this.predecessors.length === 0'],
  ),
  failures(
    'pipeline-fails-all-members',
    'the members of a failed batch do not run again',
    'the members of a failed batch',
    [
      pipeline,
      'changes.length === 1 && changes[0]!.reject(error)',
      'changes.map((one) => one.reject(error))',
    ],
  ),
  failures(
    'pipeline-hides-doubt',
    'the writers of a batch in doubt get definite errors',
    'the write of intent is lost',
    [pipeline, 'definite: false,', 'definite: true,'],
  ),
  failures(
    'pipeline-trusts-failed-write',
    'a transaction commits what it has read from a failed batch',
    'a running callback',
    [session, 'if (seen?.change) this.dependOn(seen.change);'],
  ),
  failures(
    'pipeline-reorders-reruns',
    'a later call overtakes a change that runs again',
    'the order of their calls',
    ['lib/maps/sequencer/pipeline/rerun-order.ts', 'this.listed.size > 0 &&', 'false &&'],
  ),
  failures(
    'pipeline-trusts-assumption',
    'a batch does not check that an item is new',
    'a wrong assumption',
    [pipeline, 'if (yield* check.join()) continue;', 'continue;'],
  ),
  failures(
    'pipeline-skips-probe',
    'a change on an unavailable partition fails an entire batch',
    'does not join a batch',
    [pipeline, '!isHealthy(partition, settings)', 'false'],
  ),
  failures(
    'pipeline-joins-unrelated',
    'a change follows batches with which it has no conflict',
    'an unrelated change',
    [
      pipeline,
      'const conflicts = this.conflictsOf(change);',
      'const conflicts = [...new Set([...this.changes].map(({ batch }) => batch))];',
    ],
  ),
  visibility(
    'pipeline-returns-staged',
    'a read-only transaction returns a write that is never stored',
    'a read-only attempt reports only a durable write: failed',
    [attempt, 'else if (maySeeStaged || this.mayOvertake) await this.confirm();'],
  ),
  visibility(
    'pipeline-throws-staged',
    'an error reveals a write that is never stored',
    'a throwing attempt reports only a durable write: failed',
    [attempt, 'this.hasThrown && maySeeStaged', 'false'],
  ),
  visibility(
    'pipeline-misses-earlier-commit',
    'a read-only transaction returns a state that no snapshot can have',
    'does not miss a write',
    [
      'lib/maps/sequencer/isolation/snapshots.ts',
      '\n    session.validate();',
      'if (keys.length > 0) session.validate();',
    ],
  ),
  visibility(
    'pipeline-snapshot-shows-staged',
    'a snapshot shows a write that has not been sent',
    'omit staged writes',
    [
      'lib/maps/sequencer/tracking/write-history.ts',
      'if (first?.isSent !== true) return undefined;',
      'if (first?.isSent !== true) return first?.write;',
    ],
  ),
  visibility(
    'pipeline-watch-skips-changes',
    'a watch gets only the last change of each item in a batch',
    'a watch gets each change',
    [
      pipeline,
      'tracker.begin(writes, each, settings.isBatched === true, changes);',
      'Object.assign(tracker.begin(writes, each, settings.isBatched === true, changes), { changes: writes });',
    ],
  ),
  unique(
    'pipeline-unlocks-value-early',
    'a unique value is unlocked when its write is staged',
    'stays locked',
    [
      runner,
      'claimed !== null && change.order === 0',
      '((change.claimed = null), claimed !== null)',
    ],
  ),
  unique(
    'pipeline-forgets-members-claims',
    'a batch in doubt keeps only the unique values of its last member',
    'all of its members',
    ['lib/maps/sequencer/unique/unique-claims.ts', '...(this.inDoubt.get(commit) ?? []), '],
  ),
  unique(
    'pipeline-reports-staged-duplicate',
    'a unique violation reveals a write that is never stored',
    'derived from a failed write',
    [runner, "change.seen.some(({ batch }) => batch.state !== 'committed')", 'false'],
  ),
  queueing(
    'pipeline-idle-keeps-hot-key',
    'an idle callback keeps its reservation of a hot key',
    'a slow callback',
    [reservations, 'OPTIONAL_IDLE_MS = 30', 'OPTIONAL_IDLE_MS = Infinity'],
  ),
  queueing(
    'pipeline-waits-forever',
    'a transaction waits at a hot key without a limit',
    'only a quarter of',
    [reservations, 'nowMs >= endMs &&', 'false &&'],
  ),
  queueing(
    'pipeline-readers-queue',
    'read-only transactions keep waiting at a hot key',
    'outnumber the writers',
    [hotKeys, 'hasWrites ? -1 : 1', '0'],
  ),
  sharedReads(
    'retries-share-nothing',
    'retries that only read a key run one at a time',
    '20 transactions',
    [attempts, 'mayShare ? onlyRead', 'false ? onlyRead'],
  ),
  sharedReads(
    'shared-retry-overtakes-write',
    'a retry starts before a waiting write, and conflicts again',
    'keeps changing',
    [reservations, 'yield* this.followWaitingWrites(reservation);', ';'],
  ),
  sharedReads(
    'shared-retry-follows-forever',
    'a retry that reads many busy keys waits until the load ends',
    'many busy keys',
    [reservations, 'count < countMax && '],
  ),
  sharedReads(
    'shared-retry-ignores-writer',
    'a retry that reads a key runs beside one that writes it',
    'a range around it',
    [reservations, 'other.exclusive.has(key)', 'false'],
  ),
  sharedReads(
    'shared-retry-overtakes-queue',
    'retries that read a key overtake the queued ones that write it',
    'does not starve',
    [
      reservations,
      'const { ranges, lockNames, sharedKeys } = reservation;',
      'const { ranges, exclusiveNames: lockNames, sharedKeys } = reservation;',
    ],
    [reservations, 'if (sharedKeys.length > 0) this.requests.release(sharedKeys);'],
  ),
  queueing(
    'pipeline-reader-blocks-writes',
    'a first attempt delays plain writes',
    'does not delay plain',
    [reservations, 'if (reservation.isOptional) return;'],
  ),
  queueing(
    'pipeline-first-attempt-has-no-lease',
    'a busy first attempt delays retries indefinitely',
    'a busy first attempt',
    [reservations, 'this.leases.set(reservation, this.time.nowMs + patienceMs);'],
  ),
  queueing(
    'pipeline-reader-needs-write-in-doubt',
    'a read-only transaction fails because a write is in doubt',
    'is in doubt',
    [session, ' && this.reserved!.size === 0', ' && false'],
  ),
  queueing(
    'pipeline-idle-keeps-reservation',
    'an idle retry keeps its reservation',
    'loses its reservation',
    [attempts, 'patienceMs, idleMsMax }', 'patienceMs }'],
  ),
  queueing(
    'pipeline-slow-retry-starves',
    'a slow callback loses its reservation in every attempt',
    'becomes slow',
    [attempts, ' + 2 * (time.nowMs - startMs - queuedMs)'],
  ),
  queueing(
    'pipeline-retry-outlasts-writes',
    'a retry gets the extra time for hot keys',
    'a busy retry',
    [attempts, 'reserved.length === 0 ?', 'true ?'],
  ),
  queueing(
    'pipeline-first-attempt-blocks-retry',
    'an idle first attempt keeps its reservation',
    'does not block a retry',
    [reservations, 'this.limitIdleTime(reservation, OPTIONAL_IDLE_MS);', ';'],
  ),
  failures(
    'pipeline-rerun-awaits-reservation',
    'a rerun and a retry wait for each other',
    'does not wait for the reservation',
    [runner, 'if (reruns.isBlocked(request)) transaction?.onBlocked();'],
  ),
  failures(
    'pipeline-rerun-awaits-hold',
    'a withdrawn transaction keeps an irrevocable hold',
    'revokes the expiry hold',
    [runner, 'holds.loosen(hold)', 'if (hold.owner === 0) holds.release(hold)'],
  ),
  failures(
    'pipeline-ignores-revoked-hold',
    'a withdrawn transaction commits without its hold',
    'revokes the expiry hold',
    [runner, 'holds.tighten(hold)'],
  ),
  visibility(
    'pipeline-get-awaits-staged',
    'a get waits for writes that have not been sent',
    'only for the write in flight',
    [pipeline, '(sent && (', '(undefined && ('],
  ),
  order(
    'pipeline-unbounded-dependents',
    'a batch accepts any number of dependents',
    'further dependents',
    [runner, 'batch.dependents!.length >= BATCH_CHANGE_COUNT_MAX', 'false'],
  ),
  order('pipeline-unbounded-values', 'staged values escape the byte limit', 'the byte limit', [
    runner,
    'if (bytes > 0) queue',
    'if (false) queue',
  ]),
  order(
    'pipeline-retains-predecessors',
    'each transaction at a hot key retains the previous one',
    'its predecessors in memory',
    [session, 'this.seen.clear();'],
  ),
  detaching(
    'commit-has-signal',
    'an abort cancels a commit on which other calls depend',
    'abort: a write in flight commits',
    [work, 'settings.signal === null ? settings :', 'true ? settings :'],
  ),
  detaching(
    'commit-has-short-timeout',
    'a commit ends with the last deadline of its members',
    'timeout: a commit outlasts',
    [work, 'LEFT_FRACTION_MIN = 0.9', 'LEFT_FRACTION_MIN = 0'],
  ),
  detaching(
    'caller-awaits-commit',
    'a caller that gives up waits for its commit',
    'does not wait for the commit',
    [pipeline, 'this.timeOnlyChange(batch.changes[0]!, settings)', '{}'],
  ),
  detaching(
    'abort-withdraws-batch',
    'a caller that gives up makes the other members run again',
    'a long queue runs once',
    [pipeline, 'batch.isWaiting && !isShared', 'batch.isWaiting'],
  ),
  detaching(
    'abort-keeps-unsent-write',
    'a write on which nothing depends is sent after its caller has given up',
    'on which nothing depends',
    [pipeline, 'batch.isWaiting && !isShared', 'false'],
  ),
  detaching(
    'abort-ignores-transaction',
    'a write is withdrawn although a running transaction has read it',
    'a running transaction has read it',
    [session, 'change.isSeen = true;'],
  ),
  failures(
    'lock-retains-old-value',
    'a change reads the value from before a write in doubt',
    'from before a write in doubt',
    [pipeline, 'this.options.lockedReads.forget(key);'],
  ),
  failures(
    'withdrawal-loses-latest-write',
    'a withdrawn change hides the staged write that it has replaced',
    'a withdrawn one had replaced',
    [pipeline, 'this.latest.set(key, item);', '{}'],
  ),
  detaching(
    'read-ends-with-lock',
    'each holder of a lock starts a read for which it has too little time',
    'unlocked in between',
    [lockedReads, ' && this.retained.get(key)?.read.outcome !== null'],
  ),
  detectedIn('sim/map-hot-keys')(
    'reader-inherits-error',
    'a change without writes gets the error of a commit in doubt',
    'failed: indefinite error',
    [pipeline, "if (change.writes.length === 0) change.end('rerun');", 'if (false) {}'],
  ),
  independence(
    'doomed-callback-keeps-lock',
    'a stalled callback blocks the rerun of a change that it has seen',
    'behind a transaction succeed in order',
    [runner, '!isWaiting || earlier.isSound', 'true'],
  ),
  slowLinks(
    'lock-retains-nothing',
    'each holder of a lock reads the item again',
    'transactions only read',
    [lockedReads, 'if (!isIndexKey(recordKey)) this.retained', 'if (false) this.retained'],
  ),
  slowLinks(
    'lock-retains-no-commit',
    'a transaction reads an item again after waiting for its commit',
    'committed during its wait',
    [pipeline, 'commit?.isCertain === true', 'false'],
  ),
  slowLinks(
    'lock-shares-bytes',
    'the holders of a lock get the same bytes',
    'cannot change the bytes',
    [lockedReads, 'found.value === null ? found :', 'true ? found :'],
  ),
  failures(
    'read-in-doubt-runs-again',
    'a read sees the later writes of its batch',
    'sees no later write',
    [runner, 'inDoubt !== null && (', 'false && ('],
  ),
  failures(
    'merge-forgets-reads',
    'a read in a merged batch sees its later writes',
    'is merged into',
    [pipeline, 'of other.callers) change.batch', 'of other.changes) change.batch'],
  ),
  failures(
    'read-timeout-skips-write',
    'a read that times out misses an earlier write',
    'after a full disk',
    ['lib/maps/sequencer/sequencer.ts', 'if (isEarly) throw error;'],
  ),
  slowLinks(
    'prefetch-never-starts',
    'transactions read their other items under a hot lock',
    'comes first',
    [runner, '? keys.length <= GROUP_COUNT_MAX', '? false'],
  ),
  order(
    'write-overtakes-reservation-wait',
    'a write overtakes a transaction that waits for a reservation',
    'reservation of another key',
    ['lib/maps/sequencer/pipeline/reservations.ts', '    yield* lock(keys);', 'keys = []; '],
  ),
  order(
    'write-overtakes-recovery-wait',
    'a write overtakes one that has waited for recovery',
    'about to resume',
    [
      'lib/maps/sequencer/recovery/recovery.ts',
      '!this.isDone || this.waiting !== null',
      '!this.isDone',
    ],
  ),
  closing(
    'close-leaves-waits',
    'a change that waits for a lock stays pending after close()',
    'wait for a lock',
    ['lib/maps/sequencer/pipeline/interrupter.ts', 'for (const end of this.waits) end();'],
  ),
  closing(
    'close-hides-doubt',
    'a write in flight gets a definite error from close()',
    'has been sent is in doubt',
    [pipeline, 'change.settings, change.writes.length === 0', 'change.settings, true'],
  ),
  closing(
    'close-stages-write',
    'a write is sent or stays pending after close()',
    'closes the sequencer writes nothing',
    [
      pipeline,
      'if (this.isClosed) throw interruptedError(change.settings, true);',
      'this.isClosed = false;',
    ],
  ),
];
