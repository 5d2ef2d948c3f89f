/** Mutants that break unique indexes on DynamoDB tables and in migrations. Named tests detect them. */
import type { Mutant } from '../mutant.ts';

const items = 'lib/dynamodb/maps/table-items.ts';
const records = 'lib/dynamodb/maps/table-records.ts';
const uniqueWrites = 'lib/dynamodb/maps/unique-writes.ts';

function detectedBy(title: string, file = 'test/threads/table/unique.test.ts') {
  return { checkers: ['test'], test: { file, title } } as const;
}

export const tableMutants: readonly Mutant[] = [
  {
    ...detectedBy('another store claims while its write is in flight'),
    id: 'table-claim-ignores-its-etag',
    bug: 'a claim record that was read is overwritten although another store has claimed it since',
    changes: [{ file: records, replace: '? conditionOf(expected) :', by: '? {} :' }],
  },
  {
    ...detectedBy('a delayed request cannot apply'),
    id: 'table-claim-accepts-a-tombstone',
    bug: 'the condition of a rejected claim holds again once the value is freed',
    changes: [
      {
        file: 'lib/dynamodb/maps/table-format.ts',
        replace: 'attribute_not_exists(p) OR v = :v',
        by: 'attribute_not_exists(v) OR v = :v',
      },
    ],
  },
  {
    ...detectedBy('a read that is out of date'),
    id: 'table-violation-from-stale-read',
    bug: 'a violation is reported although the value was computed from an outdated item',
    changes: [{ file: items, replace: 'record.etag === found[at]!.etag', by: 'true' }],
  },
  {
    ...detectedBy('a claim deletes an expired holder'),
    id: 'table-keeps-expired-holder',
    bug: 'a value is taken from an expired item that returns when the clock is set back',
    changes: [
      {
        file: uniqueWrites,
        replace: 'if (before.expiresMs > wallMs) return true;',
        by: 'return before.expiresMs > wallMs;',
      },
    ],
  },
  {
    ...detectedBy('a failed index names its duplicates'),
    id: 'table-ignores-contested-claim',
    bug: 'a value with duplicates counts as free, because its record names no item',
    changes: [{ file: uniqueWrites, replace: 'if (!isContested(record)) return;', by: 'return;' }],
  },
  {
    ...detectedBy('a slow PutItem'),
    id: 'table-misses-late-duplicate',
    bug: 'a unique index stays complete after a slow write has stored a duplicate',
    changes: [{ file: items, replace: 'if (contestedIds.length > 0)', by: 'if (false)' }],
  },
  {
    ...detectedBy('to a table: values are swapped', 'test/threads/table/unique-moves.test.ts'),
    id: 'move-keeps-outdated-holder',
    bug: 'a migration cannot copy an item while an outdated copy of another has its unique value',
    changes: [
      {
        file: 'lib/dynamodb/move/map-move.ts',
        replace: 'if (!isEqual(holder) && this.mayOverwrite(holder))',
        by: 'if (false)',
      },
    ],
  },
];
