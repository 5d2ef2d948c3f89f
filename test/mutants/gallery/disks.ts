/**
 * Mutants of clusters on several disks: replication to a second disk, and the exclusion of a failed
 * disk from quorums.
 */

import type { Change } from '../../../bench/harness/source-changes.ts';
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { healthy } from '../bucket-plans.ts';
import type { Mutant, NamedTest } from '../mutant.ts';

const putCoordinator = 'actors/request/writes/put-coordinator.ts';
const diskCover = 'lib/core/runtime/disk-redundancy.ts';

/** Nodes a and c share a disk. Links have delays, so the other disk often receives a write last. */
const twoDisks: Partial<Plan> = {
  ...healthy,
  disks: 2,
  rounds: 1,
  faults: ['delay'],
  latencyMs: 1,
  jitterMs: 5,
  diskFaultsPerSecond: 0,
};

/** Random faults rarely take down one disk just as both nodes of the other return. */
const returnedDisk: NamedTest = {
  file: 'test/sim/excluded-disk.test.ts',
  title: 'fail while only the previously excluded disk responds',
};

const readsWithoutWholeDisk: Change = {
  file: 'actors/request/reads/disk-rules.ts',
  replace: 'if (disks?.count !== 2 || mayBeStale || isReliable(core)) return false;',
  by: 'if (disks?.count !== 0) return false;',
};

export const diskMutants: readonly Mutant[] = [
  {
    id: 'one-disk-is-enough',
    bug: 'a write is acknowledged although all of its W replicas are on one disk',
    checkers: ['I24', 'I1', 'I8', 'I7'],
    changes: [
      {
        file: putCoordinator,
        replace: "if (status === 'stored' && this.awaitsSecondDisk(context, request)) return;",
        by: '',
      },
    ],
    plan: twoDisks,
  },
  {
    id: 'excused-node-is-not-behind',
    bug: 'a node that was excluded from quorums returns as if it had missed no writes',
    checkers: ['test'],
    changes: [
      {
        file: diskCover,
        replace: 'return this.current.alone.some((other) => other.disk !== disk);',
        by: 'return false;',
      },
    ],
    test: returnedDisk,
  },
  {
    id: 'lone-disk-is-excused',
    bug: 'a disk is excluded from quorums although it holds the sole replica of some writes',
    checkers: ['I8', 'I7', 'I2'],
    changes: [
      {
        file: diskCover,
        replace: 'const redundant = disks.filter((disk) => this.canLose(disk));',
        by: 'const redundant = disks.filter((disk) => !this.nodes.some((node) => node.disk === disk && acceptsWrites(node)));',
      },
      // The remaining disk is usually stale, so without this second change, reads would fail
      // instead of returning stale data.
      readsWithoutWholeDisk,
    ],
    // With one node on each disk, the second change is harmless on its own.
    plan: {
      ...twoDisks,
      nodes: 2,
      keys: 40,
      faults: ['delay', 'crash'],
      faultsPerSecond: 4,
      operationsPerSecond: 100,
      durationMs: 8_000,
    },
  },
  {
    id: 'returned-disk-answers-alone',
    bug: 'nodes that were excluded from quorums serve a strict read while the up-to-date disk is down',
    checkers: ['test'],
    changes: [readsWithoutWholeDisk],
    test: returnedDisk,
  },
];
