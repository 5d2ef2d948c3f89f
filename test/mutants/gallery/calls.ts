/** Mutants of the deadlines of calls, of the end of an outage, and of the memory budget of queued calls. */
import { detectedIn, type Mutant } from '../mutant.ts';

const deadlines = 'lib/maps/contract/admission/call-deadlines.ts';
const admission = 'lib/maps/contract/admission/admission.ts';
const sharedItems = 'workers/shared/shared-items.ts';
const remoteItems = 'workers/transport/remote-items.ts';
const budget = 'lib/core/base/call-budget.ts';
const onHost = detectedIn('sim/deadlines');
const inAdmission = detectedIn('unit/map/call-deadlines');
const inBudget = detectedIn('unit/base/call-budget');
const inProgram = detectedIn('threads/programs/call-memory');

export const callMutants: readonly Mutant[] = [
  onHost(
    'running-call-ignores-its-deadline',
    'a transaction that waits for a reservation outlasts its explicit timeout',
    'at a hot key with an explicit timeout',
    [deadlines, 'if (!hasOneDeadline(place.call)) this.remove(place);', 'this.remove(place);'],
  ),
  onHost(
    'silent-host-is-awaited',
    'a call with the default timeout waits for as long as the host is frozen',
    'at a hot key with the default timeout',
    [deadlines, 'items.pollHost!() ? 0 : this.silentCount + 1', '0'],
  ),
  onHost(
    'missing-host-counts-as-responsive',
    'during a failover, each window of a burst needs its own timeout',
    'although no host takes over',
    [sharedItems, 'items !== null && (items.pollHost?.() ?? true)', 'items?.pollHost?.() ?? true'],
  ),
  onHost(
    'quiet-host-is-not-asked',
    'a host that has nothing to send counts as frozen',
    'a sign of life',
    [remoteItems, 'if (!hasHeardHost && !this.isPinging)', 'if (false)'],
  ),
  onHost(
    'failover-restarts-the-timeout',
    'a request that has waited for the next host gets its whole timeout again',
    'the wait for the next host',
    [sharedItems, '          left = remaining();\n'],
  ),
  onHost(
    'abandoned-session-stays-open',
    'the host keeps the snapshot of a listing that was aborted while its response was in transit',
    'leaves no snapshot on the host',
    [remoteItems, 'void this.remote.isolation.close(session, settings);'],
  ),
  onHost(
    'job-calls-time-out-in-turn',
    'each of the calls on one job waits for its own timeout',
    'the calls on one job',
    ['lib/jobs/job-order.ts', 'if (stall) {', 'if (false) {'],
  ),
  detectedIn('unit/jobs/job-order')(
    'job-burst-times-out-twice',
    'the calls that were made just after a call on their job had started wait for a second timeout',
    'half of the timeout',
    ['lib/jobs/job-order.ts', '(startMs + this.nowMs()) / 2', 'startMs - 1'],
  ),
  detectedIn('unit/client/stalled-requests')(
    'frozen-nodes-are-noticed-in-turn',
    'listings keep their places for 500 ms for each frozen node',
    'a second node falls silent',
    [
      'lib/client/stalled-requests.ts',
      'isSuspicious ? SECOND_SILENCE_MS',
      'false ? SECOND_SILENCE_MS',
    ],
  ),
  detectedIn('sim/real-host')(
    'report-after-hedge-is-ignored',
    'writes without a quorum fill the send window until their second coordinator reports that too',
    'reports a split after a hedge',
    [
      'lib/client/requests.ts',
      'else if (!request.earlier.includes(source)) return;',
      'else return;',
    ],
  ),
  detectedIn('sim/real-host')(
    'each-step-queues-for-two-timeouts',
    'each step of updateMany waits in the queue for two timeouts while the host is frozen',
    'a bulk call that queues twice',
    [deadlines, 'SILENT_TIMEOUT_COUNT : QUEUED_FRACTION', 'SILENT_TIMEOUT_COUNT : 2'],
  ),
  onHost(
    'error-names-a-step',
    'the error of page() or clear() names a scan instead of the method',
    'names its method',
    ['lib/core/errors.ts', '|(?:Scan|Map request)(?=:)'],
  ),
  inAdmission(
    'expired-write-is-definite',
    'a running write expires with a definite error',
    'a running write expires',
    [deadlines, 'wait !== null || !place.mayWrite', 'true'],
  ),
  inAdmission(
    'expired-commit-is-definite',
    'a transaction expires with a definite error although it has sent its commit',
    'has sent its commit',
    [admission, 'transaction.isCommitting = used.written.length > 0;'],
  ),
  inAdmission(
    'expired-transaction-commits',
    'a transaction commits after its caller has got a definite error',
    'does not commit',
    [admission, 'if (transaction.expiry !== null) return Promise.reject(transaction.expiry);'],
  ),
  onHost(
    'unreported-outage-lasts',
    'a partition stays closed while its running calls wait for something else',
    'its outage have timed out',
    [
      'lib/maps/contract/admission/call-window.ts',
      'for (const stall of this.partitions.unreported()) this.reopen(stall);',
    ],
  ),
  onHost(
    'end-of-outage-is-not-reported',
    'a partition stays closed although a request that has waited for it has succeeded',
    'go on to wait for another partition',
    ['lib/client/stalled-requests.ts', 'if (request.hasReportedOutage)', 'if (false)'],
  ),
  inBudget(
    'budget-ignores-values',
    'the values of queued calls do not count toward the budget',
    'large values',
    [budget, 'callTotals.valueBytes - earlierBytes', '0'],
  ),
  inBudget(
    'oversized-call-fills-the-budget',
    'one large import makes all other calls fail',
    'one oversized call',
    [budget, 'isOversized ? 0 : size', 'size'],
  ),
  inBudget(
    'waiters-fill-the-budget',
    'the calls that wait for jobs leave no room for the calls of the handlers',
    'leave room for those',
    [budget, 'awaitsOthers ? AWAITING_FRACTION_MAX : 1', '1'],
  ),
  inBudget(
    'samples-follow-a-loop',
    'a loop that is as long as the sampling interval builds a backlog that is never counted',
    'a loop of any length',
    [budget, 'SAMPLE_INTERVAL + 1)', 'SAMPLE_INTERVAL)'],
  ),
  inProgram(
    'budget-ignores-adapters',
    'the values of sessions and of level batches do not count toward the budget',
    'level batches',
    [budget, ' + callbackBytes'],
  ),
  inProgram(
    'queued-add-keeps-its-objects',
    'a queued add() keeps more memory alive than the budget counts',
    'its real size',
    [
      'lib/maps/api/calls/item-writes.ts',
      "return changeItem(map, 'add'",
      "return await changeItem(map, 'add'",
    ],
  ),
  inProgram(
    'queued-collection-keeps-its-objects',
    'a queued setMany() keeps more memory alive than the budget counts',
    'its real size',
    ['lib/maps/api/bulk/set-many.ts', 'copy.fill(null as never, 0, planned.length);'],
  ),
  inProgram(
    'queued-job-keeps-its-task',
    'a queued enqueue() keeps more memory alive than the budget counts',
    'its real size',
    ['lib/jobs/job-queue.ts', 'return enqueuedJobOf(', 'return await enqueuedJobOf('],
  ),
  inProgram(
    'queued-batch-keeps-its-objects',
    'a queued batch of a bucket keeps more memory alive than the budget counts',
    'its real size',
    ['lib/buckets/bucket.ts', 'return this.writeBatch(', 'return await this.writeBatch('],
  ),
  inProgram(
    'rejected-sessions-stay-in-memory',
    'the rejected writes of a burst of sessions abort the process',
    'no burst aborts a host',
    ['lib/adapters/session.ts', 'budget?.isFullFor() ?', 'false ?'],
  ),
  inProgram(
    'waits-examine-a-new-queue-separately',
    'each wait for a job scans the maps of a new queue, which the budget does not count',
    'its real size',
    ['lib/jobs/waits.ts', 'await store.reserveName();', 'if (queues) await store.reserveName();'],
  ),
  inProgram(
    'job-steps-are-rejected',
    'a job that was accepted is rejected when its batch is written',
    'not rejected in a later step',
    ['lib/maps/api/calls/map-parts.ts', 'this.isOpenedByQueue ? undefined : '],
  ),
  detectedIn('threads/shared/slow-host')(
    'repair-ignores-silent-host',
    'repair() continues although its host is suspended',
    'stays suspended',
    ['lib/cluster/repair.ts', 'await host.diskDelayMs?.(nodes[0]!)', 'void [host, nodes]'],
  ),
  detectedIn('threads/nodes/life')(
    'repair-before-reconnection',
    'repair() skips a node that has just become reachable',
    'right after a long network partition',
    ['lib/cluster/repair.ts', 'await this.awaitReconnection();', ''],
  ),
];
