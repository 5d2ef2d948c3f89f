/** Bugs in the handling of the gaps that corruption leaves. */

import { healthy } from '../bucket-plans.ts';
import type { Mutant } from '../mutant.ts';

const RANGES = 'test/unit/store/salvage-ranges.test.ts';
const FILE = 'test/sim/gaps.test.ts';

export const gapMutants: readonly Mutant[] = [
  {
    id: 'gaps-stay-open',
    bug: 'anti-entropy never closes a gap',
    checkers: ['I4'],
    changes: [
      {
        file: 'actors/maintenance/gap-repair.ts',
        replace: 'judge.lostPartsOf(gap)',
        by: '[gap]',
      },
    ],
    plan: { ...healthy, keys: 30, faults: ['salvage'], faultsPerSecond: 4 },
  },
  {
    id: 'get-ignores-gaps',
    bug: 'a get trusts replicas that have its key in a gap',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/request/reads/get-coordinator.ts',
        replace: 'mayBeLost(read.core)',
        by: 'false',
      },
    ],
    test: { file: FILE, title: 'overwritten (known: fingerprints)' },
  },
  {
    id: 'get-overtakes-its-repair',
    bug: 'a get reads a corrupt replica again before its repair is applied, and reports the key as lost',
    checkers: ['scenario'],
    changes: [
      {
        file: 'actors/request/reads/get-coordinator.ts',
        replace: 'read.repairs?.get(node)',
        by: 'undefined',
      },
    ],
    scenario: 'files/read-overtakes-repair',
  },
  {
    id: 'scan-ignores-gaps',
    bug: 'a scan passes keys that a majority has lost',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/request/scan-coordinator.ts',
        replace: 'losses.length > 0',
        by: 'false',
      },
    ],
    test: { file: FILE, title: 'overwritten (known: fingerprints)' },
  },
  {
    id: 'sync-closes-lost-gaps',
    bug: 'anti-entropy closes a gap that a majority shares',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/maintenance/gap-repair.ts',
        replace: 'judge.lostPartsOf(gap)',
        by: '[]',
      },
    ],
    test: { file: FILE, title: 'overwritten (known: fingerprints)' },
  },
  {
    id: 'wiped-node-inherits-no-gaps',
    bug: 'a wiped node vouches for what it copied from the only, outdated replica',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/maintenance/gap-repair.ts',
        replace: 'judge.inheritedGaps()',
        by: '[]',
      },
    ],
    test: { file: FILE, title: 'a wiped node' },
  },
  {
    id: 'gaps-have-the-default-factor',
    bug: 'a gap is judged as if all buckets had the default number of replicas',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/maintenance/loss-judge.ts',
        replace: 'from >= MAP_START',
        by: 'true',
      },
    ],
    test: { file: FILE, title: 'a bucket with one replica' },
  },
  {
    id: 'ring-change-ignores-gaps',
    bug: 'a new replica node takes over from a node with gaps',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/maintenance/sweep.ts',
        replace: 'loss.gaps.length > 0',
        by: 'false',
      },
    ],
    test: { file: FILE, title: 'evidence of a loss (N=1)' },
  },
  {
    id: 'outdated-record-repairs',
    bug: 'any intact record silently replaces a corrupt one',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/replica.ts',
        replace: 'return isProven ||',
        by: 'return true ||',
      },
    ],
    test: { file: FILE, title: 'an outdated replica does not replace' },
  },
  {
    id: 'salvage-counts-as-amnesia',
    bug: 'a salvaged node discards its intact records when it relearns a GC epoch',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/store/opening.ts',
        replace: "return 'gaps';",
        by: "return 'promises';",
      },
    ],
    test: { file: FILE, title: 'lost its GC epoch' },
  },
  {
    id: 'lost-intents-block-recovery',
    bug: 'a gap over internal records makes all maps unavailable',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/intents/intent-records.ts',
        replace: 'skipsLostKeys: true',
        by: 'skipsLostKeys: false',
      },
    ],
    test: { file: FILE, title: 'lost internal records' },
  },
  {
    id: 'lost-range-has-one-partition',
    bug: 'salvage records a range of unknown keys only in the first partition',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/salvage/positions.ts',
        replace: 'isShared ? Infinity',
        by: 'isShared ? 1',
      },
    ],
    test: { file: RANGES, title: 'lost with the manifest' },
  },
  {
    id: 'gap-omits-equal-key',
    bug: 'a gap omits a lost row whose key survives in another partition',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/salvage/positions.ts',
        replace: 'keyspaceId < keyspaceAt(bound)',
        by: 'false',
      },
    ],
    test: { file: RANGES, title: 'even with equal keys' },
  },
  {
    id: 'salvage-assumes-key-order',
    bug: 'salvage discards the records of an older file whose metadata row is corrupt',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/salvage/record-order.ts',
        replace: 'return order;',
        by: "return 'key';",
      },
    ],
    test: { file: RANGES, title: 'recognizes the order' },
  },
  {
    id: 'merged-gap-keeps-its-end',
    bug: 'a merged gap does not cover its second part',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/salvage/record-gaps.ts',
        replace: 'to: second.to, ',
        by: '',
      },
    ],
    test: { file: RANGES, title: 'scattered losses' },
  },
  {
    id: 'flush-changes-corrupt-neighbor',
    bug: 'a flush changes the row of a corrupt key, and leaves its own row outdated',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/tables/key-table.ts',
        replace: '+partition = ? AND +key = ?',
        by: '? NOTNULL AND ? NOTNULL',
      },
    ],
    test: {
      file: 'test/property/store/corrupt-tables.test.ts',
      title: 'a flush beside a corrupt key',
    },
  },
];
