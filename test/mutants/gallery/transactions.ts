/** Mutants of the index entries that an intent lists, and of the slices of a large transaction. */
import type { Mutant } from '../mutant.ts';

const committer = 'lib/maps/sequencer/commit/committer.ts';
const file = 'test/sim/transaction-entries.test.ts';
const yields = { file: 'test/sim/large-transactions.test.ts', title: '700 items yields' };

export const transactionMutants: readonly Mutant[] = [
  {
    id: 'intent-omits-carried-entries',
    bug: 'an intent does not list the index entries that are sent with it',
    checkers: ['test'],
    changes: [{ file: committer, replace: 'log.append(writes,', by: 'log.append(items,' }],
    test: { file, title: 'a crash between the intent and its entries' },
  },
  {
    id: 'full-disk-ignores-listed-entries',
    bug: 'an index query on a full disk misses the entries that only an intent has',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/recovery/full-disk-reads.ts',
        replace: 'for (const located of writes) {',
        by: "for (const located of writes.filter((one) => one.location.recordKey < '\\x81')) {",
      },
    ],
    test: { file, title: 'finds the missing entries' },
  },
  {
    id: 'count-trusts-replayed-entries',
    bug: 'exact ranges survive a replay that restores a stale entry',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/recovery/recovery.ts',
        replace: 'hints = this.hasReplayedEntries',
        by: 'hints = false',
      },
    ],
    test: { file, title: 'after a clean shutdown' },
  },
  {
    id: 'large-transaction-encodes-at-once',
    bug: 'a large transaction decodes and encodes its items without yielding',
    checkers: ['test'],
    changes: [
      { file: 'lib/maps/api/transactions/sliced-runs.ts', replace: '!slices.admit()', by: 'false' },
    ],
    test: yields,
  },
  {
    id: 'large-transaction-indexes-at-once',
    bug: 'a large transaction computes its index entries without yielding',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/pipeline/change-runner.ts',
        replace: 'writes.length > GROUP_COUNT_MAX',
        by: 'false',
      },
    ],
    test: yields,
  },
  {
    id: 'large-transaction-sends-entries-at-once',
    bug: 'a large transaction sends its index entries without yielding',
    checkers: ['test'],
    changes: [{ file: committer, replace: 'steps.length > GROUP_COUNT_MAX', by: 'false' }],
    test: yields,
  },
];
