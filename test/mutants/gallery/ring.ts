/** Mutants of the ring: replica placement and membership changes. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { healthy, quorums } from '../bucket-plans.ts';
import { detectedIn, type Mutant, sweptOnHost } from '../mutant.ts';

const handoff = 'actors/maintenance/hinted-handoff.ts';
const replicaServer = 'actors/request/replica-server.ts';
const versionSet = 'lib/core/clock/version-set.ts';
const preferenceList = 'lib/core/ring/preference-lists.ts';
const ringView = 'lib/core/ring/ring-view.ts';
const membership = 'lib/core/ring/membership.ts';
const intake = 'actors/ring/partition-fill.ts';
const release = 'actors/ring/partition-handover.ts';
const pageReader = 'actors/replica/page-reader.ts';
const metadata = 'actors/replica/partition-metadata.ts';
const backgroundTasks = 'actors/maintenance/background-tasks.ts';

/** The ring keeps changing, and no second replica can mask a record that a transfer has missed. */
const movingPartitions: Partial<Plan> = {
  ...healthy,
  ...quorums(1, 1, 1),
  keys: 30,
  gossipMs: 100,
  durationMs: 4_000,
  faults: ['join', 'leave', 'delay'],
  faultsPerSecond: 2,
  latencyMs: 5,
  jitterMs: 5,
};

/** Many partitions must move and gossip is fast, so a ring change can overtake its transfers. */
const slowTransfers: Partial<Plan> = {
  ...movingPartitions,
  keys: 200,
  partitions: 64,
  gossipMs: 20,
};

export const ringMutants: readonly Mutant[] = [
  {
    id: 'transfer-without-source-sleeps',
    bug: 'a transfer whose sources were all removed is never canceled, so the ring change never ends',
    checkers: ['scenario'],
    changes: [
      {
        file: 'actors/ring/transfer.ts',
        replace: '.length === 0) return true;',
        by: '.length === 0) return false;',
      },
    ],
    scenario: 'ring/transfer-without-source',
  },
  // ---------------------------------------------------------------------------- availability
  {
    id: 'moving-up-counts-as-loss',
    bug: 'a node that only moves up in a preference list stops counting as an intact replica',
    checkers: ['scenario'],
    changes: [
      {
        file: metadata,
        replace: ' && ring.settledFactor(partition, self) > replicationFactor;',
        by: ';',
      },
    ],
    scenario: 'ring/restart-during-leave',
  },
  sweptOnHost(
    'ring-change-counts-as-loss',
    'a node stores its new partitions as lost, so reads of maps need all replicas even after a restart',
    'I28',
    {},
    [metadata, 'this.assigned.add(partition);', 'this.markBehind(partition);'],
  ),
  detectedIn('unit/thread/client-endpoint')(
    'failover-skips-joining-nodes',
    "after a failover, a client keeps its old status of the nodes outside the new host's ring",
    'nodes that are not in the ring of the new host',
    ['workers/transport/client-endpoint.ts', 'arrive({ down }:', 'arrive({ ring, down }:'],
    [
      'workers/transport/client-endpoint.ts',
      'new Set([...this.client.downNodes, ...down])',
      'ring.members.map((member) => member.address)',
    ],
  ),
  // ------------------------------------------------------------------------------- placement
  {
    id: 'copies-on-one-node',
    bug: 'the preference list counts partitions instead of distinct nodes, so two replicas share a node',
    checkers: ['I15'],
    changes: [
      {
        file: preferenceList,
        replace: 'if (isTaken[node] === 1) continue;',
        by: 'if (isTaken[node] === 1) return [...new Set(list.slice(0, step))];',
      },
    ],
    plan: { ...healthy, durationMs: 100 },
  },

  // ------------------------------------------------------------------------------- the ring
  {
    id: 'work-is-slept-through',
    bug: 'a sleeping background task is not woken when it has work',
    checkers: ['I17', 'I4'],
    changes: [
      {
        file: backgroundTasks,
        replace: 'context.nowMs >= untilMs || !this.parts[task].isIdle',
        by: 'context.nowMs >= untilMs',
      },
    ],
    plan: movingPartitions,
  },
  {
    id: 'writes-miss-new-owners',
    bug: 'while a member joins, writes go only to the old replica nodes, so it misses those after its transfer',
    checkers: ['I8', 'I17', 'I7', 'I1'],
    changes: [
      {
        file: ringView,
        replace:
          'return [this.read, this.settled, ...(this.planned === null ? [] : [this.planned])];',
        by: 'return [this.read, this.settled];',
      },
    ],
    plan: movingPartitions,
  },
  {
    id: 'owner-without-records',
    bug: 'a new replica node serves reads before its transfer is complete',
    checkers: ['I8', 'I7', 'I1'],
    changes: [{ file: intake, replace: 'return this.lacking.length === 0 &&', by: 'return' }],
    plan: slowTransfers,
  },
  {
    id: 'change-counted-where-it-was-heard',
    bug: 'members apply a resubmitted membership change in different orders, so their rings diverge',
    checkers: ['scenario'],
    changes: [
      {
        file: membership,
        replace: 'function changeHash({ id, issuer, issuedMs }: RingChange): number {',
        by: 'function changeHash({ id, issuer, issuedMs }: RingChange): number { if (issuer + issuedMs > 0) return id;',
      },
    ],
    scenario: 'ring/change-asked-again',
  },
  {
    id: 'records-lost-in-release',
    bug: 'a former replica node deletes its records after a ring change, although the new ones lack them',
    checkers: ['I1', 'I8', 'I7', 'I4'],
    changes: [
      { file: intake, replace: 'return this.lacking.length === 0 &&', by: 'return' },
      {
        file: release,
        replace: 'if (!isHeld) want(index);',
        by: 'if (!isHeld) continue;',
      },
    ],
    plan: slowTransfers,
  },
  {
    id: 'hint-for-departed-node',
    bug: 'a hint is dropped because its target is no longer a replica node',
    checkers: ['scenario'],
    changes: [
      {
        file: handoff,
        replace: 'this.hints.retarget(partition, key, owners);',
        by: 'this.hints.retarget(partition, key, []);',
      },
    ],
    scenario: 'hints/hint-for-removed-owner',
  },
  {
    id: 'copy-goes-with-its-hint',
    bug: 'a node that does not yet know that it is a replica node keeps a write only as a hint for the first replica node, which may already have it',
    checkers: ['scenario'],
    changes: [{ file: replicaServer, replace: 'copy.hintFor === null', by: 'false' }],
    scenario: 'ring/copy-before-its-ring',
  },
  {
    id: 'scan-beyond-the-nearest-end',
    bug: 'a scan merges pages up to the end of the longest one, so it returns stale versions and skips keys',
    checkers: ['scenario'],
    changes: [
      {
        file: 'lib/core/scan/merge-pages.ts',
        replace: 'if (nearest === null || isBefore(through, nearest, order)) nearest = through;',
        by: 'if (nearest === null || isBefore(nearest, through, order)) nearest = through;',
      },
    ],
    scenario: 'files/scan-of-stale-replica',
  },
  {
    id: 'tombstone-without-value',
    bug: 'a keys-only scan turns tombstones into empty values, so deleted keys are listed',
    checkers: ['scenario'],
    changes: [
      {
        file: versionSet,
        replace: 'sibling.value === null ? sibling : { ...sibling, value: EMPTY },',
        by: '({ ...sibling, value: EMPTY }),',
      },
      {
        file: pageReader,
        replace: 'hasNoValue(key, record, 0) ? record : withoutValues(record)',
        by: 'withoutValues(record)',
      },
    ],
    scenario: 'files/scan-of-stale-replica',
  },
  {
    id: 'slow-reply-counts-as-lost',
    bug: 'an overdue background request is retried, so duplicates fill a slow link',
    checkers: ['test'],
    changes: [
      { file: 'actors/replica/loss-detector.ts', replace: 'path.confirmedMs > sentMs', by: 'true' },
    ],
    test: { file: 'test/sim/slow-links.test.ts', title: 'low bandwidth: a replacement' },
  },
  {
    id: 'lost-reply-counts-as-slow',
    bug: 'a lost background request is never retried',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/loss-detector.ts',
        replace: 'path.confirmedMs > sentMs',
        by: 'false',
      },
    ],
    test: { file: 'test/sim/slow-links.test.ts', title: 'a lost batch' },
  },
  {
    id: 'transfer-rewinds-one-partition',
    bug: 'a rejected batch is requested again for only the first of its partitions',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/ring/transfer.ts',
        replace: "if (transfer.state !== 'paused') retryLater(context, transfer);",
        by: 'return retryLater(context, transfer);',
      },
    ],
    test: {
      file: 'test/unit/maintenance/transfer.test.ts',
      title: 'a batch from an older tombstone GC epoch',
    },
  },
  {
    id: 'transfer-retries-one-partition',
    bug: 'a lost batch is requested again for only the first of its partitions',
    checkers: ['scenario'],
    changes: [
      {
        file: 'actors/ring/transfer.ts',
        replace: 'of read.transfers.keys())',
        by: 'of [...read.transfers.keys()].slice(0, 1))',
      },
    ],
    scenario: 'ring/interrupted-transfer',
  },
  {
    id: 'handover-needs-one-confirmation',
    bug: 'an interrupted handover removes records that only some replica nodes have confirmed',
    checkers: ['scenario'],
    changes: [
      {
        file: release,
        replace: 'each.confirmedCount === each.owners.length',
        by: 'each.confirmedCount > 0',
      },
    ],
    scenario: 'ring/interrupted-handover',
  },
  {
    id: 'handover-trusts-any-leaf',
    bug: 'a handover treats a leaf that differs as a confirmation',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/ring/handover-leaves.ts',
        replace: ' && !hasLeaf(differing, leafOf(key))',
        by: '',
      },
    ],
    test: {
      file: 'test/unit/maintenance/handover-leaves.test.ts',
      title: 'while any replica node lacks it',
    },
  },
  {
    id: 'handover-trusts-old-leaves',
    bug: 'a comparison of leaves confirms a record that was written after it',
    checkers: ['test'],
    changes: [{ file: release, replace: 'else this.leaves.dropChanged();', by: '' }],
    test: {
      file: 'test/unit/maintenance/handover-leaves.test.ts',
      title: 'changed after their comparison',
    },
  },
  {
    id: 'handover-trusts-expired-leaves',
    bug: 'a handover removes records that a replica node confirmed long ago and has since lost',
    checkers: ['test'],
    changes: [{ file: release, replace: 'this.leaves.renewIfExpired(context);', by: '' }],
    test: {
      file: 'test/unit/maintenance/handover-leaves.test.ts',
      title: 'has since lost',
    },
  },
  {
    id: 'handover-removes-changed-record',
    bug: 'a handover removes a record that has changed since it was offered',
    checkers: ['test'],
    changes: [{ file: release, replace: ' || !this.leaves.isUnchanged(offered)', by: '' }],
    test: {
      file: 'test/unit/maintenance/handover-leaves.test.ts',
      title: 'while its offer is in flight',
    },
  },
  {
    id: 'removal-unlists-other-key',
    bug: 'a flush removes the manifest entry of another key with the same fingerprint',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/tables/segment-writer.ts',
        replace: ' || indexOfKey(segment, partition, keyHash, index + 1) >= 0',
        by: '',
      },
    ],
    test: { file: 'test/unit/store/key-order.test.ts', title: 'a removal unlists the right key' },
  },
  {
    id: 'handover-trusts-digest',
    bug: "a node deletes the last intact replica, because the receiver's corrupt one has its digest",
    checkers: ['test'],
    changes: [{ file: release, replace: "? 'value' : 'digest'", by: "? 'digest' : 'digest'" }],
    test: { file: 'test/sim/corrupt-handover.test.ts', title: 'a handover repairs a receiver' },
  },
  {
    id: 'ring-change-drops-corrupt-key',
    bug: 'a ring change completes although a key that must move has no intact replica',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/ring/partition-fill.ts',
        replace: ' || corruptOnPeers.has(partition)',
        by: '',
      },
    ],
    test: {
      file: 'test/threads/files/flipped-bits.test.ts',
      title: 'with n=1, a leave reports a lost key',
    },
  },
  {
    id: 'processes-commit-concurrently',
    bug: 'two processes commit plans concurrently, and give their new nodes the same address',
    checkers: ['test'],
    changes: [
      { file: 'workers/host/thread-host.ts', replace: 'this.commits.run(commit)', by: 'commit()' },
    ],
    test: {
      file: 'test/threads/shared/control.test.ts',
      title: 'nodes that several processes add',
    },
  },
];
