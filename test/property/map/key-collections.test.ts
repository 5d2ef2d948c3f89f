/** Compares the sorted collections of keys and ranges with plain arrays. */
import test from 'ava';
import { keyAfter, type RecordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { SortedMap } from '../../../lib/core/base/sorted-map.ts';
import type { KeyRange } from '../../../lib/maps/contract/format/key-ranges.ts';
import { RangeSet } from '../../../lib/maps/contract/format/range-set.ts';
import { RangeIndex } from '../../../lib/maps/sequencer/tracking/range-index.ts';
import { seed } from '../../helpers/runner/seed.ts';

/** Each bound of a range is one of these keys, many of which are prefixes of others. */
const keys = ['a', 'aa', 'aab', 'ab', 'aba', 'abb', 'b', 'ba', 'bab', 'c'].flatMap((key) => [
  key as RecordKey,
  keyAfter(key),
]);

const has = (ranges: readonly KeyRange[], key: RecordKey) =>
  ranges.some(({ from, to }) => from <= key && key < to);
const keysIn = (ranges: readonly KeyRange[]) => keys.filter((key) => has(ranges, key));

/** The ranges include empty and inverted ones. */
function drawRanges(random: Prng): KeyRange[] {
  return Array.from({ length: random.int(6) }, () => {
    const at = random.int(keys.length);
    return { from: keys[at]!, to: keys[at + random.pick([-1, 0, 1, 1, 2, 3, 7])] ?? keys[at]! };
  });
}

test(`SortedMap agrees with a model (seed ${seed})`, (t) => {
  const random = new Prng(seed);
  const [map, model] = [new SortedMap<string, number>(), new Map<string, number>()];
  const drawKey = () => String(random.int(3000));
  for (let round = 0; round < 100; round++) {
    const sorted = [...model.keys()].sort();
    for (const [from, to] of [
      ['', 'z'],
      [drawKey(), drawKey()],
    ] as const) {
      const values = sorted.filter((key) => from <= key && key < to).map((key) => model.get(key));
      t.is([...map.between(from, to)].join(), values.join());
      t.is([...map.between(from, to, true)].join(), values.reverse().join());
      t.is(map.get(from), model.get(from));
    }
    for (let count = 0; count < round; count++) {
      const [key, value] = [drawKey(), random.int(1e6)];
      for (const one of [map, model]) one.set(key, value);
      const deleted = drawKey();
      if (count % 3 === 0) for (const one of [map, model]) one.delete(deleted);
    }
  }
  t.is([...map.entries()].join(), [...model].join());
  // These ranges start and end at every boundary between two chunks.
  const sorted = [...model.keys()].sort();
  for (const [at, key] of sorted.entries())
    for (const isDescending of [false, true])
      t.is(
        [...map.between(key, sorted[at + 1] ?? 'z', isDescending)].join(),
        String(model.get(key)),
      );
});

test(`RangeSet agrees with a model (seed ${seed})`, (t) => {
  const random = new Prng(seed);
  for (let round = 0; round < 1000; round++) {
    const [ranges, others] = [drawRanges(random), drawRanges(random)];
    const set = new RangeSet(ranges);
    t.is(keys.filter((key) => set.has(key)).join(), keysIn(ranges).join());
    t.is(keysIn(set.toArray()).join(), keysIn(ranges).join());
    t.is(
      set.overlaps(new RangeSet(others)),
      keysIn(others).some((key) => has(ranges, key)),
    );
    t.true(set.wide.every(({ from }, at) => at === 0 || set.wide[at - 1]!.to < from));
    for (const range of ranges) if (range.from < range.to) t.true(set.contains(range));
    for (const range of others)
      if (set.contains(range)) t.true(keysIn([range]).every((key) => has(ranges, key)));
  }
});

test(`RangeIndex agrees with a model (seed ${seed})`, (t) => {
  const random = new Prng(seed);
  const owners: { id: number; given: KeyRange[]; ranges: RangeSet }[] = [];
  const index = new RangeIndex<(typeof owners)[number]>();
  const idsOf = (found: typeof owners) =>
    found
      .map(({ id }) => id)
      .sort()
      .join();
  for (let id = 0; id < 2000; id++) {
    if (random.int(6) < owners.length)
      index.delete(owners.splice(random.int(owners.length), 1)[0]!);
    else {
      const given = drawRanges(random);
      owners.push({ id, given, ranges: new RangeSet(given) });
      index.add(owners.at(-1)!);
    }
    const others = drawRanges(random);
    t.is(
      idsOf([...index.overlapping(new RangeSet(others))]),
      idsOf(owners.filter(({ given }) => keysIn(others).some((key) => has(given, key)))),
    );
    const wanted = [random.pick(keys), random.pick(keys)];
    t.is(
      idsOf([...index.ownersOf(wanted)]),
      idsOf(owners.filter(({ given }) => wanted.some((key) => has(given, key)))),
    );
    t.is(
      index.isEmpty,
      owners.every(({ given }) => keysIn(given).length === 0),
    );
  }
});
