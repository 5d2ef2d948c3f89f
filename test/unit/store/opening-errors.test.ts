/** Tests the error messages for store files that the operating system cannot open. */
import test from 'ava';
import Database from 'better-sqlite3';
import { attempt } from '../../../workers/directory/directory-error.ts';
import { openingError } from '../../../workers/store/store-errors.ts';

const systemError = (code: string) => Object.assign(new Error(`${code}: no`), { code });

test('file limit and permission errors on open are definite, and suggest a fix', (t) => {
  for (const [code, cure] of [
    ['EMFILE', /ulimit -n/],
    ['ENFILE', /raise the system's open file limit/],
    ['EACCES', /belong to another user/],
  ] as const) {
    const error = openingError(systemError(code), 'open', 'a.db');
    t.deepEqual([error.code, error.definite], ['RINGLET_STORE_FAILED', true]);
    t.regex(error.message, cure);
    t.notRegex(error.message, /may have been applied/);
  }
  const act = () =>
    attempt('data', () => {
      throw systemError('EMFILE');
    });
  t.throws(act, { code: 'RINGLET_STORE_FAILED', message: /ulimit -n`, or use fewer nodes\.$/ });
});

test("an SQLITE_CANTOPEN error for a missing file keeps SQLite's message", (t) => {
  const unable = new Database.SqliteError('unable to open database file', 'SQLITE_CANTOPEN');
  t.regex(openingError(unable, 'open', 'missing.db').message, /unable to open database file/);
});
