/** The part of the store contract that compares scans, listings and batched gets with a model. */
import type { ExecutionContext, TestFn } from 'ava';
import { isBefore, keyOrders, type RecordKey } from '../../lib/core/base/address.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import { sizeOfEntry } from '../../lib/core/store/outline.ts';
import type {
  BatchReader,
  PartitionEntry,
  PartitionKey,
  PartitionStore,
  StoreScan,
} from '../../lib/core/store/partition-store.ts';
import { seed } from '../helpers/runner/seed.ts';
import { bytesOf, keyOf, partitionId, textOf } from '../helpers/store/store-fixture.ts';

const partitions = [0, 1, 2, 65_535].map(partitionId);

type Model = Map<string, PartitionKey & { readonly text: string }>;

const nameOf = ({ partition, key }: PartitionKey): string => `${partition}/${key}`;

/** Keys contain invalid UTF-8 and the separators of the statements' results. */
function drawKey(random: Prng): RecordKey {
  return keyOf(Array.from({ length: random.int(5) }, () => random.pick([...'\0,1;\xff'])).join(''));
}

/** One partition has most of the keys, so that a scan must read it repeatedly. */
function drawLocation(random: Prng): PartitionKey {
  return {
    partition: random.chance(0.5) ? partitions[1]! : random.pick(partitions),
    key: drawKey(random),
  };
}

function describe(reader: BatchReader, entries: readonly PartitionEntry[]): string[] {
  return reader
    .readRecords(entries)
    .map((record, index) => `${nameOf(entries[index]!)} ${textOf(record)}`);
}

function checkReads(t: ExecutionContext, store: PartitionStore, model: Model, random: Prng): void {
  const scan: StoreScan = {
    partitions: partitions.filter(() => random.chance(0.7)),
    from: drawKey(random),
    to: random.chance(0.4) ? keyOf('\xff'.repeat(5)) : drawKey(random),
    order: random.pick(keyOrders),
    countMax: random.pick([0, 1, 3, 10, 20, 60, 1000]),
  };
  const expected = [...model.values()]
    .filter(
      ({ partition, key }) =>
        scan.partitions.includes(partition) && key >= scan.from && key < scan.to,
    )
    .sort((a, b) => {
      if (a.key === b.key)
        return (a.partition - b.partition) * (scan.order === 'ascending' ? 1 : -1);
      return isBefore(a.key, b.key, scan.order) ? -1 : 1;
    })
    .slice(0, scan.countMax)
    .map((entry) => `${nameOf(entry)} ${entry.text}`);
  t.is(describe(store, store.scanOutlines(scan)).join(), expected.join());

  const keys = Array.from({ length: random.int(12) }, () => drawLocation(random));
  t.is(
    store
      .getOutlines(keys)
      .map((entry) => entry && describe(store, [entry]))
      .join(),
    keys
      .map(nameOf)
      .map((name) => (model.has(name) ? `${name} ${model.get(name)!.text}` : null))
      .join(),
  );
}

function checkListings(
  t: ExecutionContext,
  store: PartitionStore,
  model: Model,
  random: Prng,
): void {
  const { partition } = drawLocation(random);
  const drawBound = () => (random.chance(0.3) ? null : drawKey(random));
  const [after, through] = [drawBound(), drawBound()];
  const [order, countMax] = [random.pick(keyOrders), random.pick([0, 1, 3, 20, 1000])];
  const expected = [...model.values()]
    .filter((entry) => entry.partition === partition)
    .filter(({ key }) => after === null || isBefore(after, key, order))
    .filter(({ key }) => through === null || !isBefore(through, key, order))
    .sort((a, b) => (isBefore(a.key, b.key, order) ? -1 : 1))
    .slice(0, countMax);
  const page = [partition, after, countMax, order, through] as const;
  const [records, outlines] = [store.entries(...page), store.outlines.entries(...page)];
  t.is(
    records.map(({ key, record }) => [key, textOf(record)]).join(),
    expected.map(({ key, text }) => [key, text]).join(),
  );
  t.is(
    outlines.map((entry) => [entry.key, sizeOfEntry(entry)]).join(),
    expected.map(({ key, text }) => [key, text.length]).join(),
  );
}

/** Registers the test. A store with a write buffer should flush after a few hundred keys. */
export function readContract(
  test: TestFn,
  name: string,
  open: (t: ExecutionContext) => PartitionStore,
): void {
  test(`scans and batched gets of the ${name} match a model while keys are written and removed`, (t) => {
    t.log(`RINGLET_SEED=${seed}`);
    const random = new Prng(seed);
    const store = open(t);
    const model: Model = new Map();
    for (let step = 0; step < 3000; step++) {
      if (model.size > 0 && random.chance(step < 2000 ? 0.1 : 0.8)) {
        const removed = random.pick([...model.values()]);
        store.remove(removed.partition, removed.key);
        model.delete(nameOf(removed));
      } else {
        const location = drawLocation(random);
        const text = `${step}`.padEnd(random.pick([8, 8, 8, 300, 300, 5000]), ';');
        store.put(location.partition, location.key, bytesOf(text));
        model.set(nameOf(location), { ...location, text });
      }
      if (step % 7 === 0) store.commit();
      if (step % 10 === 0) checkReads(t, store, model, random);
      if (step % 10 === 5) checkListings(t, store, model, random);
    }
    store.discard();
  });
}
