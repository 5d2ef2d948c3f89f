/** The modeled capacity of nodes under a closed-loop workload, in virtual time. */
import test from 'ava';
import { OpenLoop } from '../helpers/cluster/open-loop.ts';

const CAPACITY = 100;
const CLIENTS_PER_NODE = 12;
const uniform = { keyCount: 100_000, scanPercent: 0, setPercent: 50 };

function saturate(
  kind: 'map' | 'bucket',
  nodes: number,
  mix = uniform,
  durationMs = 2000,
  clientCount = CLIENTS_PER_NODE * nodes,
) {
  const load = new OpenLoop(kind, 1, { nodes });
  const { world } = load;
  world.setNodeCapacity(CAPACITY);
  // The nodes are idle at first, and must not save up that capacity.
  const startMs = world.nowMs + 1000;
  let count = 0;
  const next = (): void =>
    load.start(() => {
      count++;
      world.at(world.nowMs, next);
    }, mix);
  for (let client = 0; client < clientCount; client++) world.at(startMs, next);
  world.runUntil(startMs + durationMs);
  const seconds = durationMs / 1000;
  const rates = world.nodes.map((node) => world.cell(node).meter.operationCount / seconds);
  return { world, rates, throughput: count / seconds };
}

for (const [kind, operationsPerRequest] of [
  ['map', 2.5],
  ['bucket', 3.5],
] as const) {
  test(`saturated nodes spend their capacity on the requests of a ${kind}, and stay up`, (t) => {
    const { world, throughput } = saturate(kind, 3, uniform, 4000);
    const efficiency = (throughput * operationsPerRequest) / (3 * CAPACITY);
    t.true(efficiency > 0.9 && efficiency < 1.1, `${efficiency}`);
    for (const node of world.nodes) {
      const { counters, peers } = world.node(node);
      t.is(counters.hedgeCount, 0);
      t.true(peers.every(({ downCount }) => downCount === 0));
    }
  });

  test(`a ${kind} scales with its nodes, and keeps all of them busy [slow]`, (t) => {
    const { throughput, rates } = saturate(kind, 12);
    t.true(throughput >= 3.4 * saturate(kind, 3).throughput);
    t.true(Math.min(...rates) > 0.9 * CAPACITY, `${rates}`);
  });
}

test('a hot key saturates only its replicas', (t) => {
  const { rates } = saturate('map', 6, { ...uniform, keyCount: 1, setPercent: 5 });
  t.is(rates.filter((rate) => rate > 0.9 * CAPACITY && rate < 1.1 * CAPACITY).length, 3);
  t.is(rates.filter((rate) => rate === 0).length, 3);
});

test('the replica that no quorum needs does not fall behind on direct writes', (t) => {
  const { world, rates, throughput } = saturate(
    'map',
    8,
    { ...uniform, keyCount: 6, setPercent: 100 },
    6000,
  );
  const stored = rates.reduce((sum, rate) => sum + rate, 0);
  t.true(stored >= 0.98 * 3 * throughput, `${rates} for ${throughput} writes per second`);
  for (const node of world.nodes) t.true(world.cell(node).mailbox.count <= 8 * CLIENTS_PER_NODE);
});

test('a large round of direct writes does not make saturated nodes appear unresponsive', (t) => {
  const { throughput } = saturate('map', 3, { ...uniform, setPercent: 100 }, 6000, 200);
  t.true(Math.abs(throughput / CAPACITY - 1) < 0.1, `${throughput}`);
});
