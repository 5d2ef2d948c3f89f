/** Mutants of the rules of snapshots and transactions that only named tests check. */
import type { Mutant } from '../mutant.ts';

const file = 'test/sim/isolation/transactions.test.ts';

export const isolationRuleMutants: readonly Mutant[] = [
  {
    id: 'retry-reserves-nothing',
    bug: 'a transaction that has conflicted races with all others again',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/api/transactions/run-transaction.ts',
        replace: 'widen(wanted, attemptCount >= NARROW_ATTEMPT_COUNT_MAX)',
        by: '[]',
      },
    ],
    test: { file: 'test/sim/isolation/retries.test.ts', title: 'a retry blocks the writers' },
  },
  {
    id: 'commit-ignores-expiry',
    bug: 'a transaction commits although an item that it has read has expired',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/isolation/snapshots.ts',
        replace: 'range.expiresMs <= wallMs',
        by: 'false',
      },
    ],
    test: { file, title: 'expires before the commit' },
  },
  {
    id: 'unknown-commit-is-repeated',
    bug: 'a transaction runs again after a commit whose outcome is unknown',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/api/transactions/attempt.ts',
        replace: "(isExpiry || isRingletError(error, 'RINGLET_CONTEXT_STALE')) && error.definite",
        by: 'true',
      },
    ],
    test: { file, title: 'whose outcome is unknown' },
  },
  {
    id: 'snapshot-memory-is-unlimited',
    bug: 'a snapshot keeps any amount of replaced values',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/tracking/write-history.ts',
        replace: 'this.bytes > 0.875 * this.bytesMax',
        by: 'false',
      },
    ],
    test: { file: 'test/sim/isolation/snapshots.test.ts', title: 'exceed its memory' },
  },
  {
    id: 'shown-write-is-undone',
    bug: 'on a full disk, consistent reads undo a write in doubt that other reads have shown',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/tracking/write-history.ts',
        replace: 'first.shownAt > position',
        by: 'true',
      },
    ],
    test: {
      file: 'test/sim/isolation/full-disk.test.ts',
      title: 'a write in doubt that a get has shown',
    },
  },
];
