/** A disk that is full just when SQLite commits a transaction. A limit of pages refuses a statement before that. */
import test from 'ava';
import Database from 'better-sqlite3';
import { churn, createChurnFile, isChurned, ROUND_COMMITS } from '../../helpers/store/churn.ts';

/** Lets commits of SQLite fail while `work` runs. @param isRefused Gets the statements of the transaction. */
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
  refuseCommits(
    () => {
      churn(store, ROUND_COMMITS);
      t.true(store.stats().isReadOnly);
      // The disk has room for the small transaction by which the store tries it.
      store.maintain(1000);
    },
    (statements) => statements.includes('INTO record'),
  );
  store.discard();
  const again = open();
  t.true(again.commitNumber > 0 && isChurned(again));
  again.close();
});

test.serial('a store allows no loss as long as the disk refuses the note of it', (t) => {
  const store = createChurnFile(t, { durability: 'full' }).open();
  refuseCommits(
    () => t.deepEqual([store.allowLoss(), store.allowLoss()], [false, false]),
    () => true,
  );
  t.true(store.allowLoss());
  store.close();
});
