/** Tests the error messages for store files that the operating system cannot open. */
import { constants } from 'node:os';
import test from 'ava';
import Database from 'better-sqlite3';
import { inputErrorOf } from '../../../lib/terminal/exit.ts';
import { attempt, troubleError } from '../../../workers/storage/directory/directory-error.ts';
import { openingError } from '../../../workers/storage/store/store-errors.ts';

const systemError = (code: string) => Object.assign(new Error(`${code}: no`), { code });

test('file limit and permission errors on open are definite, and suggest a fix', (t) => {
  for (const [code, cure] of [
    ['EMFILE', /use fewer nodes/],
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
  t.throws(act, { code: 'RINGLET_STORE_FAILED', message: /or use fewer nodes\.$/ });
});

test("an SQLITE_CANTOPEN error for a missing file keeps SQLite's message", (t) => {
  const unable = new Database.SqliteError('unable to open database file', 'SQLITE_CANTOPEN');
  t.regex(openingError(unable, 'open', 'missing.db').message, /unable to open database file/);
});

test('the advice matches the code of the system or of SQLite', (t) => {
  for (const [code, advice] of Object.entries({
    EPERM: /permissions/,
    EFBIG: /file size limit/,
    EISDIR: /directory instead of a file/,
    ELOOP: /symbolic links/,
    ENAMETOOLONG: /shorter path/,
    ENOMEM: /memory/,
    EINVAL: /cause that this message reports/,
    SQLITE_CANTOPEN: /limit of open files/,
    SQLITE_READONLY_DIRECTORY: /writable/,
  })) {
    const { message } = openingError(systemError(code), 'open', 'a.db');
    t.regex(message, advice);
    t.notRegex(message, /mounted/);
  }
  const detail = 'EMFILE: too many open files';
  t.regex(troubleError('data', { status: 'failing', detail }).message, /use fewer nodes/);
});

test('a full quota is recognized although Node.js has no name for it', (t) => {
  const errno = -constants.errno.EDQUOT;
  for (const code of ['UNKNOWN', `Unknown system error ${errno}`]) {
    const error = openingError(Object.assign(systemError(code), { errno }), 'create', 'a.db');
    t.is(error.code, 'RINGLET_DISK_FULL');
    t.regex(error.message, /Raise the disk quota/);
  }
});

test('a command blames its path only if no resource is exhausted', (t) => {
  const messageFor = (code: string) =>
    inputErrorOf('Cannot write', systemError(code), 'Pass a writable path.').message;
  t.regex(messageFor('EACCES'), /writable path\.$/);
  t.regex(messageFor('ENOSPC'), /Free up space on that disk, then retry\.$/);
  t.regex(messageFor('EMFILE'), /use fewer nodes\.$/);
});
