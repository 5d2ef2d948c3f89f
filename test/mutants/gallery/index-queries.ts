/** Mutants of `anyOf`, `offset`, bulk changes by index query, and the shortcuts of snapshots. */
import { detectedIn, type Mutant } from '../mutant.ts';

const file = 'test/sim/index-queries.test.ts';
const suite = 'test/stores/cluster.test.ts';
const query = 'lib/maps/api/index/prepared-query.ts';

const inConditions = detectedIn('sim/index-conditions');
const types = 'lib/maps/api/index/condition-types.ts';

export const indexQueryMutants: readonly Mutant[] = [
  inConditions(
    'unique-lookup-matches-null',
    'only `first()` rejects a unique lookup of null',
    'every method',
    [
      'lib/maps/api/index/index-queries.ts',
      'if (prepared.isInKeyOrder) prepared.rejectNullLookup();',
    ],
  ),
  inConditions(
    'type-check-ignores-leading-values',
    'the type of a field is compared across leading values',
    'later field',
    [types, 'entry.startsWith(parent) && '],
  ),
  inConditions(
    'type-check-misses-first-value',
    'a write does not end the delay of a type check',
    'polling',
    [types, 'for (const schedule of schedules) schedule.nextMs = 0;'],
  ),
  {
    id: 'any-of-counts-item-twice',
    bug: 'the count of `anyOf` includes an item once for each alternative that its array matches',
    checkers: ['test'],
    changes: [{ file: query, replace: 'isMerged: selected.length > 1', by: 'isMerged: false' }],
    test: { file, title: 'counts once' },
  },
  {
    id: 'shutdown-forgets-array-field',
    bug: 'after a clean shutdown, the count of `anyOf` assumes that each item has one entry',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/index/entry-tracker.ts',
        replace: 'if (isMultiValued)',
        by: 'if (false)',
      },
    ],
    test: { file: 'test/unit/map/entry-tracker.test.ts', title: 'format 2' },
  },
  {
    id: 'offset-trusts-stale-entries',
    bug: 'an offset skips index entries that may be stale',
    checkers: ['test'],
    changes: [
      {
        file: query,
        replace: "this.scan(after, limit, 'keys')",
        by: "this.scan(after, limit, 'candidates')",
      },
    ],
    test: { file, title: 'a stale entry' },
  },
  {
    id: 'offset-precedes-state',
    bug: 'the rows that an offset skips belong to an earlier state than the result',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/api/reads/one-state.ts',
        replace: 'return new OneStateListing(',
        by: 'return offset > 0 ? listSlice(source, slice) : new OneStateListing(',
      },
    ],
    test: { file, title: 'sees one state' },
  },
  {
    id: 'update-many-ignores-query',
    bug: '`updateMany` changes an item that has stopped matching its query',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/api/bulk/update-many.ts',
        replace: 'this.source.matches(key, item)',
        by: 'true',
      },
    ],
    test: { file, title: 'has stopped matching' },
  },
  {
    id: 'snapshot-keeps-cached-result',
    bug: 'an index query in a snapshot returns the current state from the row cache',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/access/short-reads.ts',
        replace: 'return { ...listing, states };',
        by: 'return listing;',
      },
    ],
    test: { file: suite, title: 'random queries in a snapshot' },
  },
];
