/**
 * Shows how to test a custom merge function, using a shopping cart (Dynamo §4.4). The simulator
 * finds a failing seed for each incorrect merge, and none for the correct one.
 */
import test from 'ava';
import { describeFailure, json, type SimulateReport, simulate } from '../../lib/simulator.ts';

/** The quantity of each item. */
type Cart = Readonly<Record<string, number>>;

type Merge = (siblings: readonly Cart[]) => Cart;

/** Wrong: keeps one of the carts. Items that only the others have are lost. */
const takeLargest: Merge = (siblings) =>
  siblings.reduce((largest, cart) =>
    Object.keys(cart).length > Object.keys(largest).length ? cart : largest,
  );

/**
 * Wrong, and harder to see: it adds the counts, so items that two carts have in common count twice.
 */
const addUp: Merge = (siblings) => combine(siblings, (a, b) => a + b);

/** Right for carts from which nothing is removed: the higher count of an item is the newer one. */
const takeFurthest: Merge = (siblings) => combine(siblings, Math.max);

function combine(siblings: readonly Cart[], join: (a: number, b: number) => number): Cart {
  const merged: Record<string, number> = {};
  for (const cart of siblings) {
    for (const [item, count] of Object.entries(cart)) merged[item] = join(merged[item] ?? 0, count);
  }
  return merged;
}

/**
 * Fills one cart from several sessions under faults, and checks that no acknowledged item is lost.
 */
function tryMerge(resolve: Merge, seeds: number): Promise<SimulateReport> {
  const options = { codec: json<Cart>(), resolve };
  return simulate({
    seeds,
    nodes: 5,
    sessions: 3,
    workload: async (_cluster, { sessions }) => {
      const sure: string[] = [];
      const tried: string[] = [];
      const fill = async ({ index, random, bucket, sleep }: (typeof sessions)[number]) => {
        const carts = bucket('carts', options);
        for (let count = 0; count < 4; count++) {
          await sleep(random.int(100));
          const item = `item ${index}.${count}`;
          tried.push(item);
          const put = (cart: Cart = {}) => ({ ...cart, [item]: 1 });
          // A failed write may still have been applied.
          await carts.update('cart:42', put).then(
            () => sure.push(item),
            () => {},
          );
        }
      };
      await Promise.all(sessions.map(fill));
      return { sure, tried };
    },
    check: async (cluster, { sure, tried }) => {
      const { value = {} } = await cluster.bucket('carts', options).get('cart:42');
      for (const item of sure) if (!(item in value)) throw new Error(`${item} is lost`);
      for (const [item, count] of Object.entries(value)) {
        if (!tried.includes(item)) throw new Error(`${item} was never added`);
        if (count !== 1) throw new Error(`${item} was added once but appears ${count} times`);
      }
    },
  });
}

for (const [name, merge, finding] of [
  ['that keeps only the largest sibling', takeLargest, /is lost/],
  ['that counts shared items twice', addUp, /appears \d times/],
] as const) {
  test(`the simulator finds a failing seed for a cart merge ${name}`, async (t) => {
    const { failures } = await tryMerge(merge, 20);
    t.is(failures.length, 1);
    const [failure] = failures;
    t.regex(String(failure!.error), finding);
    t.is(failure!.phase, 'check');
    t.true(failure!.isReproducible);
    t.log(describeFailure(failure!));
  });
}

test('the simulator finds no failing seed for a correct cart merge [slow]', async (t) => {
  const report = await tryMerge(takeFurthest, 20);
  t.deepEqual(report.failures, []);
  t.is(report.seeds, 20);
  t.true(Object.keys(report.faults).length > 10, 'many kinds of faults were injected');
});
