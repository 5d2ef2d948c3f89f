/** Mutants of sloppy quorums, hinted handoff and session reads. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { laggingReplicas, missedWrites, quorums, rejectedWrites } from '../bucket-plans.ts';
import type { Mutant } from '../mutant.ts';

const getCoordinator = 'actors/request/reads/get-coordinator.ts';
const coordinatedGet = 'actors/request/reads/coordinated-get.ts';
const putTargets = 'actors/request/writes/put-targets.ts';
const handoff = 'actors/maintenance/hinted-handoff.ts';
const hintTable = 'actors/replica/hint-table.ts';
const coordinator = 'actors/request/coordinator.ts';

/** With one replica, a write that arrives while its node is down exists only as a hint. */
const soleHints: Partial<Plan> = {
  ...missedWrites,
  ...quorums(1, 1, 1),
  nodes: 4,
  strict: false,
  durationMs: 4_000,
};

export const hintMutants: readonly Mutant[] = [
  {
    id: 'strict-is-sloppy',
    bug: 'a fallback node counts toward a strict quorum, so read and write quorums may not overlap',
    checkers: ['I8', 'I7', 'assertion'],
    changes: [
      {
        file: putTargets,
        replace: 'if (isStrict || isSafe(core, owner)) return false;',
        by: 'if (isSafe(core, owner)) return false;',
      },
    ],
    plan: { ...rejectedWrites, nodes: 5 },
  },
  {
    id: 'hint-goes-when-sent',
    bug: 'a hint is removed when it is sent, instead of when its target acknowledges it',
    checkers: ['I1'],
    changes: [
      {
        file: handoff,
        replace: '    const copies = [{ partition, key, epoch, hintFor: null, record }];',
        by: `    const copies = [{ partition, key, epoch, hintFor: null, record }];
    this.hints.acknowledge(context, partition, key, record, target);`,
      },
    ],
    plan: { ...soleHints, durationMs: 8_000, faults: ['crash', 'loss'], loss: 0.3 },
  },
  {
    id: 'hint-goes-with-old-answer',
    bug: 'a hint that was updated during its handoff is removed when the older version is acknowledged',
    checkers: ['scenario'],
    changes: [{ file: hintTable, replace: 'if (!isSame) return;', by: '' }],
    scenario: 'deletes/delete-in-handoff',
  },
  {
    id: 'hint-waits-for-nobody',
    bug: 'a hint is dropped because its target node is down',
    checkers: ['I1'],
    changes: [
      {
        file: handoff,
        replace: 'if (this.options.peers.isDown(target)) return true;',
        by: `if (this.options.peers.isDown(target)) {
      this.hints.acknowledge(context, partition, key, record, target);
      return true;
    }`,
      },
    ],
    plan: soleHints,
  },
  {
    id: 'refused-copy-is-forgotten',
    bug: 'no repair is scheduled for a replica that missed a write for which no fallback node had room',
    checkers: ['scenario'],
    changes: [
      {
        file: putTargets,
        replace: 'metadata.requireSync(partition);',
        by: '',
      },
    ],
    scenario: 'hints/hints-full',
  },
  {
    id: 'lost-hint-is-kept-quiet',
    bug: 'a node drops a corrupt hint without notifying the replica nodes',
    checkers: ['scenario'],
    changes: [{ file: handoff, replace: 'this.reportDropped(context);', by: '' }],
    scenario: 'files/rot-hint',
  },
  {
    id: 'hints-are-forgotten',
    bug: 'a node forgets its hints when it restarts',
    checkers: ['I4', 'I1', 'I14', 'I6'],
    changes: [
      {
        file: hintTable,
        replace: '    let partition = this.hints.nextPartition(null);\n',
        by: '    let partition: PartitionId | null = null;\n',
      },
    ],
    plan: soleHints,
  },
  {
    id: 'hints-without-limit',
    bug: 'a node keeps more hints than its limit',
    checkers: ['I14', 'assertion'],
    changes: [
      {
        file: hintTable,
        replace: '    if (isNew && this.count >= hintCountMax) return false;\n',
        by: '',
      },
    ],
    plan: { ...soleHints, hintCountMax: 1 },
  },
  {
    id: 'loss-reads-as-deletion',
    bug: 'a key that no node stores counts as deleted, although a node has lost its records',
    checkers: ['scenario'],
    changes: [
      {
        file: coordinatedGet,
        replace: 'return core.epochMax > 0 && !hasLoss;',
        by: 'return true;',
      },
    ],
    scenario: 'quorum/session-after-loss',
  },
  {
    id: 'session-is-not-asked',
    bug: 'a read does not check whether its result is older than what its session has seen',
    checkers: ['I7'],
    changes: [
      {
        file: getCoordinator,
        replace: "if (required.length === 0 || status === 'pending') return status;",
        by: 'if (required.length >= 0) return status;',
      },
    ],
    plan: { ...laggingReplicas, ...quorums(3, 1, 1), sessionShare: 1 },
  },

  {
    id: 'slow-is-waited-for',
    bug: 'a read waits for a slow replica instead of sending a hedged request',
    checkers: ['scenario'],
    changes: [{ file: coordinator, replace: 'gets.hedge(context)', by: '0' }],
    scenario: 'quorum/hedged-read',
  },
  {
    id: 'hint-bounces-without-backoff',
    bug: 'nodes with different rings pass a hint back and forth in a tight loop',
    checkers: ['scenario'],
    changes: [
      {
        file: 'actors/request/replica-server.ts',
        replace: 'handoff.onMisdirected(context, target)',
        by: '',
      },
    ],
    scenario: 'hints/hint-bounces',
  },
  {
    id: 'misdirected-hints-starve-target',
    bug: 'each misdirected hint starts another backoff before anything is delivered',
    checkers: ['test'],
    changes: [{ file: handoff, replace: '?.count ?? 0) === 0', by: '?.count ?? 0) >= 0' }],
    test: { file: 'test/unit/maintenance/hinted-handoff.test.ts', title: 'does not starve' },
  },
  {
    id: 'delivery-ends-backoff',
    bug: "two misdirected hints that cross end each other's backoffs",
    checkers: ['test'],
    changes: [{ file: handoff, replace: 'backoff.count = 0', by: 'this.backoffs.delete(target)' }],
    test: { file: 'test/unit/maintenance/hinted-handoff.test.ts', title: 'does not end a backoff' },
  },
];
