/** Tests the task orders that the simulator's schedulers produce. */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import {
  createScheduler,
  type SchedulerOptions,
} from '../../../lib/simulator/model-host/world/scheduler.ts';

/** The orders in which a scheduler runs tasks that are all ready from the start, once each. */
function ordersOf(options: SchedulerOptions, lanes: readonly number[], seeds: number): Set<string> {
  const orders = new Set<string>();
  for (let seed = 0; seed < seeds; seed++) {
    const scheduler = createScheduler(options, new Prng(seed));
    const ready = [...lanes];
    const order: number[] = [];
    while (ready.length > 0) order.push(...ready.splice(scheduler.choose(ready), 1));
    orders.add(order.join(' '));
  }
  return orders;
}

test('the ordered scheduler runs tasks in the order in which they became ready', (t) => {
  t.deepEqual([...ordersOf({ type: 'ordered' }, [3, 1, 2], 20)], ['3 1 2']);
});

test('the random scheduler can produce every order, and is deterministic for a seed', (t) => {
  t.is(ordersOf({ type: 'random' }, [1, 2, 3, 4], 2000).size, 24);
  const draw = (seed: number) => {
    const scheduler = createScheduler({ type: 'random' }, new Prng(seed));
    return Array.from({ length: 50 }, () => scheduler.choose([1, 2, 3]));
  };
  t.deepEqual(draw(7), draw(7));
  t.notDeepEqual(draw(7), draw(8));
});

test('the priority scheduler without change points always picks the same ready task', (t) => {
  const scheduler = createScheduler(
    { type: 'priority', changePoints: 0, stepCount: 100 },
    new Prng(1),
  );
  const chosen = new Set(Array.from({ length: 100 }, () => scheduler.choose([5, 6, 7])));
  t.is(chosen.size, 1);
});

test('the priority scheduler switches tasks at most once per change point', (t) => {
  const counts = new Set<number>();
  for (let seed = 0; seed < 50; seed++) {
    const options: SchedulerOptions = { type: 'priority', changePoints: 2, stepCount: 100 };
    const scheduler = createScheduler(options, new Prng(seed));
    const order = Array.from({ length: 100 }, () => [5, 6, 7][scheduler.choose([5, 6, 7])]!);
    const changes = order.filter((lane, index) => index > 0 && lane !== order[index - 1]).length;
    t.true(changes <= 2, `seed ${seed}`);
    counts.add(changes);
  }
  t.true(counts.has(2), 'both change points are used');
});
