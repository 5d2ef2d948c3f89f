/** Tests that the high-water mark file ignores a corrupt slot and uses an intact one. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { HighWaterMarkFile } from '../../../workers/storage/store/high-water-mark.ts';
import { runBlocking } from '../../../workers/storage/wal/disk-steps.ts';
import { flipByte, temporaryFolder } from '../../helpers/store/store-fixture.ts';

const SECTOR_BYTES = 4096;

const marks = [
  { commitNumber: 1, incarnation: 7 },
  { commitNumber: 2 ** 40, incarnation: 2 ** 37 - 1 },
];

function storedIn(file: string) {
  const mark = new HighWaterMarkFile(file);
  mark.close();
  return mark.stored;
}

test('a high-water mark file with any corrupt byte returns only a value that was written', (t) => {
  const file = path.join(temporaryFolder(t), 'mark');
  const writer = new HighWaterMarkFile(file);
  t.is(writer.stored, null);
  for (const mark of marks) writer.write(mark);
  writer.close();
  t.deepEqual(storedIn(file), marks[1]);

  let ignoredCount = 0;
  const { size } = fs.statSync(file);
  for (let offset = 0; offset < size; offset++) {
    // Between the slots nothing is read.
    if (offset === 1024) offset = size - 64;
    flipByte(file, offset);
    const found = storedIn(file);
    const index = marks.findIndex((mark) => mark.commitNumber === found?.commitNumber);
    t.deepEqual(found, marks[index], `byte ${offset}`);
    if (index === 0) ignoredCount++;
    flipByte(file, offset);
  }
  t.is(ignoredCount, 32, 'corrupting any byte of the newer mark falls back to the older one');
});

/** Destroys each sector in turn, and returns the commit number that is read each time. */
function seqsWithoutSector(file: string): (number | undefined)[] {
  const sound = fs.readFileSync(file);
  const found: (number | undefined)[] = [];
  for (let start = 0; start < sound.length; start += SECTOR_BYTES) {
    const torn = Buffer.from(sound).fill(0xff, start, Math.min(start + SECTOR_BYTES, sound.length));
    fs.writeFileSync(file, torn);
    found.push(storedIn(file)?.commitNumber);
  }
  fs.writeFileSync(file, sound);
  return found;
}

test('a torn sector of the high-water mark file loses at most the latest write', (t) => {
  const file = path.join(temporaryFolder(t), 'mark');
  const writer = new HighWaterMarkFile(file);
  for (const commitNumber of [1, 2, 3]) writer.write({ commitNumber, incarnation: 7 });
  t.deepEqual(seqsWithoutSector(file), [3, 2]);
  writer.write({ commitNumber: 4, incarnation: 7 });
  writer.close();
  t.deepEqual(seqsWithoutSector(file), [3, 4]);
});

/** Puts the second slot where the first releases have it. */
function makeOld(file: string): void {
  const slots = fs.readFileSync(file);
  fs.writeFileSync(file, Buffer.concat([slots.subarray(0, 512), slots.subarray(SECTOR_BYTES)]));
}

for (const count of [1, 2, 3, 4]) {
  test(`migration: an old high-water mark file with ${count} writes is read, and gets one sector per slot`, (t) => {
    const file = path.join(temporaryFolder(t), 'mark');
    const first = new HighWaterMarkFile(file);
    for (let commitNumber = 1; commitNumber <= count; commitNumber++)
      first.write({ commitNumber, incarnation: 7 });
    first.close();
    makeOld(file);
    t.deepEqual(storedIn(file), { commitNumber: count, incarnation: 7 });

    const next = new HighWaterMarkFile(file);
    // The previous mark must survive this write, even at its old offset.
    runBlocking(next.announce(8, 7));
    const reader = new HighWaterMarkFile(file);
    t.deepEqual(reader.markOf(7), { commitNumber: count, incarnation: 7 });
    reader.close();
    next.write({ commitNumber: 90, incarnation: 8 });
    next.write({ commitNumber: 91, incarnation: 8 });
    next.close();
    t.deepEqual(
      seqsWithoutSector(file).sort(),
      [90, 91],
      'no mark from before the migration reappears',
    );
  });
}
