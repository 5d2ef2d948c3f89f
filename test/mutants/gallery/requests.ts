/** Mutants of request outcomes: wrong errors, requests that never complete, and nondeterminism. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { healthy, quorums } from '../bucket-plans.ts';
import type { Mutant } from '../mutant.ts';

const readTargets = 'actors/request/reads/read-targets.ts';
const putCoordinator = 'actors/request/writes/put-coordinator.ts';
const requestPolicy = 'actors/request/request-policy.ts';
const requestIds = 'actors/replica/request-ids.ts';
const putCore = 'actors/request/writes/put-core.ts';
const mailbox = 'lib/core/runtime/mailbox.ts';
const clientRequests = 'lib/client/requests.ts';
const rejectionRetries = 'lib/client/rejection-retries.ts';
const nodeChoice = 'lib/client/node-selector.ts';

/** Each write needs all three replicas, so any fault makes it fail after some have stored it. */
const fragileWrites: Partial<Plan> = {
  ...healthy,
  ...quorums(3, 1, 3),
  blindShare: 0.5,
  syncMs: 5,
};

/** The only node often freezes for longer than the timeout, so the client must expire its requests. */
const frozenNode: Partial<Plan> = {
  ...healthy,
  ...quorums(1, 1, 1),
  nodes: 1,
  clients: 1,
  faults: ['pause'],
  timeoutMs: 50,
};

/** The checks before and after the workload set up their own faults, so the workload can be short. */
const shortWorkload: Partial<Plan> = { ...healthy, durationMs: 100 };

export const requestMutants: readonly Mutant[] = [
  // ------------------------------------------------------------------------------- outcomes
  {
    id: 'unmet-is-definite',
    bug: 'a write that some replicas stored fails with a definite error',
    checkers: ['I3', 'I18', 'assertion'],
    changes: [
      {
        file: putCore,
        replace: ") ? 'pending' : 'quorum-unmet';",
        by: ") ? 'pending' : 'unavailable';",
      },
    ],
    plan: { ...fragileWrites, faults: ['disk-full'] },
  },
  {
    id: 'timeout-is-definite',
    bug: 'a write that timed out fails with a definite error',
    checkers: ['I18', 'I3'],
    changes: [
      {
        file: clientRequests,
        replace: 'timeoutError(request, nodes, request.hasNoEffect)',
        by: 'timeoutError(request, nodes, true)',
      },
    ],
    // The plan has no reads, and later writes replace the failed ones, so only the check after
    // recovery can detect the bug.
    plan: { ...frozenNode, keys: 1, readShare: 0, blindShare: 1, lastWriterWins: true, syncMs: 20 },
  },
  {
    id: 'stop-is-definite',
    bug: 'a write whose coordinator stopped fails with a definite error',
    checkers: ['I3', 'I18'],
    changes: [
      {
        file: clientRequests,
        replace: "'the coordinator node', !isWriting(request.operation)",
        by: "'the coordinator node', true",
      },
    ],
    plan: { ...fragileWrites, faults: ['crash'] },
  },
  {
    id: 'no-deadline',
    bug: 'a client never times out a request',
    checkers: ['I13'],
    changes: [
      {
        file: clientRequests,
        replace: 'if (nowMs >= request.deadlineMs) this.endOverdue(request, nowMs);',
        by: 'if (nowMs >= request.deadlineMs) continue;',
      },
    ],
    plan: frozenNode,
  },
  {
    id: 'cut-off-is-kept-to-itself',
    bug: 'an isolated coordinator waits until the deadline before it responds to its client',
    checkers: ['I21'],
    changes: [
      {
        file: requestPolicy,
        replace: 'return missing > 0 || primariesMissing > 0;',
        by: 'return false;',
      },
    ],
    // With two disks, every seed isolates a node.
    plan: { ...shortWorkload, disks: 2 },
  },
  {
    id: 'passed-on-under-another-name',
    bug: 'a write that moves to another coordinator is applied again under a new dot',
    checkers: ['I3', 'I2', 'I5', 'I6'],
    changes: [
      {
        file: rejectionRetries,
        replace: 'if (made !== null) request.onMade(',
        by: 'if (false && made !== null) request.onMade(',
      },
    ],
    plan: { ...healthy, faults: ['partition'], syncMs: 5, timeoutMs: 2_000, durationMs: 4_000 },
  },
  {
    id: 'held-for-ever',
    bug: 'a request that is queued in the client never times out if no node responds',
    checkers: ['I13'],
    changes: [
      {
        file: clientRequests,
        replace: 'this.expireQueued(nowMs);',
        by: '',
      },
    ],
    plan: { ...frozenNode, clientSentCountMax: 1 },
  },
  {
    id: 'write-sent-twice',
    bug: 'a client retries a write that a node may already have applied',
    checkers: ['I3', 'I2', 'I5', 'I6'],
    changes: [
      {
        file: rejectionRetries,
        replace: "if (!hasMoved && !isUnavailable && reply.status !== 'overloaded') return false;",
        by: "if (!hasMoved && !isUnavailable && reply.status !== 'overloaded' && reply.status !== 'timeout') return false;",
      },
    ],
    plan: { ...fragileWrites, faults: ['loss'], loss: 0.3, timeoutMs: 50 },
  },
  {
    id: 'begun-write-asked-elsewhere',
    bug: 'a client retries a write that missed its quorum on another node, although some replicas stored it',
    checkers: ['I3', 'I2', 'I5', 'I6'],
    changes: [
      {
        file: rejectionRetries,
        replace: "const isUnavailable = reply.status === 'unavailable' || isFull;",
        by: "const isUnavailable = reply.status === 'unavailable' || reply.status === 'quorum-unmet';",
      },
    ],
    // A frozen replica node rejects writes once its mailbox is full.
    plan: { ...fragileWrites, faults: ['pause'], mailboxCountMax: 8 },
  },
  {
    id: 'joiners-refuse',
    bug: 'a client fails a request because all replica nodes of its key have just joined',
    checkers: ['scenario'],
    changes: [
      {
        file: rejectionRetries,
        replace: '    request.rejection = reply;\n    if (!hasMoved)',
        by: '    if (request.redirectCount === REDIRECT_COUNT_MAX) return false;\n    request.rejection = reply;\n    if (!hasMoved)',
      },
    ],
    scenario: 'ring/joiners-take-over',
  },
  {
    id: 'never-forgotten',
    bug: 'a coordinator keeps a completed write in its table, and responds to it repeatedly',
    checkers: ['I13', 'I14', 'assertion'],
    changes: [
      {
        file: putCoordinator,
        replace: `    this.unanswered.remove(request);
    this.answered.add(request);
    request.state = 'answered';
    request.deadlineMs = context.nowMs + LATE_PUT_MS;
    ownLoad.waitingCount--;`,
        by: '',
      },
    ],
    plan: healthy,
  },
  {
    id: 'mailbox-without-limit',
    bug: 'a mailbox accepts more messages than its limit',
    checkers: ['I14'],
    changes: [
      {
        file: mailbox,
        replace: 'if (isFull) {',
        by: 'if (false) {',
      },
    ],
    plan: { ...healthy, faults: ['pause'], sessions: 40, mailboxCountMax: 8 },
  },

  // ------------------------------------------------------------------------------- liveness
  {
    id: 'waits-for-all',
    bug: 'a write waits for all N replicas instead of W',
    checkers: ['I27', 'I17', 'I21'],
    changes: [
      {
        file: putCore,
        replace: 'createTally(ownerCount, quorum.needed, quorum.primariesNeeded, voterCount);',
        by: 'createTally(ownerCount, ownerCount, quorum.primariesNeeded);',
      },
    ],
    // A write with a local quorum then waits for the other zones.
    plan: { ...shortWorkload, zones: 3, zoneLatencyMs: 10 },
  },
  {
    id: 'client-wants-all',
    bug: 'a client rejects a request although a quorum of nodes is up',
    checkers: ['I17'],
    changes: [
      {
        file: nodeChoice,
        replace: 'if (owners.length < primariesNeeded) return null;',
        by: 'if (owners.length < lists.of(partition, n).length) return null;',
      },
    ],
    plan: { ...shortWorkload, nodes: 5, n: 5 },
  },
  {
    id: 'lagging-node-is-never-probed',
    bug: 'a client avoids a node forever after its replies were late',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/node-selector.ts',
        replace: '++this.selectionCount % PROBE_PERIOD === 0',
        by: 'false',
      },
    ],
    test: {
      file: 'test/unit/client/node-choice.test.ts',
      title: 'a lagging node receives only probes',
    },
  },
  {
    id: 'down-for-ever',
    bug: 'a client still considers a node down after it has restarted',
    checkers: ['I17', 'I21'],
    changes: [
      {
        file: 'lib/client/node-health.ts',
        replace: 'const before = this.of(member).status;',
        by: "const before = this.of(member).status; if (status === 'up') return;",
      },
    ],
    plan: { ...healthy, faults: ['crash'] },
  },
  {
    id: 'awaited-nodes-stop-the-clock',
    bug: 'a request does not time out while it waits for nodes to restart',
    checkers: ['I13'],
    changes: [
      {
        file: clientRequests,
        replace: 'this.options.link.keepSweeping();',
        by: 'if (route !== null) this.options.link.keepSweeping();',
      },
    ],
    // With a single session, no other request keeps the client's timeout sweep running.
    plan: { ...frozenNode, sessions: 1, faults: ['thread-death'], operationsPerSecond: 30 },
  },

  // ------------------------------------------------------------------------------- determinism
  {
    id: 'chance-from-outside',
    bug: 'an actor uses an unseeded random number generator',
    checkers: ['assertion'],
    changes: [
      {
        file: readTargets,
        replace: 'load.choose(candidates, random, needsOtherThread)',
        by: 'candidates[Math.floor(Math.random() * candidates.length)]!',
      },
    ],
    plan: healthy,
  },
  {
    id: 'memory-of-another-run',
    bug: 'a module keeps global state that outlives the cluster',
    checkers: ['I16'],
    changes: [
      {
        file: requestIds,
        replace: 'this.next = 1 + random.int(2 ** 20) * 2 ** 32;',
        by: `globalThis.lifeCount = 1 + (globalThis.lifeCount ?? 0);
    this.next = 1 + globalThis.lifeCount * 2 ** 32;`,
      },
    ],
    plan: { durationMs: 100 },
    isRunTwice: true,
  },

  // ------------------------------------------------------------------------------- failover
  {
    id: 'unversioned-write-is-repeated',
    bug: 'a bucket write without a dot is sent to a second coordinator',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/request.ts',
        replace: 'return this.made !== null;',
        by: 'return true;',
      },
    ],
    test: {
      file: 'test/unit/client/failover.test.ts',
      title: 'a put that its coordinator has started is not repeated',
    },
  },
  {
    id: 'withdrawn-write-stays-queued',
    bug: 'a resumed node applies a write that its client has withdrawn',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/runtime/mailbox.ts',
        replace: 'this.shift();\n      return put;',
        by: 'return put;',
      },
    ],
    test: {
      file: 'test/unit/client/failover.test.ts',
      title: 'a resumed node does not apply the writes that were withdrawn',
    },
  },
  {
    id: 'repeated-delete-is-definite',
    bug: 'a delete that may be stored reports the definite error of its retry',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/buckets/requests.ts',
        replace: '() => onFailed(error));',
        by: 'onFailed);',
      },
    ],
    test: {
      file: 'test/unit/client/failover.test.ts',
      title: 'a delete that cannot be repeated fails with an indefinite error',
    },
  },
  {
    id: 'capacity-ignores-backlog',
    bug: 'direct writes outrun a saturated replica',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/direct-writes.ts',
        replace: '>= BACKLOG_MS',
        by: '>= Infinity',
      },
    ],
    test: { file: 'test/sim/node-capacity.test.ts', title: 'the replica that no quorum needs' },
  },
  {
    id: 'capacity-hides-queue',
    bug: 'a saturated node does not report its queue, so requests pile up there',
    checkers: ['test'],
    changes: [{ file: 'actors/node.ts', replace: 'context.queuedOperations', by: 'undefined' }],
    test: { file: 'test/sim/node-capacity.test.ts', title: 'a map scales' },
  },
];
