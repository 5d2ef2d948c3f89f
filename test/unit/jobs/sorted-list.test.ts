/** The sorted list of the prefetch queue, compared with a sorted array. */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { SortedList } from '../../../lib/jobs/dispatch/sorted-list.ts';

interface Item {
  readonly rank: number;
}

test('a sorted list matches a stably sorted array after any additions and removals', (t) => {
  const random = new Prng(1);
  const list = new SortedList<Item>((one, other) => one.rank < other.rank);
  const model: Item[] = [];
  for (let step = 0; step < 6000; step++) {
    // The list alternately grows and drains, so that it is compacted and becomes empty.
    const addPercent = step % 1000 < 450 ? 75 : 20;
    if (model.length === 0 || random.int(100) < addPercent) {
      const item = { rank: random.int(40) };
      list.add(item);
      model.push(item);
      model.sort((one, other) => one.rank - other.rank);
    } else list.remove(model.splice(random.int(2) * random.int(model.length), 1)[0]!);
    const isEqual =
      list.size === model.length &&
      list.first === model[0] &&
      list.last === model.at(-1) &&
      model.every((item, index) => list.at(index) === item);
    if (!isEqual) t.fail(`The lists differ after step ${step}.`);
  }
  t.pass();
});
