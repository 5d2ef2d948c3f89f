/**
 * Tests the state of a simulated disk after crashes and faults, and the status with which its store
 * reopens.
 */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { SimulatedCrash } from '../../../lib/simulator/shared/disk/disk-failures.ts';
import type { CommittedPut } from '../../../lib/simulator/shared/disk/disk-file.ts';
import type { SimulatedEntry } from '../../../lib/simulator/shared/disk/simulated-store.ts';
import {
  createDisk,
  fill,
  keysFound,
  openDisk,
  putAndCommit,
  Syncs,
  textAt,
} from '../../helpers/store/disk-fixture.ts';
import { bytesOf, keyOf, partitionId, textOf } from '../../helpers/store/store-fixture.ts';

const p0 = partitionId(0);
const p1 = partitionId(1);

function numbersTo(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index);
}

// --- Crashes ---------------------------------------------------------------------------------------

const deaths = [
  { durability: 'full', bootId: 'boot-1', status: 'recovered' },
  { durability: 'full', bootId: 'boot-2', status: 'recovered' },
  { durability: 'normal', bootId: 'boot-1', status: 'recovered' },
  { durability: 'normal', bootId: 'boot-2', status: 'rolled-back' },
  { durability: 'memory', bootId: 'boot-1', status: 'created' },
] as const;

for (const { durability, bootId, status } of deaths) {
  test(`after a crash in boot-1 with durability ${durability}, a simulated store reopens in ${bootId} as ${status}`, (t) => {
    const disk = createDisk(durability);
    const store = openDisk(disk);
    t.is(store.openReport.status, 'created');
    fill(store, 10);
    store.put(p0, keyOf('k10'), bytesOf('not committed'));
    store.put(p0, keyOf('k3'), bytesOf('not committed'));
    store.discard();
    const again = openDisk(disk, { bootId });
    t.is(again.openReport.status, status);
    t.is(again.incarnation === store.incarnation, status === 'recovered' && bootId === 'boot-1');
    t.deepEqual(keysFound(again), status === 'created' ? [] : numbersTo(10));
    t.is(textAt(again, 'k3'), status === 'created' ? null : 'value 3');
    again.close();
    const third = openDisk(disk, { bootId: 'boot-3' });
    t.is(third.openReport.status, durability === 'memory' ? 'created' : 'opened');
    t.is(third.incarnation === again.incarnation, durability !== 'memory');
  });
}

test('a simulated disk allows only one open store at a time', (t) => {
  const disk = createDisk();
  const store = openDisk(disk);
  t.throws(() => openDisk(disk));
  t.throws(() => disk.losePower(new Prng(1)));
  store.discard();
  t.notThrows(() => openDisk(disk));
});

test('a simulated power loss drops a suffix of the unsynced commits, and no fsynced commit', (t) => {
  const lostCounts = new Set<number>();
  for (let seed = 0; seed < 200; seed++) {
    const disk = createDisk('full');
    const syncs = new Syncs();
    const store = openDisk(disk, { startSync: syncs.start });
    fill(store, 3);
    syncs.end(); // The next one begins.
    fill(store, 7, 3);
    syncs.end();
    store.discard();
    t.is(disk.commitCount, 7);
    t.is(disk.durableCount, 3);
    const lostCount = disk.losePower(new Prng(seed));
    lostCounts.add(lostCount);
    t.is(disk.durableCount, 7 - lostCount);
    const again = openDisk(disk, { bootId: 'boot-2' });
    t.is(again.openReport.status, 'recovered', 'no durable commit was lost');
    t.not(
      again.incarnation,
      store.incarnation,
      'peers may know a version that was lost in the power loss',
    );
    t.deepEqual(keysFound(again), numbersTo(7 - lostCount));
    t.is(again.commitNumber, 7 - lostCount);
  }
  t.deepEqual([...lostCounts].sort(), [0, 1, 2, 3, 4]);
});

test('with durability normal, a power loss drops only recent commits, and the store reopens as rolled-back', (t) => {
  for (let seed = 0; seed < 20; seed++) {
    const disk = createDisk('normal');
    const store = openDisk(disk);
    fill(store, 1000);
    t.is(store.durableNumber, 1000, 'all commits count as durable at this durability level');
    const { durableCount } = disk;
    t.true(durableCount > 500 && durableCount < 1000, 'checkpoints run periodically');
    store.discard();
    const lostCount = disk.losePower(new Prng(seed));
    t.true(lostCount <= 1000 - durableCount);
    const again = openDisk(disk, { bootId: 'boot-2' });
    t.is(again.openReport.status, 'rolled-back');
    t.not(again.incarnation, store.incarnation);
    t.deepEqual(keysFound(again), numbersTo(1000 - lostCount));
  }
});

test('the high-water mark is fsynced when a simulated store opens and closes', (t) => {
  for (let seed = 0; seed < 20; seed++) {
    for (const isClosed of [true, false]) {
      const disk = createDisk();
      const store = openDisk(disk);
      fill(store, 3);
      const image = disk.takeImage();
      fill(store, 6, 3);
      if (isClosed) {
        store.close();
      } else {
        store.discard();
        openDisk(disk).discard();
      }
      disk.losePower(new Prng(seed));
      disk.putBack(image, 'file');
      t.is(openDisk(disk, { bootId: 'boot-2' }).openReport.status, 'rolled-back');
    }
  }
});

test('a power loss that drops all commits since the store opened restores the earlier records', (t) => {
  const disk = createDisk('normal');
  const store = openDisk(disk);
  fill(store, 5);
  store.close();
  const second = openDisk(disk);
  for (const round of ['a', 'b', 'c']) putAndCommit(second, 'k1', round);
  putAndCommit(second, 'k9', 'new');
  second.discard();
  let seed = 0;
  while (new Prng(seed).int(5) !== 0) seed++;
  t.is(disk.losePower(new Prng(seed)), 4);
  const third = openDisk(disk, { bootId: 'boot-2' });
  t.deepEqual(keysFound(third), numbersTo(5));
  t.is(textAt(third, 'k1'), 'value 1');
});

test('a simulated store recovers without a rollback after renewIncarnation() and a power loss', (t) => {
  const statuses = new Set<string>();
  for (let seed = 0; seed < 20; seed++) {
    const disk = createDisk('full');
    const store = openDisk(disk);
    fill(store, 3);
    store.put(p0, keyOf('k3'), bytesOf('not committed'));
    store.renewIncarnation(7_000_000);
    store.discard();
    disk.losePower(new Prng(seed));
    const again = openDisk(disk, { bootId: 'boot-2' });
    statuses.add(again.openReport.status);
    t.not(again.incarnation, store.incarnation);
    t.deepEqual(keysFound(again), numbersTo(3));
  }
  t.deepEqual([...statuses], ['recovered']);
});

// --- Syncs -----------------------------------------------------------------------------------------

test('group commit: fsyncs run one at a time, cover all earlier commits, and each call onDurable', (t) => {
  const disk = createDisk();
  const syncs = new Syncs();
  const store = openDisk(disk, { startSync: syncs.start });
  const heard: unknown[] = [];
  store.onDurable = (error) => heard.push([error, store.durableNumber]);
  putAndCommit(store, 'k0', 'v');
  fill(store, 4, 1);
  t.is(syncs.count, 1);
  t.deepEqual([store.durableNumber, store.commitNumber, disk.durableCount], [0, 4, 0]);
  t.deepEqual(heard, [], 'the callback is not called synchronously from commit()');
  syncs.end();
  t.deepEqual(heard, [[null, 1]]);
  t.is(disk.durableCount, 1);
  t.is(syncs.count, 1, 'the next fsync has started');
  syncs.end();
  t.deepEqual(heard.at(-1), [null, 4]);
  t.is(disk.durableCount, 4);
  t.is(syncs.count, 0, 'nothing is left to sync');
  t.deepEqual(heard.length, 2);
});

test('a simulated store requests fsyncs only with durability full', (t) => {
  for (const durability of ['normal', 'memory'] as const) {
    const syncs = new Syncs();
    const store = openDisk(createDisk(durability), { startSync: syncs.start });
    fill(store, 3);
    t.is(syncs.count, 0);
    t.is(store.durableNumber, 3);
  }
});

test('a failed fsync fails the simulated store, is not retried, and leaves its commits unsynced', (t) => {
  const disk = createDisk();
  const syncs = new Syncs();
  const store = openDisk(disk, { startSync: syncs.start });
  const heard: unknown[] = [];
  store.onDurable = (error) => heard.push(error);
  fill(store, 3);
  syncs.end(new Error('input/output error'));
  t.is(heard.length, 1);
  t.true(isRingletError(heard[0], 'RINGLET_STORE_FAILED'));
  t.is(syncs.count, 0, 'the fsync is never retried');
  t.is(store.durableNumber, 0);
  t.throws(() => store.put(p0, keyOf('k'), bytesOf('v')));
  store.discard();
  t.is(disk.durableCount, 0);
  const again = openDisk(disk);
  t.deepEqual(keysFound(again), numbersTo(3));
  t.is(disk.durableCount, 3, 'opening the store runs an fsync');
});

test('an fsync that completes after its process has crashed still makes its commits durable', (t) => {
  const disk = createDisk();
  const syncs = new Syncs();
  const store = openDisk(disk, { startSync: syncs.start });
  fill(store, 1);
  store.onDurable = () => t.fail('onDurable was called after the crash');
  store.discard();
  t.is(disk.durableCount, 0);
  syncs.end();
  t.is(disk.durableCount, 1);
  t.is(disk.losePower(new Prng(1)), 0);
});

test('an fsync that began before a power loss does not make later commits durable', (t) => {
  const disk = createDisk();
  const syncs = new Syncs();
  const store = openDisk(disk, { startSync: syncs.start });
  fill(store, 9);
  syncs.end(); // The next sync has begun and covers all nine.
  store.discard();
  let seed = 0;
  while (new Prng(seed).int(9) !== 0) seed++;
  t.is(disk.losePower(new Prng(seed)), 8);
  const again = openDisk(disk, { bootId: 'boot-2', startSync: () => {} });
  fill(again, 12, 9);
  syncs.end();
  t.is(again.durableNumber, 1);
  t.is(disk.durableCount, 1);
});

// --- A full disk and failing commits -----------------------------------------------------------------

test('full disk: a commit fails without effect, and the reopened store is read-only until space is freed', (t) => {
  const disk = createDisk();
  const store = openDisk(disk);
  fill(store, 3);
  disk.isFull = true;
  t.true(store.put(p0, keyOf('k3'), bytesOf('v')));
  const error = t.throws(() => store.commit(), { code: 'RINGLET_DISK_FULL' });
  t.true(isRingletError(error) && error.definite);
  store.discard();

  const again = openDisk(disk);
  t.is(again.openReport.status, 'recovered');
  t.deepEqual(keysFound(again), numbersTo(3));
  t.true(again.stats().isReadOnly);
  t.false(again.put(p0, keyOf('k3'), bytesOf('v')));
  t.notThrows(() => again.commit(), 'there is nothing to commit');
  t.false(again.maintain(2));
  t.throws(() => again.renewIncarnation(5), { code: 'RINGLET_DISK_FULL' });

  disk.isFull = false;
  t.false(
    again.put(p0, keyOf('k3'), bytesOf('v')),
    'the store has not detected the free space yet',
  );
  again.maintain(2);
  t.false(again.stats().isReadOnly);
  putAndCommit(again, 'k3', 'after');
  again.close();
  t.is(openDisk(disk).openReport.status, 'opened');
});

test('full disk: the data that a read-only store has served survives a power loss', (t) => {
  for (let seed = 0; seed < 20; seed++) {
    const disk = createDisk('full');
    const syncs = new Syncs();
    const store = openDisk(disk, { startSync: syncs.start });
    fill(store, 5);
    store.discard();
    disk.isFull = true;
    const readOnly = openDisk(disk, { startSync: syncs.start });
    t.true(readOnly.stats().isReadOnly);
    const served = keysFound(readOnly);
    readOnly.discard();
    disk.losePower(new Prng(seed));
    disk.isFull = false;
    t.deepEqual(keysFound(openDisk(disk, { bootId: 'boot-2' })), served, `seed ${seed}`);
  }
});

test('full disk: background maintenance makes a store read-only before a commit fails', (t) => {
  const disk = createDisk();
  const store = openDisk(disk);
  fill(store, 2);
  disk.isFull = true;
  store.maintain(2);
  t.false(store.put(p0, keyOf('k2'), bytesOf('v')));
  t.is(textAt(store, 'k2'), null);
  store.close();
  disk.isFull = false;
  t.is(
    openDisk(disk).openReport.status,
    'recovered',
    'the store could not record its clean shutdown',
  );
});

test('full disk: a store cannot be created, and a rollback is reported until it can be recorded', (t) => {
  const disk = createDisk();
  disk.isFull = true;
  t.throws(() => openDisk(disk), { code: 'RINGLET_DISK_FULL' });
  disk.isFull = false;
  const store = openDisk(disk);
  t.is(store.openReport.status, 'created');
  fill(store, 3);
  store.discard();
  disk.rotJournal(new Prng(1), 'cut');
  disk.isFull = true;
  const readOnly = openDisk(disk);
  t.is(readOnly.openReport.status, 'rolled-back');
  readOnly.discard();
  disk.isFull = false;
  t.is(
    openDisk(disk).openReport.status,
    'rolled-back',
    'the rollback is reported until it has been recorded',
  );
});

test('a commit that fails with an I/O error stores none of its writes', (t) => {
  const disk = createDisk();
  const store = openDisk(disk);
  const committed: (readonly CommittedPut[])[] = [];
  store.onCommitted = (puts) => committed.push(puts);
  disk.failCommit(2, 'io-error');
  store.commit();
  fill(store, 2);
  t.throws(() => putAndCommit(store, 'k2', 'v'), { code: 'RINGLET_STORE_FAILED' });
  t.is(committed.length, 2);
  t.throws(() => store.commit(), undefined, 'a failed store rejects further commits');
  store.discard();
  const again = openDisk(disk);
  t.is(again.openReport.status, 'recovered');
  t.deepEqual(keysFound(again), [0, 1]);
  t.notThrows(() => putAndCommit(again, 'k2', 'v'), 'the fault is injected only once');
});

for (const durability of ['full', 'memory'] as const) {
  test(`a crash between commit and send keeps the commit only if the store is on disk (durability ${durability})`, (t) => {
    const disk = createDisk(durability);
    const syncs = new Syncs();
    const store = openDisk(disk, { startSync: syncs.start });
    const committed: (readonly CommittedPut[])[] = [];
    store.onCommitted = (puts) => committed.push(puts);
    disk.failCommit(0, 'lost-send');
    t.throws(() => putAndCommit(store, 'k0', 'v'), { instanceOf: SimulatedCrash });
    t.is(committed.length, 1, 'the commit completed before the crash');
    t.is(syncs.count, 0);
    store.discard();
    t.deepEqual(keysFound(openDisk(disk)), durability === 'full' ? [0] : []);
  });
}

test('an injected fsync error fails the fsync that covers the selected commit', (t) => {
  const disk = createDisk();
  const syncs = new Syncs();
  const store = openDisk(disk, { startSync: syncs.start });
  const heard: boolean[] = [];
  store.onDurable = (error) => heard.push(error === null);
  disk.failCommit(1, 'sync-error');
  fill(store, 3);
  syncs.endAll();
  t.deepEqual(heard, [true, false]);
  t.is(store.durableNumber, 1);
  t.is(disk.durableCount, 1);
  store.discard();
  t.deepEqual(keysFound(openDisk(disk)), [0, 1, 2], 'the process died, not the machine');
});

test('an injected fsync error fails the commit itself if the store has no asynchronous fsyncs', (t) => {
  for (const durability of ['full', 'normal'] as const) {
    const disk = createDisk(durability);
    const store = openDisk(disk);
    disk.failCommit(1, 'sync-error');
    fill(store, 1);
    t.throws(() => putAndCommit(store, 'k1', 'v'), { code: 'RINGLET_STORE_FAILED' });
    store.discard();
    t.is(disk.commitCount, 2);
    t.is(disk.durableCount, durability === 'full' ? 1 : 0);
  }
});

test('disk faults do not affect an in-memory store', (t) => {
  const disk = createDisk('memory');
  const store = openDisk(disk);
  disk.isFull = true;
  disk.failCommit(0, 'io-error');
  fill(store, 3);
  store.maintain(1);
  t.is(disk.rotRecord(new Prng(1)), null);
  t.deepEqual(keysFound(store), numbersTo(3));
  const image = disk.takeImage();
  store.discard();
  t.is(disk.losePower(new Prng(1)), 0);
  t.is(disk.rotJournal(new Prng(1)), 0);
  disk.putBack(image);
  t.is(openDisk(disk).openReport.status, 'created');
});

// --- Corruption ------------------------------------------------------------------------------------

test('a corrupt record is reported as corrupt across restarts until it is overwritten', (t) => {
  const disk = createDisk();
  t.is(disk.rotRecord(new Prng(1)), null);
  let store = openDisk(disk);
  fill(store, 4);
  const hit = disk.rotRecord(new Prng(3))!;
  const number = Number(hit.key.slice(1));
  t.is(hit.partition, p0);
  store.discard();
  store = openDisk(disk);
  t.is(store.openReport.status, 'recovered', 'the corruption has not been detected yet');
  t.is(textAt(store, hit.key), 'CORRUPT');
  t.is(textAt(store, `k${(number + 1) % 4}`), `value ${(number + 1) % 4}`);
  t.deepEqual(
    store.entries(p0, null, 9).map(({ record }) => textOf(record)),
    numbersTo(4).map((index) => (index === number ? 'CORRUPT' : `value ${index}`)),
  );
  t.deepEqual(
    [...store.all()].map(({ record }) => textOf(record)),
    numbersTo(4).map((index) => (index === number ? 'CORRUPT' : `value ${index}`)),
  );
  t.is(store.stats().corruptCount, 2);
  store.close();
  store = openDisk(disk);
  store.put(p0, hit.key, bytesOf('not committed'));
  t.is(textAt(store, hit.key), 'not committed');
  t.throws(
    () => disk.rotRecord(new Prng(1)),
    undefined,
    'corruption cannot be injected during a turn',
  );
  store.discard();
  store = openDisk(disk);
  t.is(textAt(store, hit.key), 'CORRUPT');
  putAndCommit(store, hit.key, 'new');
  store.discard();
  t.is(textAt(openDisk(disk), hit.key), 'new');
});

test('injected corruption can hit any record in any partition', (t) => {
  const hits = new Set<string>();
  for (let seed = 0; seed < 100; seed++) {
    const disk = createDisk();
    const store = openDisk(disk);
    for (const partition of [p1, partitionId(7)]) {
      for (const key of ['a', 'b']) store.put(partition, keyOf(key), bytesOf('v'));
    }
    store.commit();
    const { partition, key } = disk.rotRecord(new Prng(seed))!;
    hits.add(`${partition}${key}`);
  }
  t.deepEqual([...hits].sort(), ['1a', '1b', '7a', '7b']);
});

test('corruption that is injected into hints leaves records and metadata intact', (t) => {
  const disk = createDisk();
  const store = openDisk(disk);
  fill(store, 3);
  t.is(disk.rotRecord(new Prng(1), 'hints'), null);
  store.hints.put(p1, keyOf('h'), bytesOf('v'));
  store.notes.put(p0, keyOf('n'), bytesOf('v'));
  store.commit();
  t.deepEqual(disk.rotRecord(new Prng(1), 'hints'), { partition: p1, key: keyOf('h') });
  t.is(textOf(store.hints.get(p1, keyOf('h'))), 'CORRUPT');
  t.is(textOf(store.notes.get(p0, keyOf('n'))), 'v');
  t.deepEqual(keysFound(store), numbersTo(3));
  t.is(textAt(store, 'k1'), 'value 1');
  store.hints.remove(p1, keyOf('h'));
  store.discard();
  const again = openDisk(disk);
  t.is(textOf(again.hints.get(p1, keyOf('h'))), 'CORRUPT', 'the removal was not committed');
});

test('a simulated store reopens as suspect with a new incarnation after an I/O error', (t) => {
  const disk = createDisk();
  const store = openDisk(disk);
  fill(store, 4);
  store.hints.put(p0, keyOf('h'), bytesOf('v'));
  store.commit();
  disk.rotRecord(new Prng(1));
  disk.rotRecord(new Prng(1), 'hints');
  store.discard();
  const again = openDisk(disk, { isSuspect: true, hasPeers: false });
  t.deepEqual(again.openReport, {
    status: 'suspect',
    detail: 'the previous run ended with an I/O error',
  });
  t.not(again.incarnation, store.incarnation);
  t.deepEqual(keysFound(again), numbersTo(4));
  again.discard();
  const third = openDisk(disk);
  t.is(third.openReport.status, 'recovered');
  t.is(third.incarnation, again.incarnation);
  third.discard();
  disk.rotJournal(new Prng(1), 'cut');
  t.is(openDisk(disk, { isSuspect: true }).openReport.status, 'rolled-back');
});

test('removed records reappear if the commits that removed them are lost', (t) => {
  const lostCounts = new Set<number>();
  for (let seed = 0; seed < 40; seed++) {
    for (const how of ['power', 'hole'] as const) {
      const disk = createDisk('normal');
      const store = openDisk(disk);
      fill(store, 3);
      for (const space of [store, store.hints, store.notes]) {
        space.put(p1, keyOf('x'), bytesOf('v'));
      }
      store.close();
      const second = openDisk(disk);
      const spaces = [second, second.hints, second.notes];
      for (const space of spaces) {
        space.remove(p1, keyOf('x'));
        second.commit();
      }
      second.discard();
      if (how === 'power') lostCounts.add(disk.losePower(new Prng(seed)));
      else t.is(disk.rotJournal(new Prng(seed), 'hole'), 1);
      const third = openDisk(disk, how === 'power' ? { bootId: 'boot-2' } : {});
      const left = [third, third.hints, third.notes].map((space) => space.nextPartition(p0));
      const isThere = left.map((partition) => partition === p1);
      if (how === 'hole') t.is(isThere.filter(Boolean).length, 1);
      else t.deepEqual(isThere, [...isThere].sort(), 'the most recent removals are lost first');
      t.deepEqual(keysFound(third), numbersTo(3));
    }
  }
  t.deepEqual([...lostCounts].sort(), [0, 1, 2, 3]);
});

test('the high-water mark detects a truncated journal', (t) => {
  const lostCounts = new Set<number>();
  for (let seed = 0; seed < 100; seed++) {
    const disk = createDisk();
    const store = openDisk(disk);
    fill(store, 5);
    store.discard();
    const lostCount = disk.rotJournal(new Prng(seed), 'cut');
    lostCounts.add(lostCount);
    const again = openDisk(disk);
    t.is(again.openReport.status, 'rolled-back');
    t.not(again.incarnation, store.incarnation);
    t.deepEqual(keysFound(again), numbersTo(5 - lostCount));
    fill(again, 6, 5);
    again.discard();
    t.is(openDisk(disk).openReport.status, 'recovered', 'the problem is reported only once');
  }
  t.deepEqual([...lostCounts].sort(), [1, 2, 3, 4, 5]);
});

test('a journal with a corrupt commit keeps the later commits, and reports the loss once', (t) => {
  for (let seed = 0; seed < 20; seed++) {
    const disk = createDisk();
    const store = openDisk(disk);
    fill(store, 5);
    putAndCommit(store, 'k2', 'newer');
    store.discard();
    t.is(disk.rotJournal(new Prng(seed), 'hole'), 1);
    const again = openDisk(disk);
    t.is(again.openReport.status, 'rolled-back');
    // If it was the last commit, the journal ends before it.
    const isLast = again.commitNumber === 5;
    t.is(again.stats().corruptCount, isLast ? 0 : 1);
    t.is(textAt(again, 'k2') === 'value 2', isLast);
    const texts = numbersTo(5).map((index) => textAt(again, `k${index}`));
    const wrong = texts.filter(
      (text, index) => text !== (index === 2 ? 'newer' : `value ${index}`),
    );
    t.true(wrong.length <= 1, `${texts}`);
    putAndCommit(again, 'other', 'the node has noted the loss');
    again.discard();
    const third = openDisk(disk);
    t.is(third.openReport.status, 'recovered');
    t.deepEqual(
      numbersTo(5).map((index) => textAt(third, `k${index}`)),
      texts,
    );
    third.close();
    t.is(openDisk(disk).openReport.status, 'opened');
  }
});

test('truncating the simulated journal loses fewer than 256 of the latest commits', (t) => {
  for (let count = 250; count < 260; count++) {
    const disk = createDisk();
    const store = openDisk(disk);
    fill(store, count);
    store.discard();
    const image = disk.takeImage();
    for (let seed = 0; seed < 10; seed++) {
      disk.putBack(image);
      const lostCount = disk.rotJournal(new Prng(seed), 'cut');
      t.true(lostCount > 0 && lostCount < 256);
      const again = openDisk(disk);
      t.deepEqual(keysFound(again), numbersTo(count - lostCount));
      again.discard();
    }
  }
});

test('journal corruption does not affect a store that was closed cleanly', (t) => {
  const disk = createDisk();
  const store = openDisk(disk);
  fill(store, 5);
  store.close();
  t.is(disk.rotJournal(new Prng(1), 'cut'), 0);
  t.is(disk.rotJournal(new Prng(1), 'hole'), 0);
  const again = openDisk(disk);
  t.is(again.openReport.status, 'opened');
  t.deepEqual(keysFound(again), numbersTo(5));
});

test('a simulated store with corrupt metadata is quarantined', (t) => {
  const disk = createDisk();
  const store = openDisk(disk);
  fill(store, 5);
  store.close();
  disk.rotMeta();
  disk.putBack(disk.takeImage()); // A copy of a damaged file is damaged.
  const again = openDisk(disk);
  t.is(again.openReport.status, 'quarantined');
  t.not(again.incarnation, store.incarnation);
  t.deepEqual(keysFound(again), []);
  fill(again, 2);
  again.close();
  const third = openDisk(disk);
  t.is(third.openReport.status, 'opened');
  t.is(third.incarnation, again.incarnation);
});

// --- Deleted and restored files ----------------------------------------------------------------------

test('a store reopens as rolled-back if its file or high-water mark is missing, and as new if both are', (t) => {
  const statuses = (['directory', 'file', 'mark'] as const).map((what) => {
    const disk = createDisk();
    const store = openDisk(disk);
    fill(store, 5);
    store.discard();
    disk.wipe(what);
    const again = openDisk(disk);
    t.not(again.incarnation, store.incarnation);
    t.deepEqual(keysFound(again), what === 'mark' ? numbersTo(5) : []);
    return again.openReport.status;
  });
  t.deepEqual(statuses, ['created', 'rolled-back', 'rolled-back']);
});

test('a corrupt store is quarantined even if the disk is too full to create a new one', (t) => {
  const disk = createDisk();
  openDisk(disk).close();
  disk.rotMeta();
  disk.isFull = true;
  t.throws(() => openDisk(disk), { code: 'RINGLET_DISK_FULL' });
  disk.isFull = false;
  t.is(openDisk(disk).openReport.status, 'rolled-back');
});

test('a restored disk image is fully durable even if it contained unsynced commits', (t) => {
  const disk = createDisk('normal');
  const store = openDisk(disk);
  fill(store, 3);
  store.discard();
  t.is(disk.durableCount, 0);
  disk.putBack(disk.takeImage());
  t.is(disk.durableCount, 3);
});

test('restoring an old store file is detected as a rollback, unless its high-water mark is also restored', (t) => {
  for (const what of ['directory', 'file'] as const) {
    const disk = createDisk();
    const store = openDisk(disk);
    fill(store, 3);
    const image = disk.takeImage();
    fill(store, 6, 3);
    putAndCommit(store, 'k1', 'newer');
    store.discard();
    for (let round = 0; round < 2; round++) {
      disk.putBack(image, what);
      const again = openDisk(disk);
      t.is(again.openReport.status, what === 'directory' ? 'recovered' : 'rolled-back');
      t.is(again.incarnation === store.incarnation, what === 'directory');
      t.deepEqual(keysFound(again), numbersTo(3));
      t.is(textAt(again, 'k1'), 'value 1');
      fill(again, 20, 10);
      again.discard();
    }
  }
});

test('the disk image of another node is rejected and left unchanged', (t) => {
  const other = createDisk('full', 'b');
  fill(openDisk(other), 3);
  const disk = createDisk('full', 'a');
  openDisk(disk).discard();
  disk.putBack(other.takeImage());
  for (let round = 0; round < 2; round++) {
    t.throws(() => openDisk(disk), { code: 'RINGLET_DATADIR_FOREIGN' });
  }
  t.is(disk.commitCount, 3);
  disk.wipe();
  t.is(openDisk(disk).openReport.status, 'created');
});

test('a disk image can be taken of an empty disk, but not with uncommitted writes', (t) => {
  const disk = createDisk();
  const empty = disk.takeImage();
  const store = openDisk(disk);
  fill(store, 3);
  store.put(p0, keyOf('k'), bytesOf('v'));
  t.throws(() => disk.takeImage());
  store.discard();
  disk.putBack(empty);
  t.is(openDisk(disk).openReport.status, 'created');
});

test('without peers, a rolled-back store fails to open until its data is restored', (t) => {
  const disk = createDisk();
  const store = openDisk(disk, { hasPeers: false });
  fill(store, 5);
  store.discard();
  const image = disk.takeImage();
  const losses = [() => disk.rotJournal(new Prng(1)), () => disk.wipe('file')];
  for (const lose of losses) {
    lose();
    for (let round = 0; round < 2; round++) {
      t.throws(() => openDisk(disk, { hasPeers: false }), { code: 'RINGLET_STORE_ROLLED_BACK' });
    }
    disk.putBack(image);
    const again = openDisk(disk, { hasPeers: false });
    t.is(again.openReport.status, 'recovered');
    t.deepEqual(keysFound(again), numbersTo(5));
    again.discard();
  }
  disk.wipe('file');
  disk.wipe('mark');
  t.is(openDisk(disk, { hasPeers: false }).openReport.status, 'created');
});

// --- Inspection --------------------------------------------------------------------------------------

test('a simulated store reports the writes of each commit, and lists its records in key order', (t) => {
  const store = openDisk(createDisk());
  const committed: string[][] = [];
  store.onCommitted = (puts) => {
    committed.push(
      puts.map(
        ({ space, partition, key, record }) => `${space} ${partition} ${key} ${textOf(record)}`,
      ),
    );
  };
  store.put(partitionId(300), keyOf('a'), bytesOf('1'));
  store.put(p1, keyOf('b'), bytesOf('2'));
  store.put(p1, keyOf('b'), bytesOf('3'));
  store.commit();
  store.commit();
  store.put(p1, keyOf('a'), bytesOf('4'));
  store.commit();
  store.hints.put(partitionId(2), keyOf('h'), bytesOf('5'));
  store.hints.put(p1, keyOf('i'), bytesOf('6'));
  store.notes.put(p0, keyOf('n'), bytesOf('7'));
  store.remove(partitionId(300), keyOf('a'));
  store.remove(partitionId(300), keyOf('a'));
  store.commit();
  t.deepEqual(committed, [
    ['records 300 a 1', 'records 1 b 2', 'records 1 b 3'],
    ['records 1 a 4'],
    ['hints 2 h 5', 'hints 1 i 6', 'notes 0 n 7', 'records 300 a null'],
  ]);
  const listed = (entries: Iterable<SimulatedEntry>) =>
    [...entries].map(({ partition, key, record }) => `${partition} ${key} ${textOf(record)}`);
  t.deepEqual(listed(store.all()), ['1 a 4', '1 b 3']);
  t.deepEqual(listed(store.allHints()), ['1 i 6', '2 h 5']);
});
