/** Tests the record count that a node reports before and after it has scanned its store. */
import test from 'ava';
import { RecordCount } from '../../../actors/replica/record-count.ts';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { createMemoryImage, openMemoryStore } from '../../../lib/core/store/memory-store.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';

const PARTITION_COUNT = 8;
const record = (size: number) => new Uint8Array(size).fill(1);

/** A node that can be restarted with the same store. */
class Machine {
  /** The totals that the Merkle trees have read from the store. */
  readonly trees = { size: { count: 0, bytes: 0 }, completeCount: 0 };
  private readonly image = createMemoryImage();
  private store = this.openStore();
  count = this.openCount();

  private openStore() {
    return openMemoryStore({ incarnation: 1, image: this.image });
  }

  private openCount(): RecordCount {
    const { trees, store } = this;
    return new RecordCount({ store, trees, partitionCount: PARTITION_COUNT });
  }

  /** Writes and commits a record of `size` bytes. */
  put(key: string, size: number): void {
    const place = [0 as PartitionId, key as RecordKey] as const;
    const before = this.store.get(...place);
    this.store.put(...place, record(size));
    this.count.onChange(before, record(size));
    this.store.commit();
  }

  restart(how: 'closed' | 'killed'): void {
    if (how === 'closed') {
      this.count.close();
      this.store.close();
    } else this.store.discard();
    this.trees.completeCount = 0;
    this.store = this.openStore();
    this.count = this.openCount();
  }
}

test('the record count is exact after a clean restart', (t) => {
  const machine = new Machine();
  t.deepEqual(machine.count.counters, { recordCount: 0, recordBytes: 0, uncountedCount: 0 });
  machine.put('a', 10);
  machine.put('b', 20);
  machine.put('a', 15);
  const exact = { recordCount: 2, recordBytes: 35, uncountedCount: 0 };
  t.deepEqual(machine.count.counters, exact);
  machine.restart('closed');
  t.deepEqual(machine.count.counters, exact);
  machine.restart('closed');
  t.deepEqual(
    machine.count.counters,
    exact,
    'the count stays exact after a restart without writes',
  );
});

test('after a crash, the record count is flagged as approximate until the store is scanned', (t) => {
  const machine = new Machine();
  for (let index = 0; index < 1000; index++) machine.put(`k${index}`, 10);
  machine.restart('killed');
  const { recordCount, recordBytes, uncountedCount } = machine.count.counters;
  t.true(recordCount > 975 && recordCount <= 1000, `${recordCount}`);
  t.is(recordBytes, 10 * recordCount);
  t.is(uncountedCount, PARTITION_COUNT);
  machine.trees.completeCount = 3;
  t.is(machine.count.counters.uncountedCount, 5);
  Object.assign(machine.trees, { size: { count: 1000, bytes: 10_000 }, completeCount: 8 });
  const exact = { recordCount: 1000, recordBytes: 10_000, uncountedCount: 0 };
  t.deepEqual(machine.count.counters, exact);

  machine.restart('closed');
  t.deepEqual(machine.count.counters, exact);
  machine.put('more', 5);
  machine.restart('killed');
  t.is(machine.count.counters.uncountedCount, 8, 'a write invalidates the saved count');
});

test('overwriting a corrupt record flags the record count as approximate', (t) => {
  const machine = new Machine();
  machine.put('a', 10);
  machine.count.onChange(CORRUPT, record(10));
  t.is(machine.count.counters.uncountedCount, PARTITION_COUNT);
});
