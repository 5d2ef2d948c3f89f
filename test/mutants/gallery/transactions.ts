/** Mutants of the index entries that an intent lists, and of the slices of a large transaction. */
import type { Mutant } from '../mutant.ts';

const committer = 'lib/maps/sequencer/commit/committer.ts';
const transaction = 'lib/maps/sequencer/intents/transaction.ts';
const file = 'test/sim/transaction-entries.test.ts';
const yields = { file: 'test/sim/large-transactions.test.ts', title: '700 items yields' };

export const transactionMutants: readonly Mutant[] = [
  {
    id: 'items-overtake-carried-entries',
    bug: 'the items of a transaction do not wait for the entries that were sent with its intent',
    checkers: ['test'],
    changes: [
      {
        file: transaction,
        replace: 'steps.push(this.storeEntries(settings))',
        by: 'runInBackground(this.storeEntries(settings))',
      },
      { file: transaction, replace: 'import { all,', by: 'import { all, runInBackground,' },
    ],
    test: { file, title: 'items wait for an index partition' },
  },
  {
    id: 'replay-stores-items-first',
    bug: 'a replay stores the items of an intent before its index entries',
    checkers: ['test'],
    changes: [
      {
        file: transaction,
        replace: 'if (!this.areEntriesStored)',
        by: 'if (!this.areEntriesStored && !this.intent.isReplayed)',
      },
      {
        file: transaction,
        replace: "    this.state = 'done';",
        by: "    if (isReplayed) yield* this.storeEntries(settings);\n    this.state = 'done';",
      },
    ],
    test: { file, title: 'a replay stores no item before' },
  },
  {
    id: 'intent-omits-carried-entries',
    bug: 'an intent does not list the index entries that are sent with it',
    checkers: ['test'],
    changes: [{ file: transaction, replace: '[...entries, ...writes]', by: 'writes' }],
    test: { file, title: 'a crash between the intent and its entries' },
  },
  {
    id: 'scan-shows-items-without-entries',
    bug: 'a scan on a full disk includes a transaction whose index entries are not stored',
    checkers: ['test'],
    changes: [{ file: transaction, replace: ' && this.areEntriesStored', by: '' }],
    test: { file, title: 'scans omit a transaction' },
  },
  {
    id: 'full-disk-ignores-listed-entries',
    bug: 'an index query on a full disk misses the entries that only an intent has',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/recovery/full-disk-reads.ts',
        replace: '[...entries, ...writes]',
        by: 'writes',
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
