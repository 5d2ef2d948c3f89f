/**
 * Tests which commits are recovered from log files that are truncated, corrupt or reused. Every
 * byte of a short log is tried.
 */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { KeyspaceId } from '../../../lib/core/store/keyspace-id.ts';
import { runBlocking } from '../../../workers/storage/wal/disk-steps.ts';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';
import { SALT, STEP_BYTES } from '../../../workers/storage/wal/log-file.ts';
import { WriteAheadLog } from '../../../workers/storage/wal/write-ahead-log.ts';
import { WriteBuffer } from '../../../workers/storage/wal/write-buffer.ts';
import { bytesOf, flipByte, keyOf, temporaryFolder } from '../../helpers/store/store-fixture.ts';

const { POSITIVE_INFINITY: all } = Number;

function createLog(t: ExecutionContext): { store: string; log: WriteAheadLog } {
  const store = path.join(temporaryFolder(t), 'a.db');
  const log = openLog(store);
  runBlocking(log.begin(false));
  t.teardown(() => log.close());
  return { store, log };
}

function openLog(store: string): WriteAheadLog {
  return new WriteAheadLog(store, 'cluster', 'a');
}

/** Appends commits, each longer than the one before. @returns where each ends in its file */
function append(log: WriteAheadLog, count: number): number[] {
  const buffer = new WriteBuffer();
  return Array.from({ length: count }, () => {
    const commitNumber = log.commitNumber + 1;
    buffer.put(
      commitNumber as KeyspaceId,
      keyOf(`k${commitNumber}`),
      bytesOf('x'.repeat(commitNumber)),
    );
    log.append(buffer.endRow());
    return log.end;
  });
}

/** Returns the numbers of the recovered commits, and asserts that their contents are correct. */
function read(t: ExecutionContext, store: string, after = 0, syncedNumber = all): number[] {
  return [...runBlocking(openLog(store).read(after, syncedNumber))].map(
    ({ commitNumber, records }) => {
      t.deepEqual(
        records?.map(({ keyspaceId: place, key, record }) => [place, key, record.length]),
        [[commitNumber, `k${commitNumber}`, commitNumber]],
      );
      return commitNumber;
    },
  );
}

function numbers(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, index) => first + index);
}

test('a write-ahead log that is truncated at any byte recovers all commits before that byte', (t) => {
  const { store, log } = createLog(t);
  const ends = append(log, 8);
  const file = store + logSuffixes[0];
  for (let size = ends.at(-1)!; size >= 0; size--) {
    fs.truncateSync(file, size);
    const count = ends.filter((end) => end <= size).length;
    t.deepEqual(read(t, store), numbers(1, count), `${size} bytes`);
  }
});

test("a corrupt byte in a write-ahead log row loses only that row's commit [slow]", (t) => {
  const { store, log } = createLog(t);
  const start = log.end;
  const ends = append(log, 8);
  const file = store + logSuffixes[0];
  const sound = fs.readFileSync(file);
  for (let offset = 0; offset < ends.at(-1)!; offset++) {
    flipByte(file, offset);
    const hit = ends.findIndex((end) => offset < end) + 1;
    // The header row has no commit.
    const left = numbers(1, 8).filter((commitNumber) => offset < start || commitNumber !== hit);
    t.deepEqual(read(t, store), left, `byte ${offset}`);
    fs.writeFileSync(file, sound);
  }
});

test('after a power loss, log recovery stops at the first corrupt commit that was never fsynced', (t) => {
  const { store, log } = createLog(t);
  const ends = append(log, 4);
  log.sync();
  append(log, 4);
  const file = store + logSuffixes[0];
  flipByte(file, ends[2]! + 30);
  t.deepEqual(
    read(t, store, 0, 0),
    [1, 2, 3, 5, 6, 7, 8],
    'later rows prove that commit 4 was fsynced',
  );
  fs.truncateSync(file, ends[3]!);
  t.deepEqual(read(t, store, 0, 0), [1, 2, 3]);

  const other = createLog(t);
  const [, second] = append(other.log, 4);
  flipByte(other.store + logSuffixes[0], second! + 30);
  t.deepEqual(read(t, other.store, 0, 0), [1, 2]);
  t.deepEqual(
    read(t, other.store, 0, 3),
    [1, 2, 4],
    'the high-water mark proves that commit 3 was fsynced',
  );
  t.deepEqual(read(t, other.store), [1, 2, 4], 'there was no power loss');
});

test('a recycled log file returns none of its old commits', (t) => {
  const { store, log } = createLog(t);
  append(log, 20);
  log.rotate(0);
  append(log, 5);
  log.rotate(19);
  t.deepEqual(read(t, store), numbers(1, 25), 'the first file is still needed');
  log.rotate(25);
  t.deepEqual(read(t, store, 20), numbers(21, 25));
  append(log, 1);
  t.deepEqual(read(t, store, 20), numbers(21, 26));
  t.deepEqual(read(t, store, 25), [26]);
  for (const suffix of logSuffixes) t.true(fs.statSync(store + suffix).size <= 2 * 65_536);
});

test('a reopened write-ahead log appends after its last valid commit, and discards the rest', (t) => {
  const { store, log } = createLog(t);
  const [, second] = append(log, 4);
  flipByte(store + logSuffixes[0], second! + 30);
  const next = openLog(store);
  t.deepEqual(
    [...runBlocking(next.read(0, 0))].map(({ commitNumber }) => commitNumber),
    [1, 2],
  );
  next.commitNumber = 2;
  runBlocking(next.begin(false));
  append(next, 1);
  next.close();
  t.deepEqual(read(t, store), [1, 2, 3]);
});

test('log rows that recovery discarded never reappear, even if they extend far beyond the new end', (t) => {
  const { store, log } = createLog(t);
  const buffer = new WriteBuffer();
  const [, second] = append(log, 3);
  for (let index = 0; index < 200; index++) {
    buffer.put(0 as KeyspaceId, keyOf('k'), bytesOf('x'.repeat(1000)));
    log.append(buffer.endRow());
  }
  flipByte(store + logSuffixes[0], second! + 30);
  const next = openLog(store);
  t.is([...runBlocking(next.read(0, 0))].length, 2);
  next.commitNumber = 2;
  runBlocking(next.begin(false));
  append(next, 1);
  next.close();
  t.deepEqual(read(t, store), [1, 2, 3]);
});

test('a log that is retained for a backup does not grow beyond retainedBytesMax', (t) => {
  const { store, log } = createLog(t);
  log.retainedBytesMax = 10_000;
  log.isHeldForBackup = true;
  const files = logSuffixes.map((suffix) => store + suffix);
  let lastEnd = log.end;
  while (log.isHeldForBackup && log.commitNumber < 10_000) {
    append(log, 1);
    log.rotate(log.commitNumber);
    if (log.isHeldForBackup) lastEnd = log.end;
  }
  t.true(lastEnd > 9000 && lastEnd <= 10_000, `${lastEnd} bytes`);
  t.deepEqual(read(t, store, log.commitNumber), []);
  append(log, 1);
  t.true(fs.existsSync(files[1]!) && log.end < 1000, 'the log continues in the other file');
});

test('the log of another store is not read', (t) => {
  const { store, log } = createLog(t);
  append(log, 3);
  t.deepEqual([...runBlocking(new WriteAheadLog(store, 'cluster', 'b').read(0, all))], []);
});

test('log recovery finds the row after a corrupt region even if its salt spans two search chunks', (t) => {
  const { store, log } = createLog(t);
  const [end] = append(log, 2);
  const file = store + logSuffixes[0];
  const bytes = fs.readFileSync(file);
  for (let gap = STEP_BYTES - SALT; gap <= STEP_BYTES + SALT; gap++) {
    fs.writeFileSync(
      file,
      Buffer.concat([bytes.subarray(0, end), Buffer.alloc(gap), bytes.subarray(end)]),
    );
    t.deepEqual(read(t, store), [1, 2]);
  }
});
