/**
 * The conformance suite for all map stores. A test file opens it with a fixture, whose two stores
 * all tests share. `test/stores/exceptions.ts` lists how each kind of store differs.
 */
import test from 'ava';
import type { Ability } from '../exceptions.ts';
import { testArrayPaths } from './array-paths.ts';
import { testBulkUpdates } from './bulk-updates.ts';
import { testConstraints } from './constraints.ts';
import { testEventLoop } from './event-loop.ts';
import { testExpiry } from './expiry.ts';
import { testFilters } from './filters.ts';
import type { Declare, Fixture, Stores } from './fixture.ts';
import { testIndexChanges } from './index-changes.ts';
import { testIndexes } from './indexes.ts';
import { testInterruptions } from './interruptions.ts';
import { testIsolation } from './isolation.ts';
import { testItems } from './items.ts';
import { testJobs } from './jobs.ts';
import { testKeptExpiry } from './kept-expiry.ts';
import { testKeyTypes } from './key-types.ts';
import { testLists } from './lists.ts';
import { testManyItems } from './many-items.ts';
import { testOrderedKeys } from './ordered-keys.ts';
import { testPages } from './pages.ts';
import { testPartialIndexes } from './partial-indexes.ts';
import { testQueryModel } from './query-model.ts';
import { testQueueNames } from './queue-names.ts';
import { testRecordedKeyTypes } from './recorded-key-types.ts';
import { testSecretCursors } from './secret-cursors.ts';
import { testSqliteModel } from './sqlite-model.ts';
import { testSuspiciousCalls } from './suspicious-calls.ts';
import { testTransactions } from './transactions.ts';
import { testTypedIndexes } from './typed-indexes.ts';
import { testWatches } from './watches.ts';

/**
 * The watch tests run while there are few items. A store's first watch calls DescribeTable, for
 * which Ringlet's server counts all items.
 */
const topics = [
  testItems,
  testWatches,
  testInterruptions,
  testJobs,
  testQueueNames,
  testExpiry,
  testLists,
  testKeyTypes,
  testOrderedKeys,
  testRecordedKeyTypes,
  testTypedIndexes,
  testManyItems,
  testBulkUpdates,
  testIndexes,
  testIndexChanges,
  testPartialIndexes,
  testArrayPaths,
  testPages,
  testSecretCursors,
  testQueryModel,
  testSqliteModel,
  testFilters,
  testTransactions,
  testIsolation,
  testSuspiciousCalls,
  testKeptExpiry,
  testConstraints,
  testEventLoop,
];

export function openSuite(fixture: Fixture): void {
  const { one, other, traits } = fixture;
  let count = 0;
  const needing =
    (...abilities: Ability[]): Declare =>
    (title, run) => {
      const name = `map ${++count}.`;
      const both: Stores['both'] = (options) => [one.map(name, options), other.map(name, options)];
      const stores = { ...fixture, name, both };
      const lacking = abilities.filter((ability) => traits.lacks.includes(ability));
      if (lacking.length === 0) {
        test.serial(title, (t) => run(t, stores));
        return;
      }
      test.serial(`unsupported without ${lacking.join(' and ')}: ${title}`, async (t) => {
        const error = await t.throwsAsync(run(t, stores));
        t.like(error, { code: 'RINGLET_UNSUPPORTED', definite: true });
      });
    };
  for (const topic of topics) topic(Object.assign(needing(), { needing }));
  test.after.always(async () => {
    await other.close();
    await one.close();
    await fixture.end?.();
  });
}
