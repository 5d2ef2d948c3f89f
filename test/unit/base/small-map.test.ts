/** `SmallMap`, with `Map` as the oracle. */
import { fc, testProp } from '@fast-check/ava';
import { SmallMap } from '../../../lib/core/base/small-map.ts';
import '../../helpers/runner/same-cases.ts';

testProp(
  'a small map has the same entries in the same order as a Map',
  [fc.array(fc.tuple(fc.constantFrom('add', 'add', 'delete', 'clear'), fc.nat(5)))],
  (t, steps) => {
    const [small, map] = [new SmallMap<number, number>(), new Map<number, number>()];
    for (const [index, [action, key]] of steps.entries()) {
      t.deepEqual([small.has(key), small.get(key)], [map.has(key), map.get(key)]);
      if (action === 'delete') t.is(small.delete(key), map.delete(key));
      else if (action === 'clear') for (const one of [small, map]) one.clear();
      else if (!map.has(key)) {
        small.add(key, index);
        map.set(key, index);
      }
    }
    t.deepEqual([small.size, small.entries()], [map.size, [...map]]);
  },
  { seed: 4711 },
);
