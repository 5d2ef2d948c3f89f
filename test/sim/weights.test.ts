/** A node with twice the weight of another gets twice as many requests. */
import test from 'ava';
import { Prng } from '../../lib/core/base/prng.ts';
import { COORDINATOR_WORK, REPLICA_WORK } from '../../lib/core/runtime/load.ts';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';

const READ_COUNT = 12_000;
const IN_FLIGHT = 12;

/** Returns the load of each node under random reads. */
async function workOf(weights: readonly number[], threads: number): Promise<number[]> {
  const nodes = weights.map((weight, index) => ({ id: `n${index}`, weight }));
  const fixture = new VirtualFixture({ seed: 3, nodes, threads });
  const random = new Prng(4);
  const read = async () => {
    for (let count = 0; count < READ_COUNT / IN_FLIGHT; count++) {
      await fixture.bucket.get(`k${random.int(5000)}`);
    }
  };
  await fixture.settle(Promise.all(Array.from({ length: IN_FLIGHT }, read)));
  const work = weights.map(() => 0);
  for (const { target } of fixture.sentOf('ClientGet')) work[target]! += COORDINATOR_WORK;
  for (const { target } of fixture.sentOf('ReplicaGet')) work[target]! += REPLICA_WORK;
  return work;
}

for (const threads of [1, 3]) {
  test(`a node of weight 2 serves about twice the read load of the others, on ${threads} thread(s) [slow]`, async (t) => {
    const [heavy, ...others] = await workOf([2, 1, 1, 1, 1, 1], threads);
    t.log(`${heavy} ${others}`);
    const mean = others.reduce((sum, work) => sum + work, 0) / others.length;
    const ratio = heavy! / mean;
    t.true(ratio > 1.7 && ratio < 2.3, `the ratio is ${ratio}, expected about 2`);
    t.true(Math.max(...others) / Math.min(...others) < 1.2, `${others}`);
  });
}
