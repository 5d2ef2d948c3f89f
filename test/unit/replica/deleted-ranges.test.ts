/** Tests scans that skip ranges of tombstones, compared with the full contents of the store. */
import test from 'ava';
import { CountIndex } from '../../../actors/replica/count-index.ts';
import { DeletedRanges } from '../../../actors/replica/deleted-ranges.ts';
import type { HintTable } from '../../../actors/replica/hint-table.ts';
import { PageReader } from '../../../actors/replica/page-reader.ts';
import {
  type KeyOrder,
  keyAfter,
  keyOrders,
  type PartitionId,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { encodeVersionSet, NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { ActorId } from '../../../lib/core/clock/version-vector.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { createMemoryImage, openMemoryStore } from '../../../lib/core/store/memory-store.ts';

const END = '\x05' as RecordKey;

/** A bucket's keys, so a delete is a tombstone. */
const keyOf = (index: number) => `\x01b${String(index).padStart(4, '0')}` as RecordKey;

/** A node with the records of a few partitions. */
class Machine {
  readonly store = openMemoryStore({ incarnation: 1, image: createMemoryImage() });
  readonly deletedRanges = new DeletedRanges(this.store);
  readonly values = new Set<RecordKey>();
  /** Records that were read one after another. */
  readCount = 0;
  private readonly pages: PageReader;
  private readonly context = { probe: { buggify: () => false } } as unknown as Context;

  private readonly partitions: PartitionId[];

  constructor(partitionCount: number) {
    this.partitions = Array.from({ length: partitionCount }, (_, id) => id as PartitionId);
    const { store, deletedRanges } = this;
    this.pages = new PageReader({
      store: {
        readRecords: (entries) => store.readRecords(entries),
        scanOutlines: (scan) => {
          const entries = store.scanOutlines(scan);
          this.readCount += entries.length;
          return entries;
        },
      },
      hints: { hasAny: () => false } as unknown as HintTable,
      deletedRanges,
      countIndex: new CountIndex(store),
    });
  }

  private partitionOf(key: RecordKey): PartitionId {
    return this.partitions[Number(key.slice(2)) % this.partitions.length]!;
  }

  write(key: RecordKey, value: Uint8Array | null): void {
    const dot = { actor: 1 as ActorId, counter: 1 };
    const siblings = [{ ...dot, value, expiresMs: NO_EXPIRY }];
    const record = encodeVersionSet({
      lastWriterWins: false,
      replicationFactor: 1,
      vector: [dot],
      siblings,
    });
    this.store.put(this.partitionOf(key), key, record);
    this.deletedRanges.onChange(this.partitionOf(key), key, record);
    if (value === null) this.values.delete(key);
    else this.values.add(key);
  }

  /** Removes a tombstone permanently, as tombstone GC does. */
  collect(key: RecordKey): void {
    if (!this.values.has(key)) this.store.remove(this.partitionOf(key), key);
  }

  read(from: RecordKey, order: KeyOrder, countMax: number, partitions = this.partitions) {
    const wanted = { partitions, from, to: END, order, countMax };
    return this.pages.read(
      this.context,
      { ...wanted, bytesMax: 1000, content: 'values' as const, wallMs: 0 },
      true,
    );
  }

  /** The keys with values, page by page. */
  list(from: RecordKey, order: KeyOrder, countMax: number): RecordKey[] {
    const found: RecordKey[] = [];
    let wanted = {
      partitions: this.partitions,
      from,
      to: END,
      order,
      countMax,
      bytesMax: 1000,
      content: 'values' as const,
      wallMs: 0,
    };
    for (;;) {
      const { page } = this.pages.read(this.context, wanted, true);
      found.push(...page.keys.filter((key) => this.values.has(key)));
      if (page.through === null) return found;
      wanted =
        order === 'ascending'
          ? { ...wanted, from: keyAfter(page.through) }
          : { ...wanted, to: page.through };
    }
  }
}

for (const partitionCount of [1, 3]) {
  test(`a scan that skips tombstone ranges returns every live key after random deletes, writes and GC (partitions: ${partitionCount}) [slow]`, (t) => {
    const random = new Prng(1);
    const machine = new Machine(partitionCount);
    const count = 400;
    for (let round = 0; round < 300; round++) {
      // Deletes and new values often come in a row.
      const first = random.int(count);
      const length = random.int(random.chance(0.3) ? 150 : 4);
      const isDelete = random.chance(0.6);
      for (let index = first; index < Math.min(count, first + length); index++) {
        if (isDelete) machine.write(keyOf(index), null);
        else machine.write(keyOf(index), new Uint8Array(1));
        if (random.chance(0.1)) machine.collect(keyOf(random.int(count)));
      }
      const from = keyOf(random.chance(0.5) ? 0 : random.int(count));
      const order = random.pick(keyOrders);
      // A node is asked for varying sets of partitions, so their known ranges differ.
      machine.read(from, order, 1, [random.int(partitionCount) as PartitionId]);
      const wanted = [...machine.values].filter((key) => key >= from).sort();
      if (order === 'descending') wanted.reverse();
      t.deepEqual(machine.list(from, order, 1 + random.int(20)), wanted, `round ${round}`);
    }
  });

  test(`reading the first live key has a bounded cost however many tombstones precede it (partitions: ${partitionCount})`, (t) => {
    const machine = new Machine(partitionCount);
    const count = 1000;
    for (let index = 0; index < count; index++) machine.write(keyOf(index), new Uint8Array(1));
    machine.read(keyOf(0), 'ascending', 6);
    let readCountMax = 0;
    for (let index = 0; index < count - 1; index++) {
      machine.write(keyOf(index), null);
      machine.readCount = 0;
      const { page } = machine.read(keyOf(0), 'ascending', 6);
      readCountMax = Math.max(readCountMax, machine.readCount);
      if (!page.keys.includes(keyOf(index + 1))) t.fail(`${index + 1} is missing`);
    }
    t.true(readCountMax < 100, `${readCountMax} records were read`);
  });
}
