/** Tests the steps of a walk over a set of partitions. */
import test from 'ava';
import { RecordWalk } from '../../../actors/replica/record-walk.ts';
import { allPartitions, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { openMemoryStore } from '../../../lib/core/store/memory-store.ts';
import { seed } from '../../helpers/runner/seed.ts';

const keyOf = (index: number) => `k${10_000 + index}` as RecordKey;
const allKeys = { after: null, through: null };

test('an interrupted walk visits each record once, even if partitions have the same keys', (t) => {
  t.log(`seed ${seed}`);
  const random = new Prng(seed);
  const store = openMemoryStore({ incarnation: 1 });
  const rows = Array.from({ length: 60 }, (_, index) => keyOf(index))
    .flatMap((key) => allPartitions(6).map((partition) => ({ key, partition })))
    .filter(() => random.chance(0.6));
  for (const { partition, key } of rows)
    store.put(partition, key, new Uint8Array(random.pick([1, 70_000])));
  for (let round = 0; round < 100; round++) {
    const partitions = allPartitions(6).filter(() => random.chance(0.6));
    const through = random.pick([null, keyOf(random.int(60))]);
    const walk = new RecordWalk(store, random.pick(['outlines', 'records'] as const));
    const visited: string[] = [];
    let after: RecordKey | null = null;
    do {
      after = walk.walk(partitions, { after, through }, 1 + random.int(8), ({ key, partition }) => {
        visited.push(`${key} ${partition}`);
        return random.chance(0.8);
      });
    } while (after !== null);
    const expected = rows
      .filter(({ key, partition }) => partitions.includes(partition) && key <= (through ?? key))
      .map(({ key, partition }) => `${key} ${partition}`);
    t.is(visited.join(), expected.join());
  }
});

test('a step ends after it has passed many rows of other partitions', (t) => {
  const store = openMemoryStore({ incarnation: 1 });
  for (let index = 0; index < 5000; index++)
    store.put(1 as PartitionId, keyOf(index), Uint8Array.of(1));
  store.commit();
  const last = new RecordWalk(store, 'outlines').walk(allPartitions(1), allKeys, 10, () => true);
  t.true(last !== null && last < keyOf(1000));
});

test('a walk reads large values one at a time', (t) => {
  const store = openMemoryStore({ incarnation: 1 });
  for (const partition of allPartitions(3))
    store.put(partition, keyOf(partition), new Uint8Array(2 ** 20));
  const counts: number[] = [];
  const readRecords = store.readRecords.bind(store);
  store.readRecords = (entries) => {
    counts.push(entries.length);
    return readRecords(entries);
  };
  new RecordWalk(store, 'records').walk(allPartitions(3), allKeys, 100, () => true);
  t.deepEqual(counts, [1, 1, 1]);
});
