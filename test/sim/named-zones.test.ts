/** Zones with their own names and unequal latencies, in virtual time. */
import test from 'ava';
import { string } from '../../lib/core/base/codecs.ts';
import { latencyBetween } from '../../lib/core/config/zone-latency.ts';
import {
  SimulatedCluster,
  type SimulatedClusterOptions,
} from '../../lib/simulator/model-host/simulated-cluster.ts';

const zones = ['us', 'eu', 'ap'];
const zoneLatencyMs = { 'us:eu': 10, 'ap:us': 110, 'eu:ap': 90 };
const keys = ['k0', 'k1', 'k2', 'k3', 'k4', 'k5'];

function open(options: SimulatedClusterOptions = {}): SimulatedCluster {
  return SimulatedCluster.open({ nodes: 6, partitions: 8, zones, zoneLatencyMs, ...options });
}

async function timed(cluster: SimulatedCluster, request: Promise<unknown>): Promise<number> {
  const beganMs = cluster.nowMs;
  await cluster.settle(request);
  return cluster.nowMs - beganMs;
}

test('a quorum takes one round trip to the nearest zones that complete it', async (t) => {
  const cluster = open();
  for (const [location, nearMs, farMs] of [
    ['us', 20, 220],
    ['eu', 20, 180],
    ['ap', 180, 220],
  ] as const) {
    const notes = cluster.bucket(location, { codec: string, location });
    for (const key of keys) {
      t.is(await timed(cluster, notes.put(key, 'text')), nearMs);
      t.is(await timed(cluster, notes.get(key)), nearMs);
      t.is(await timed(cluster, notes.get(key, { r: 3 })), farMs);
      t.is(await timed(cluster, notes.get(key, { local: true })), 0);
    }
  }
  for (const node of cluster.world.nodes) {
    t.like(cluster.world.node(node).counters, { fallbackCount: 0, hedgeCount: 0 });
  }
});

test('a write from a zone without a replica is forwarded to the nearest zone', async (t) => {
  const cluster = open({ replication: { n: 2, r: 1, w: 1 } });
  const notes = cluster.bucket('notes', { codec: string, location: 'us' });
  // A named coordinator overrides the location, so the response reaches the client without delay.
  for (const [options, forwardedMs] of [
    [{}, 20],
    [{ coordinator: 'us' }, 10],
  ] as const) {
    const times = new Set<number>();
    for (let key = 0; key < 30; key++)
      times.add(await timed(cluster, notes.put(`${key}`, '', options)));
    t.deepEqual(times, new Set([0, forwardedMs]));
  }
});

test('a read is hedged to the distant zone if the near one does not respond', async (t) => {
  const cluster = open();
  cluster.node('eu').pause();
  const tookMs = await timed(cluster, cluster.bucket('notes', { location: 'us' }).get('k'));
  t.true(tookMs >= 220 && tookMs < 300, `${tookMs} ms`);
});

test('network faults treat a zone like the list of its nodes', async (t) => {
  const [named, listed] = [open().network, open().network];
  await named.partition([['us', 'a', 'b']]);
  await listed.partition([['a', 'd', 'b']]);
  await named.block(['eu'], ['ap']);
  await listed.block(['b', 'e'], ['c', 'f']);
  await named.rule('drop', { from: ['ap'] }, { type: 'drop' });
  await listed.rule('drop', { from: ['c', 'f'] }, { type: 'drop' });
  await named.link('us', 'us').set({ loss: 0.5 });
  await listed.link('a', 'd').set({ loss: 0.5 });
  await listed.link('d', 'a').set({ loss: 0.5 });
  t.deepEqual(await named.faults(), await listed.faults());
  await t.throwsAsync(named.partition([['mars']]), { message: /a zone \(us, eu, ap\)/ });
});

test('a zone coordinates requests until all of its nodes are down', async (t) => {
  const cluster = open();
  const get = () => cluster.settle(cluster.bucket('notes').get('k', { coordinator: 'eu' }));
  cluster.node('b').kill();
  await get();
  cluster.node('eu').kill();
  await t.throwsAsync(get(), { code: 'RINGLET_UNAVAILABLE', message: /zone "eu", is down/ });
  t.throws(() => cluster.node('eu').stats(), { message: /single node.*b, e/s });
});

test("a pair's latency overrides a zone's, which overrides the default", (t) => {
  const { config } = open({
    zones: [...zones, 'constructor'],
    zoneLatencyMs: { '*': 5, ap: 100, eu: 30, 'us:ap': 0 },
  });
  const between = (pair: string) =>
    latencyBetween(config, ...(pair.split(':') as [string, string]));
  t.deepEqual(
    ['ap:us', 'eu:ap', 'us:eu', 'us:constructor', 'ap:ap'].map(between),
    [0, 100, 30, 5, 0],
  );
  t.is(latencyBetween(open().config, 'us', 'later'), 110);
});

test('racks place nodes in named zones', (t) => {
  const nodes = ['ap', 'ap', 'us', 'eu'].map((rack, index) => ({ id: `n${index}`, rack }));
  t.deepEqual(
    open({ nodes }).config.nodes.map(({ rack }) => rack),
    ['zone:ap', 'zone:ap', 'zone:us', 'zone:eu'],
  );
  t.throws(() => open({ nodes: nodes.slice(0, 3) }), { message: /use all of them/ });
});

test('invalid names and latencies are rejected', (t) => {
  const cases: [object, RegExp][] = [
    [{ zones: [] }, /array of names/],
    [{ zones: 'us,eu' }, /array of names/],
    [{ zones: ['US', 'eu'] }, /lowercase/],
    [{ zones: ['all', 'eu'] }, /other than "all"/],
    [{ zones: ['eu', 'eu'] }, /appears twice/],
    [{ zones: ['a', 'b'] }, /also the ID of a node/],
    [{ zones: undefined }, /at least two zones/],
    [{ zoneLatencyMs: { 'us:eu': 1 } }, /us and ap is not set/],
    [{ zoneLatencyMs: { 'us-eu': 1 } }, /such as "us:eu"/],
    [{ zoneLatencyMs: { 'us:us': 1 } }, /different zones/],
    [{ zoneLatencyMs: { 'us:eu': 1, 'eu:us': 2 } }, /set twice/],
    [{ zoneLatencyMs: { '*': 251 } }, /from 0 to 250/],
    [{ zoneLatencyMs: [1, 2, 3] }, /an object such as/],
  ];
  for (const [options, message] of cases) {
    t.throws(() => open(options), { code: 'RINGLET_OPTION_INVALID', message });
  }
});
