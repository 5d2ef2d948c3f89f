/**
 * Write-ahead logs are read up to a consistent cut, and only while they continue the history that
 * was read before.
 */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { readToConsistentCut } from '../../../workers/storage/backup/follow/consistent-cut.ts';
import { CopiedStore } from '../../../workers/storage/backup/follow/copied-store.ts';
import { LogAppender } from '../../../workers/storage/backup/follow/log-appender.ts';
import { LogTail, type TailPosition } from '../../../workers/storage/backup/follow/log-tail.ts';
import { HighWaterMarkFile } from '../../../workers/storage/store/high-water-mark.ts';
import { runBlocking } from '../../../workers/storage/wal/disk-steps.ts';
import { PAUSE_FILE } from '../../../workers/storage/wal/pause-request.ts';
import { seedOf, WriteAheadLog } from '../../../workers/storage/wal/write-ahead-log.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const start: TailPosition = { commitNumber: 0, incarnation: 1, row: null };

/** The journal and the mark of a store, written by hand. */
function openJournal(t: ExecutionContext) {
  const folder = quickFolder(t);
  const files = { storePath: path.join(folder, 'source'), markPath: path.join(folder, 'mark') };
  fs.writeFileSync(files.storePath, '');
  const log = new WriteAheadLog(files.storePath, 'c', 'a');
  const mark = new HighWaterMarkFile(files.markPath);
  runBlocking(log.begin(false));
  t.teardown(() => [log, mark].forEach((file) => void file.close()));
  const commit = (incarnation = 1) => {
    log.append(new Uint8Array(40));
    mark.write({ commitNumber: log.commitNumber, incarnation });
  };
  const follow = (position: TailPosition) => {
    const tail = new LogTail(files, seedOf('c', 'a'), position);
    t.teardown(() => tail.close());
    const node = { id: 'a', incarnation: 1, formerIncarnation: 1, logBytes: 0, salt: 1, position };
    return { id: 'a', tail, appender: new LogAppender(new CopiedStore(folder, 'c', 'a'), node) };
  };
  /** @returns the position reached, or `null` if the log cannot be continued */
  const readFrom = (position: TailPosition) => {
    const followed = follow(position);
    return readToConsistentCut([followed]).status === 'found' ? followed.tail.position : null;
  };
  commit();
  return { files, log, commit, follow, readFrom, change: () => log.rotate(log.commitNumber) };
}

test('continuous backup: a consistent cut that includes a commit also includes the earlier commits of other nodes', (t) => {
  const [first, second] = [openJournal(t), openJournal(t)];
  const logs = [first.follow(start), second.follow(start)];
  const { tail } = logs[1]!;
  const read = tail.read.bind(tail);
  // Each time the first log has just been read to its end, it gets a commit, and then the second one does.
  tail.read = () => {
    const isBehind = logs[0]!.tail.position.commitNumber < first.log.commitNumber;
    if (!isBehind && first.log.commitNumber < 5) for (const one of [first, second]) one.commit();
    return read();
  };
  t.is(readToConsistentCut(logs).status, 'found');
  t.deepEqual(
    logs.map((log) => log.tail.position.commitNumber),
    [5, 5],
  );
});

test('a search for a cut requests a pause if a log never rests, and withdraws it afterward [slow]', (t) => {
  const { files, commit, follow } = openJournal(t);
  const request = path.join(path.dirname(files.markPath), PAUSE_FILE);
  const log = follow(start);
  const { tail } = log;
  const read = tail.read.bind(tail);
  let hasCaughtUp = false;
  let wasPaused = false;
  tail.read = () => {
    wasPaused = fs.existsSync(request);
    if (hasCaughtUp && !wasPaused) commit();
    const rows = read();
    hasCaughtUp ||= rows === null;
    return rows;
  };
  t.is(readToConsistentCut([log], [path.dirname(request)]).status, 'found');
  t.deepEqual([wasPaused, fs.existsSync(request)], [true, false]);
});

test('continuous backup follows a WAL rotation, and detects a log file that was reused before it was read', (t) => {
  const { commit, change, readFrom } = openJournal(t);
  const early = readFrom(start)!;
  commit();
  change();
  t.is(readFrom(early)?.commitNumber, 2);
  commit();
  const late = readFrom(early)!;
  t.is(late.commitNumber, 3);
  change();
  commit();
  t.is(readFrom(early), null);
  t.is(readFrom(late)?.commitNumber, 4);
});

test('continuous backup follows a new store incarnation only if the last WAL record read is still in place', (t) => {
  const { files, commit, change, readFrom } = openJournal(t);
  const before = readFrom(start)!;
  change();
  commit(2);
  t.like(readFrom(before), { commitNumber: 2, incarnation: 2 });
  fs.rmSync(`${files.storePath}-log0`);
  t.is(readFrom(before), null);
  t.is(readFrom({ ...before, incarnation: 2 })?.commitNumber, 2);
});

test('continuous backup does not mistake a corrupt record for the end of the WAL', (t) => {
  const { files, log, commit, readFrom } = openJournal(t);
  const before = readFrom(start)!;
  commit();
  const bytes = fs.readFileSync(`${files.storePath}-log0`);
  bytes[log.end - 1] = 1;
  fs.writeFileSync(`${files.storePath}-log0`, bytes);
  t.is(readFrom(before), null);
});

test('continuous backup: the source is fsynced through a writable descriptor, and a failure is reported', async (t) => {
  const { tail } = openJournal(t).follow(start);
  const { fdatasyncSync } = fs;
  const warned = nextWarning(/RINGLET_SOURCE_UNSYNCED/);
  fs.fdatasyncSync = (descriptor) => {
    // Like an fsync on Windows, this call needs write access.
    fs.ftruncateSync(descriptor, fs.fstatSync(descriptor).size);
    throw new Error('the disk has failed');
  };
  try {
    tail.sync();
  } finally {
    fs.fdatasyncSync = fdatasyncSync;
  }
  t.regex((await warned)[0].message, /the disk has failed/);
});
