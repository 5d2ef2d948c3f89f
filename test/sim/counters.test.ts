/**
 * Tests counters with concurrent writers under faults (invariant I9). Every acknowledged increment
 * is counted exactly once.
 */
import test from 'ava';
import { Counters, describeFailure, simulate } from '../../lib/simulator.ts';

const SEED_COUNT = 20;
const ADDITION_COUNT = 6;

test('counters neither lose nor duplicate an increment under random faults [slow]', async (t) => {
  const report = await simulate({
    seeds: SEED_COUNT,
    nodes: 5,
    sessions: 3,
    workload: async (_cluster, { sessions }) => {
      // Each addition sets a bit of its own, so the sum tells which additions counted.
      const sure: number[] = [];
      const possible: number[] = [];
      const count = async (session: (typeof sessions)[number]) => {
        const visits = new Counters(session, 'visits', { timeoutMs: 200 });
        const additions = Array.from({ length: ADDITION_COUNT }, async (_, index) => {
          const bit = 2 ** (session.index * ADDITION_COUNT + index);
          await session.sleep(session.random.int(1000));
          await visits.add('home', bit).then(
            () => sure.push(bit),
            (error) => {
              if (!error.definite) possible.push(bit);
            },
          );
        });
        await Promise.all(additions);
      };
      await Promise.all(sessions.map(count));
      return { sure, possible };
    },
    check: async (cluster, { sure, possible }) => {
      const sum = await new Counters(cluster, 'visits').get('home');
      const counted = Array.from({ length: 3 * ADDITION_COUNT }, (_, index) => 2 ** index).filter(
        (bit) => Math.floor(sum / bit) % 2 === 1,
      );
      for (const bit of sure) if (!counted.includes(bit)) throw new Error(`${bit} is lost`);
      for (const bit of counted) {
        if (!sure.includes(bit) && !possible.includes(bit))
          throw new Error(`increment ${bit} was counted but cannot have been applied`);
      }
      if (sum >= 2 ** (3 * ADDITION_COUNT)) throw new Error(`${sum} is more than was added`);
    },
  });
  t.deepEqual(report.failures.map(describeFailure), []);
  t.is(report.seeds, SEED_COUNT);
  t.true(Object.keys(report.faults).length > 10, 'many kinds of faults were injected');
});
