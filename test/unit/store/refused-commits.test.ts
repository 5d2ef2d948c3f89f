/**
 * Tests a disk that fills up exactly when SQLite commits. A page limit cannot simulate this,
 * because it fails an earlier statement.
 */
import test from 'ava';
import Database from 'better-sqlite3';
import { churn, createChurnFile, isChurned, ROUND_COMMITS } from '../../helpers/store/churn.ts';
import { insertsRecords } from '../../helpers/store/table-layout.ts';

/**
 * Makes SQLite commits fail while `work` runs.
 * @param isRefused Receives the statements of the transaction.
 */
function refuseCommits(work: () => void, isRefused: (statements: string) => boolean): void {
  const database = new Database(':memory:');
  const prototype = Object.getPrototypeOf(database.prepare('BEGIN')) as Database.Statement;
  database.close();
  const { run } = prototype;
  let statements = '';
  prototype.run = function (this: Database.Statement, ...values) {
    statements = this.source.startsWith('BEGIN') ? '' : statements + this.source;
    if (this.source === 'COMMIT' && isRefused(statements)) {
      throw new Database.SqliteError('database or disk is full', 'SQLITE_FULL');
    }
    return run.apply(this, values);
  };
  try {
    work();
  } finally {
    prototype.run = run;
  }
}

test.serial('a flush whose commit fails on a full disk does not count as written', (t) => {
  const { open } = createChurnFile(t);
  open().close();
  const store = open();
  refuseCommits(() => {
    churn(store, ROUND_COMMITS);
    t.true(store.stats().isReadOnly);
    // The disk has room for the small transaction that probes for free space.
    store.maintain(1000);
  }, insertsRecords);
  store.discard();
  const again = open();
  t.true(again.commitNumber > 0 && isChurned(again));
  again.close();
});

test.serial(
  'a store does not relax its durability while a full disk prevents recording that change',
  (t) => {
    const store = createChurnFile(t, { durability: 'full' }).open();
    refuseCommits(
      () => t.deepEqual([store.allowLoss(), store.allowLoss()], [false, false]),
      () => true,
    );
    t.true(store.allowLoss());
    store.close();
  },
);
