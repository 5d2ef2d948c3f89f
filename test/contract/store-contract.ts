/**
 * The tests that every implementation of `lib/core/store/partition-store.ts` must pass. A world is a place
 * where a store can be opened again and again, such as a file.
 */
import { fc } from '@fast-check/ava';
import type { ExecutionContext, Implementation, TestFn } from 'ava';
import {
  isBefore,
  type KeyOrder,
  keyOrders,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import { type SpaceName, spaceNames } from '../../lib/core/store/keyspace-id.ts';
import type {
  PartitionStore,
  RecordSpace,
  StoreEntry,
} from '../../lib/core/store/partition-store.ts';
import { bytesOf, keyOf, partitionId, spaceOf, textOf } from '../helpers/store/store-fixture.ts';
import '../helpers/runner/same-cases.ts';

interface StoreWorld {
  /** Opens a store on the same data each time. */
  readonly open: () => PartitionStore;
  /** `null` in memory. */
  readonly faults: DiskFaults | null;
}

/** Faults of a disk while no store is open on it. */
export interface DiskFaults {
  /** Damages the only record of a space. */
  rotRecord(space: SpaceName): void;
  /** Fills the disk, or frees space. */
  setFull(isFull: boolean): void;
}

interface StoreContractOptions {
  /** Names the implementation in test titles. */
  readonly name: string;
  readonly createWorld: (t: ExecutionContext) => StoreWorld;
  /** False if everything is gone once the store is closed or discarded. */
  readonly isDurable: boolean;
  /** True if its worlds have faults. */
  readonly isOnDisk: boolean;
}

const p0 = partitionId(0);
const p1 = partitionId(1);

/** Registers the contract's tests. */
export function storeContract(test: TestFn, options: StoreContractOptions): void {
  const { name, createWorld, isDurable, isOnDisk } = options;
  const durableTest = (title: string, run: Implementation<[]>) => isDurable && test(title, run);
  const diskTest = (title: string, run: Implementation<[]>) => isOnDisk && test(title, run);
  const volatileTest = (title: string, run: Implementation<[]>) => isDurable || test(title, run);

  test(`${name}: a get returns the last put, committed or not`, (t) => {
    const store = createWorld(t).open();
    t.is(store.get(p0, keyOf('k')), null);
    t.true(store.put(p0, keyOf('k'), bytesOf('one')));
    t.is(textOf(store.get(p0, keyOf('k'))), 'one');
    store.commit();
    t.is(textOf(store.get(p0, keyOf('k'))), 'one');
    store.put(p0, keyOf('k'), bytesOf('two'));
    store.put(p0, keyOf('k'), bytesOf('three'));
    t.is(textOf(store.get(p0, keyOf('k'))), 'three');
    t.is(store.get(p1, keyOf('k')), null, 'partitions are isolated from each other');
    store.discard();
  });

  test(`${name}: binary keys and values of any length round-trip`, (t) => {
    const { open } = createWorld(t);
    const store = open();
    const allBytes = String.fromCharCode(...Array.from({ length: 256 }, (_, byte) => byte));
    const records: [RecordKey, Uint8Array][] = [
      [keyOf('\x00'), new Uint8Array(1)],
      [keyOf(allBytes), Uint8Array.from({ length: 256 }, (_, byte) => byte)],
      [keyOf('\xff\xff'), new Uint8Array(1 << 20).fill(7)],
      [keyOf("'; DROP TABLE record; --"), new Uint8Array([0])],
    ];
    for (const [key, record] of records) store.put(p0, key, record);
    store.commit();
    while (store.maintain(1));
    const check = (reader: PartitionStore) => {
      for (const [key, record] of records) {
        const found = reader.get(p0, key);
        t.true(found instanceof Uint8Array && Buffer.compare(found, record) === 0);
      }
    };
    check(store);
    store.close();
    if (!isDurable) return;
    const again = open();
    check(again);
    again.discard();
  });

  test(`${name}: put() copies its input buffer`, (t) => {
    const store = createWorld(t).open();
    const record = bytesOf('one');
    store.put(p0, keyOf('k'), record);
    record.fill(0);
    t.is(textOf(store.get(p0, keyOf('k'))), 'one');
    store.commit();
    t.is(textOf(store.get(p0, keyOf('k'))), 'one');
    store.discard();
  });

  durableTest(`${name}: discard() drops only uncommitted writes`, (t) => {
    const { open } = createWorld(t);
    const store = open();
    store.put(p0, keyOf('kept'), bytesOf('1'));
    store.put(p1, keyOf('kept'), bytesOf('2'));
    store.commit();
    store.put(p0, keyOf('kept'), bytesOf('3'));
    store.put(p0, keyOf('lost'), bytesOf('4'));
    store.discard();

    const again = open();
    t.is(textOf(again.get(p0, keyOf('kept'))), '1');
    t.is(textOf(again.get(p1, keyOf('kept'))), '2');
    t.is(again.get(p0, keyOf('lost')), null);
    t.is(again.incarnation, store.incarnation);
    again.discard();
  });

  durableTest(`${name}: close() commits pending writes`, (t) => {
    const { open } = createWorld(t);
    const store = open();
    store.put(p0, keyOf('k'), bytesOf('v'));
    store.close();
    const again = open();
    t.is(textOf(again.get(p0, keyOf('k'))), 'v');
    t.is(again.incarnation, store.incarnation);
    again.close();
  });

  volatileTest(`${name}: a non-durable store reopens empty, with a new incarnation ID`, (t) => {
    const { open } = createWorld(t);
    const store = open();
    store.put(p0, keyOf('k'), bytesOf('v'));
    store.close();
    const again = open();
    t.is(again.get(p0, keyOf('k')), null);
    t.not(again.incarnation, store.incarnation);
    again.close();
  });

  test(`${name}: renewIncarnation() persists the new ID immediately, without committing pending writes`, (t) => {
    const { open } = createWorld(t);
    const store = open();
    store.put(p0, keyOf('k'), bytesOf('v'));
    store.renewIncarnation(2 ** 37 - 1);
    t.is(store.incarnation, 2 ** 37 - 1);
    t.is(textOf(store.get(p0, keyOf('k'))), 'v');
    store.discard();
    if (!isDurable) return;
    const again = open();
    t.is(again.incarnation, 2 ** 37 - 1);
    t.is(again.get(p0, keyOf('k')), null);
    again.discard();
  });

  test(`${name}: entries() pages through the latest record of each key, in key order`, (t) => {
    const store = createWorld(t).open();
    const expected = new Map<RecordKey, string>();
    // Background work runs between the three rounds, so that records are in all parts of the store.
    for (const round of ['a', 'b', 'c']) {
      for (let index = 0; index < 20; index++) {
        const key = keyOf(String.fromCharCode((index * 83 + round.charCodeAt(0) * 7) % 256));
        expected.set(key, round + index);
        store.put(p1, key, bytesOf(round + index));
        if (index % 4 === 3) store.commit();
      }
      store.maintain(5);
    }
    store.put(p0, keyOf('elsewhere'), bytesOf('x'));
    const wanted = [...expected].sort(([a], [b]) => (a < b ? -1 : 1));
    for (const order of keyOrders) {
      if (order === 'descending') wanted.reverse();
      t.deepEqual(readable(allEntries(store, p1, 7, order)), wanted);
      t.deepEqual(readable(store.entries(p1, null, 1000, order)), wanted);
      t.deepEqual(store.entries(p1, wanted.at(-1)![0], 10, order), []);
      t.deepEqual(store.entries(partitionId(2), null, 10, order), []);
    }
    store.discard();
  });

  for (const space of spaceNames) {
    test(`${name}: a key that is removed from the ${space} table is absent before and after the commit`, (t) => {
      const store = createWorld(t).open();
      const records = spaceOf(store, space);
      for (const isWrittenOut of [false, true]) {
        records.put(p1, keyOf('a'), bytesOf('1'));
        records.put(p1, keyOf('b'), bytesOf('2'));
        store.commit();
        if (isWrittenOut) while (store.maintain(10));
        t.true(records.remove(p1, keyOf('a')));
        const check = () => {
          t.is(records.get(p1, keyOf('a')), null);
          t.deepEqual(readable(records.entries(p1, null, 10)), [[keyOf('b'), '2']]);
          t.deepEqual(records.entries(p1, keyOf('a'), 1).length, 1);
          t.deepEqual(readable(records.entries(p1, null, 1, 'descending')), [[keyOf('b'), '2']]);
          t.deepEqual(records.entries(p1, keyOf('b'), 1, 'descending'), []);
        };
        check();
        store.commit();
        check();
        while (store.maintain(1));
        check();
        records.put(p1, keyOf('a'), bytesOf('3'));
        t.is(textOf(records.get(p1, keyOf('a'))), '3', 'a removed key can be written again');
        for (const key of ['a', 'b']) records.remove(p1, keyOf(key));
        t.is(records.nextPartition(null), null);
        store.commit();
        while (store.maintain(1));
        t.is(records.nextPartition(null), null);
      }
      store.discard();
    });

    durableTest(
      `${name}: a removal from the ${space} table survives a restart only if it was committed`,
      (t) => {
        const { open } = createWorld(t);
        let store = open();
        for (const key of ['a', 'b', 'c']) spaceOf(store, space).put(p0, keyOf(key), bytesOf(key));
        store.close();

        store = open();
        spaceOf(store, space).remove(p0, keyOf('a'));
        store.commit();
        spaceOf(store, space).remove(p0, keyOf('b'));
        store.discard();

        store = open();
        t.deepEqual(keysOf(spaceOf(store, space), p0), ['b', 'c'], 'the second was not committed');
        spaceOf(store, space).remove(p0, keyOf('c'));
        spaceOf(store, space).put(p0, keyOf('a'), bytesOf('again'));
        store.close();

        store = open();
        t.deepEqual(keysOf(spaceOf(store, space), p0), ['a', 'b']);
        store.discard();
      },
    );

    diskTest(`${name}: a corrupt row in the ${space} table is reported and can be removed`, (t) => {
      const { open, faults } = createWorld(t);
      let store = open();
      spaceOf(store, space).put(p1, keyOf('k'), bytesOf('a text'));
      store.close();
      faults!.rotRecord(space);

      store = open();
      const records = spaceOf(store, space);
      t.is(textOf(records.get(p1, keyOf('k'))), 'CORRUPT');
      t.deepEqual(readable(records.entries(p1, null, 10)), [[keyOf('k'), 'CORRUPT']]);
      t.is(records.nextPartition(null), p1);
      t.true(store.stats().corruptCount >= 2);
      t.true(records.remove(p1, keyOf('k')));
      t.is(records.get(p1, keyOf('k')), null);
      t.is(records.nextPartition(null), null);
      store.close();

      store = open();
      t.is(spaceOf(store, space).get(p1, keyOf('k')), null);
      store.discard();
    });
  }

  test(`${name}: the records, hints and notes tables have separate keys, but commit atomically`, (t) => {
    const { open } = createWorld(t);
    let store = open();
    const put = (round: number) => {
      for (const space of spaceNames) {
        spaceOf(store, space).put(p0, keyOf('k'), bytesOf(space + round));
      }
    };
    const values = () =>
      spaceNames.map((space) => textOf(spaceOf(store, space).get(p0, keyOf('k'))));
    const valuesOf = (round: number) => spaceNames.map((space) => space + round);
    put(1);
    t.deepEqual(values(), valuesOf(1));
    store.commit();
    t.is(store.stats().commitCount, 1);
    while (store.maintain(1));
    t.deepEqual(values(), valuesOf(1));
    store.hints.remove(p0, keyOf('k'));
    t.deepEqual(values(), ['records1', null, 'notes1']);
    if (isDurable) {
      store.commit();
      put(2);
      store.discard();
      store = open();
      t.deepEqual(values(), ['records1', null, 'notes1'], 'a commit is atomic');
      put(3);
      store.commit();
      const { commitNumber } = store;
      store.discard();
      store = open();
      t.deepEqual(values(), valuesOf(3));
      t.is(store.commitNumber, commitNumber, 'the commit number is preserved');
    }
    store.discard();
  });

  test(`${name}: removing a missing key writes nothing`, (t) => {
    const store = createWorld(t).open();
    store.put(p0, keyOf('k'), bytesOf('v'));
    store.remove(p0, keyOf('k'));
    store.commit();
    const { commitNumber } = store;
    for (const space of spaceNames) t.true(spaceOf(store, space).remove(p0, keyOf('k')));
    store.commit();
    t.is(store.commitNumber, commitNumber);
    while (store.maintain(1));
    store.remove(p0, keyOf('k'));
    store.commit();
    t.is(store.commitNumber, commitNumber);
    store.discard();
  });

  test(`${name}: entries() returns full pages even if most keys were removed`, (t) => {
    const store = createWorld(t).open();
    const keys = Array.from({ length: 60 }, (_, index) => keyOf(String.fromCharCode(index)));
    for (const key of keys) store.hints.put(p1, key, bytesOf('v'));
    store.commit();
    while (store.maintain(100));
    const isKept = (index: number) => index % 20 === 0 || index === 59;
    for (const [index, key] of keys.entries()) {
      if (!isKept(index)) store.hints.remove(p1, key);
      if (index % 7 === 0) store.commit();
      if (index % 30 === 0) store.maintain(5);
    }
    const wanted = keys.filter((_, index) => isKept(index));
    for (const pageSize of [1, 2, 3, 50]) {
      t.deepEqual(
        allEntries(store.hints, p1, pageSize).map(({ key }) => key),
        wanted,
      );
    }
    t.deepEqual(store.hints.entries(p1, null, 0), []);
    store.discard();
  });

  test(`${name}: nextPartition() finds the next non-empty partition, whether buffered or flushed`, (t) => {
    const store = createWorld(t).open();
    const last = partitionId(65_535);
    for (const partition of [last, partitionId(9), p0]) {
      store.put(partition, keyOf('k'), bytesOf('v'));
      store.commit();
      store.maintain(1);
    }
    store.notes.put(p1, keyOf('k'), bytesOf('v'));
    const all = (): number[] => [...partitionsOf(store)];
    t.deepEqual(all(), [0, 9, 65_535]);
    t.is(store.nextPartition(p1), partitionId(9));
    t.is(store.nextPartition(last), null);
    t.is(store.hints.nextPartition(null), null);
    t.deepEqual([...partitionsOf(store.notes)], [p1]);
    t.is(store.notes.nextPartition(p1), null);
    store.remove(p0, keyOf('k'));
    store.remove(last, keyOf('k'));
    t.deepEqual(all(), [9]);
    store.put(partitionId(200), keyOf('k'), bytesOf('v'));
    t.deepEqual(all(), [9, 200]);
    store.discard();
  });

  diskTest(`${name}: a full disk rejects puts and removals until space is freed`, (t) => {
    const { open, faults } = createWorld(t);
    let store = open();
    for (const space of spaceNames) spaceOf(store, space).put(p0, keyOf('k'), bytesOf('v'));
    store.close();
    faults!.setFull(true);
    store = open();
    t.true(store.stats().isReadOnly);
    for (const space of spaceNames) {
      const records = spaceOf(store, space);
      t.false(records.put(p0, keyOf('k'), bytesOf('w')));
      t.false(records.remove(p0, keyOf('k')));
      t.is(textOf(records.get(p0, keyOf('k'))), 'v');
      t.is(records.nextPartition(null), p0);
    }
    store.commit();
    faults!.setFull(false);
    while (store.stats().isReadOnly) store.maintain(1);
    for (const space of spaceNames) t.true(spaceOf(store, space).remove(p0, keyOf('k')));
    store.close();
    store = open();
    for (const space of spaceNames) t.is(spaceOf(store, space).nextPartition(null), null);
    store.discard();
  });

  test(`${name}: put() rejects an empty record`, (t) => {
    const store = createWorld(t).open();
    t.throws(() => store.put(p0, keyOf('k'), new Uint8Array(0)));
    t.throws(() => store.notes.put(p0, keyOf('k'), new Uint8Array(0)));
    store.discard();
  });

  test(`${name}: stats() counts commits, puts, gets and buffered bytes`, (t) => {
    const store = createWorld(t).open();
    t.like(store.stats(), { commitCount: 0, putCount: 0, getCount: 0, bufferedBytes: 0 });
    store.commit();
    t.is(store.stats().commitCount, 0, 'an empty commit is not counted');
    store.put(p0, keyOf('k'), bytesOf('12345'));
    store.get(p0, keyOf('k'));
    t.like(store.stats(), { bufferedCount: 1, bufferedBytes: 6 });
    store.commit();
    t.like(store.stats(), {
      commitCount: 1,
      putCount: 1,
      getCount: 1,
      corruptCount: 0,
      isReadOnly: false,
    });
    store.discard();
  });

  test(`${name}: reads and writes throw after discard()`, (t) => {
    const store = createWorld(t).open();
    store.discard();
    t.throws(() => store.put(p0, keyOf('k'), bytesOf('v')));
    t.throws(() => store.get(p0, keyOf('k')));
    t.throws(() => store.hints.remove(p0, keyOf('k')));
    t.throws(() => store.notes.entries(p0, null, 1));
    t.throws(() => store.nextPartition(null));
  });

  test(`${name}: random operations give the same results as a Map-based model [slow]`, (t) => {
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const { open } = createWorld(t);
        const model = new Model();
        let store = open();
        for (const { kind, space, partition, key, value } of steps) {
          switch (kind) {
            case 'put':
              spaceOf(store, space).put(partition, key, bytesOf(value));
              model.put(space, partition, key, value);
              break;
            case 'remove':
              spaceOf(store, space).remove(partition, key);
              model.remove(space, partition, key);
              break;
            case 'commit':
              store.commit();
              model.commit();
              break;
            case 'maintain':
              store.maintain(2);
              break;
            case 'reopen':
              if (value.length % 2 === 0) store.discard();
              else {
                store.close();
                model.commit();
              }
              store = open();
              model.reopen(isDurable);
              break;
          }
          t.is(textOf(spaceOf(store, space).get(partition, key)), model.get(space, partition, key));
          for (const order of keyOrders) {
            const page = spaceOf(store, space).entries(partition, key, 2, order);
            const wanted = model.entriesAfter(space, partition, key, order).slice(0, 2);
            t.deepEqual(readable(page), wanted);
            const upToKey = spaceOf(store, space).entries(partition, null, 1000, order, key);
            const all = model.entriesAfter(space, partition, null, order);
            const isUpToKey = ([other]: (typeof all)[number]) => !isBefore(key, other, order);
            t.deepEqual(readable(upToKey), all.filter(isUpToKey));
          }
        }
        for (const space of spaceNames) {
          const records = spaceOf(store, space);
          for (const partition of [p0, p1]) {
            for (const order of keyOrders) {
              const wanted = model.entriesAfter(space, partition, null, order);
              t.deepEqual(readable(allEntries(records, partition, 3, order)), wanted);
            }
          }
          t.deepEqual([...partitionsOf(records)], model.partitions(space));
        }
        store.discard();
      }),
      { numRuns: 60 },
    );
  });
}

const step = fc.record({
  kind: fc.oneof(
    { weight: 5, arbitrary: fc.constant('put' as const) },
    { weight: 2, arbitrary: fc.constantFrom('remove', 'commit') },
    { weight: 1, arbitrary: fc.constantFrom('maintain', 'reopen') },
  ),
  space: fc.constantFrom(...spaceNames),
  partition: fc.constantFrom(p0, p1),
  key: fc.integer({ min: 0, max: 7 }).map((byte) => keyOf(String.fromCharCode(byte * 34))),
  value: fc.string({ minLength: 1, maxLength: 8 }),
});

/** The simplest store that fulfils the contract: two maps. */
class Model {
  private committed = new Map<string, string>();
  private latest = new Map<string, string>();

  put(space: SpaceName, partition: PartitionId, key: RecordKey, value: string): void {
    this.latest.set(`${space}/${partition}/${key}`, value);
  }

  remove(space: SpaceName, partition: PartitionId, key: RecordKey): void {
    this.latest.delete(`${space}/${partition}/${key}`);
  }

  get(space: SpaceName, partition: PartitionId, key: RecordKey): string | null {
    return this.latest.get(`${space}/${partition}/${key}`) ?? null;
  }

  commit(): void {
    this.committed = new Map(this.latest);
  }

  reopen(isDurable: boolean): void {
    if (!isDurable) this.committed.clear();
    this.latest = new Map(this.committed);
  }

  entriesAfter(
    space: SpaceName,
    partition: PartitionId,
    after: RecordKey | null,
    order: KeyOrder = 'ascending',
  ): [RecordKey, string][] {
    const sign = order === 'ascending' ? 1 : -1;
    const prefix = `${space}/${partition}/`;
    return [...this.latest]
      .filter(([name]) => name.startsWith(prefix))
      .map(([name, value]): [RecordKey, string] => [keyOf(name.slice(prefix.length)), value])
      .filter(([key]) => after === null || (sign > 0 ? key > after : key < after))
      .sort(([a], [b]) => (a < b ? -sign : sign));
  }

  partitions(space: SpaceName): PartitionId[] {
    return [p0, p1].filter((partition) => this.entriesAfter(space, partition, null).length > 0);
  }
}

function allEntries(
  space: RecordSpace,
  partition: PartitionId,
  pageSize: number,
  order: KeyOrder = 'ascending',
): StoreEntry[] {
  const all: StoreEntry[] = [];
  for (;;) {
    const page = space.entries(partition, all.at(-1)?.key ?? null, pageSize, order);
    all.push(...page);
    if (page.length < pageSize) return all;
  }
}

function keysOf(space: RecordSpace, partition: PartitionId): string[] {
  return allEntries(space, partition, 10).map(({ key }) => key);
}

function* partitionsOf(space: RecordSpace): Generator<PartitionId> {
  let partition = space.nextPartition(null);
  for (; partition !== null; partition = space.nextPartition(partition)) yield partition;
}

function readable(entries: readonly StoreEntry[]): [RecordKey, string | null][] {
  return entries.map(({ key, record }) => [key, textOf(record)]);
}
