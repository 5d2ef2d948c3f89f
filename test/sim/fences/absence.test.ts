/** After a crash, a key that a range read has shown as absent stays so, wherever its in-doubt write is copied. */
import test from 'ava';
import { exportLines } from '../../../lib/cluster/export.ts';
import { FENCE_PREFIX, isIndexKey } from '../../../lib/core/base/address.ts';
import { InDoubtFixture } from '../../helpers/cluster/in-doubt-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

/** Returns a cluster with the item "kept", in which only node c, which is down, has the item "ghost". */
async function open(options = {}): Promise<InDoubtFixture> {
  const fixture = new InDoubtFixture(options);
  await fixture.cluster.settle(fixture.map.set('kept', 1));
  await fixture.crashDuring('c', (map) => [map.set('ghost', 2)]);
  return fixture;
}

/** Lets anti-entropy copy the in-doubt write to all nodes, before the sequencer can delete it. */
async function spread(fixture: InDoubtFixture): Promise<void> {
  fixture.holdsComparison = true;
  fixture.cluster.node('c').restart();
  await fixture.spread('ghost');
}

test('an in-doubt write appears if no read has shown its key as absent', async (t) => {
  const fixture = await open();
  t.is(await fixture.get('kept'), 1);
  await fixture.heal();
  t.deepEqual(await fixture.keys(), ['ghost', 'kept']);
});

test('a write that an export of a majority has omitted does not appear later', async (t) => {
  const fixture = await open();
  const environment = Reflect.get(fixture.cluster, 'mapEnvironment');
  const lines = exportLines({ ...environment, countHints: async () => new Map() }, { r: 2 });
  t.like(await fixture.cluster.settle(listOf(lines)), { length: 1 });
  await fixture.heal();
  t.deepEqual(await fixture.keys(), ['kept']);
});

test('a void write is deleted before its partition returns to ordinary reads', async (t) => {
  const fixture = await open();
  t.deepEqual(await fixture.keys(), ['kept']);
  t.is(fixture.fencesAt('a').length, 1);
  await fixture.heal();
  t.deepEqual(await fixture.keys(), ['kept']);
  t.deepEqual(fixture.fencesAt('a'), []);
});

const reads: Record<string, (fixture: InDoubtFixture) => Promise<boolean>> = {
  get: (fixture) => fixture.map.has('ghost'),
  listing: async (fixture) => (await listOf(fixture.map.keys())).includes('ghost'),
  count: async (fixture) => (await fixture.map.count()) > 1,
  update: async (fixture) => (await fixture.map.update('ghost', (value) => value ?? 0)) !== 0,
};

for (const [name, isShown] of Object.entries(reads)) {
  test(`a void write that all replicas have is hidden from this call: ${name}`, async (t) => {
    const fixture = await open({ readsDirectly: true });
    await fixture.keys();
    await spread(fixture);
    t.false(await fixture.cluster.settle(isShown(fixture)));
  });
}

for (const isRecovered of [true, false]) {
  test(`a void write stays hidden on a full disk ${isRecovered ? 'after' : 'before'} recovery`, async (t) => {
    const fixture = await open();
    await fixture.keys();
    await spread(fixture);
    for (const id of 'abc') fixture.cluster.node(id).fillDisk();
    if (!isRecovered) fixture.restartProcess();
    t.is(await fixture.get('ghost'), undefined);
    t.deepEqual(await fixture.keys(), ['kept']);
    // Without all replicas, a get fails, and a listing returns what a majority has.
    fixture.cluster.node('c').crash();
    t.deepEqual(await fixture.keys(), ['kept']);
    await fixture.heal();
    t.deepEqual(await fixture.keys(), ['kept']);
  });
}

test('a listing succeeds if a full disk keeps its fence from being stored', async (t) => {
  const fixture = await open();
  await fixture.get('kept');
  for (const id of 'ab') fixture.cluster.node(id).fillDisk();
  t.deepEqual(await fixture.keys(), ['kept']);
  t.deepEqual(fixture.fencesAt('a'), []);
  await fixture.heal();
  t.deepEqual(await fixture.keys(), ['kept']);
});

test('a fence survives further crashes of processes that do not read its range', async (t) => {
  const fixture = await open();
  await fixture.keys();
  for (let count = 0; count < 3; count++) {
    fixture.restartProcess();
    await fixture.cluster.settle(fixture.cluster.map('other').get('key'));
  }
  await fixture.heal();
  t.deepEqual(await fixture.keys(), ['kept']);
});

test('a listing waits until its fence is stored', async (t) => {
  const fixture = await open();
  fixture.process.delays.request = (key) => (key.startsWith(FENCE_PREFIX) ? 500 : 0);
  await fixture.keys({ gte: 'x' });
  t.is(fixture.fencesAt('a').length, 1);
});

test('a fence applies after a restore in which all replicas have its void write', async (t) => {
  const fixture = await open();
  await fixture.keys();
  await spread(fixture);
  fixture.restartProcess({ restored: { hasEqualReplicas: true } });
  t.deepEqual(await fixture.keys(), ['kept']);
});

test('a new fence replaces an older one, and keeps voiding a write that it lists', async (t) => {
  const fixture = await open();
  await fixture.keys();
  const [first] = fixture.fencesAt('a');
  await spread(fixture);
  fixture.cluster.node('c').crash();
  fixture.restartProcess();
  t.deepEqual(await fixture.keys({ gte: 'k' }), ['kept']);
  await fixture.cluster.run(1000);
  t.is(fixture.fencesAt('a').length, 1);
  t.not(fixture.fencesAt('a')[0], first);
  t.is(await fixture.get('ghost'), undefined);
});

test('an older fence stays if the new ones cover only a part of it', async (t) => {
  const fixture = new InDoubtFixture();
  const { cluster } = fixture;
  await cluster.settle(fixture.map.set('kept', 1));
  await fixture.crashDuring('c', (map) => [map.set('ghost', 2)]);
  await fixture.keys();
  await cluster.settle(fixture.map.setMany(numbered(1500, 'm')));
  fixture.restartProcess();
  await fixture.keys({ gte: 'z' });
  await fixture.heal();
  t.is(await fixture.get('ghost'), undefined);
});

function numbered(count: number, prefix: string): (readonly [string, number])[] {
  return Array.from({ length: count }, (_, at) => [`${prefix}${10_000 + at}`, at] as const);
}

for (const reverse of [false, true]) {
  test(`a listing of several fences is complete${reverse ? ' in reverse' : ''} [slow]`, async (t) => {
    const fixture = new InDoubtFixture();
    const items = numbered(2500, 'k');
    await fixture.cluster.settle(fixture.map.setMany(items));
    const ghosts = items.filter((_, at) => at % 128 === 127).map(([key]) => `${key}+`);
    await fixture.crashDuring('c', (map) => ghosts.map((key) => map.set(key, 1)));
    const keys = items.map(([key]) => key);
    t.deepEqual(await fixture.keys({ reverse }), reverse ? keys.toReversed() : keys);
    t.is(fixture.fencesAt('a').length, 3);
    await fixture.heal();
    t.deepEqual(await fixture.keys(), keys);
  });
}

test('concurrent reads of nearby ranges share one fence', async (t) => {
  const fixture = await open();
  const counts = [...'zyxwvuts'].map((key) => fixture.map.count({ gte: key, lte: key }));
  await fixture.cluster.settle(Promise.all(counts));
  t.is(await fixture.cluster.settle(fixture.map.count({ lt: 'b' })), 0);
  t.is(fixture.fencesAt('a').length, 1);
});

for (const kind of ['delete', 'expiry']) {
  test(`an in-doubt ${kind} that a listing has shown survives the failure of its node`, async (t) => {
    const fixture = new InDoubtFixture();
    await fixture.cluster.settle(fixture.map.set('gone', 1));
    fixture.holdsComparison = true;
    const write = (map: typeof fixture.map) =>
      kind === 'delete' ? map.delete('gone') : map.set('gone', 2, { ttlMs: 1000 });
    await fixture.crashDuring('c', (map) => [write(map)], null);
    t.deepEqual(await fixture.keys(), []);
    fixture.cluster.node('c').crash();
    t.is(await fixture.get('gone'), undefined);
  });
}

test('a write that a fence spares is stored on a majority, even outside the listed range', async (t) => {
  const fixture = new InDoubtFixture();
  fixture.holdsComparison = true;
  await fixture.crashDuring('a', (map) => [map.set('ghost', 2)], 'c');
  const written: string[] = [];
  fixture.process.delays.request = (key) => written.push(key) && 0;
  await fixture.keys({ gte: 'x' });
  // A read repair is not enough, because nothing waits for it.
  t.true(written.includes(fixture.locate('ghost').recordKey));
  fixture.cluster.node('a').crash();
  fixture.cluster.node('c').restart();
  await fixture.cluster.run(2000);
  const listed = await fixture.keys();
  await fixture.heal();
  t.deepEqual(await fixture.keys(), listed);
});

test('a listing completes the rewrite of an in-doubt write that a failed get has left on one node', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  fixture.holdsComparison = true;
  await fixture.get('kept');
  const heal = fixture.dropReplication();
  cluster.node('a').crash();
  cluster.node('c').restart();
  await cluster.run(2000);
  const { client } = fixture;
  const { startPut } = client;
  client.startPut = (partition, key, write, settings, ...rest) =>
    startPut(partition, key, write, { ...settings, coordinatorId: 'c' }, ...rest);
  await t.throwsAsync(fixture.get('ghost'));
  await cluster.run(20_000);
  client.startPut = startPut;
  cluster.node('c').crash();
  heal();
  cluster.node('a').restart();
  await cluster.run(2000);
  t.false(fixture.hasValue('b', 'ghost'));
  const listed = await fixture.keys();
  await fixture.heal();
  t.deepEqual(await fixture.keys(), listed);
});

test('a series of short processes deletes the void writes', async (t) => {
  const fixture = await open();
  await fixture.keys();
  await spread(fixture);
  fixture.holdsComparison = false;
  await fixture.cluster.settle(fixture.process.items.close()!);
  fixture.start();
  t.deepEqual(await fixture.keys(), ['kept']);
  t.true(fixture.process.items.isSettled);
});

test('a new fence does not spare a key because of a write that an older one voids', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  await fixture.keys();
  await spread(fixture);
  await fixture.crashDuring('c', (map) => [map.set('ghost', 3)]);
  t.deepEqual(await fixture.keys(), ['kept']);
  cluster.node('c').restart();
  await fixture.heal();
  t.deepEqual(await fixture.keys(), ['kept']);
});

test('a query after a crash does not replace an index entry that a concurrent write extends', async (t) => {
  const fixture = new InDoubtFixture();
  const { cluster } = fixture;
  const open = () => cluster.map<{ color: number }>('colors', { indexes: { color: 'color' } });
  const query = () => listOf(open().keys({ index: 'color', equals: 1 }));
  await cluster.settle(open().set('a', { color: 1 }, { ttlMs: 70_000 }).then(query));
  await fixture.crashDuring('c', (map) => [map.set('ghost', 2)]);
  const { client } = fixture;
  const startGet = client.startGet.bind(client);
  const held: (() => void)[] = [];
  client.startGet = (partition, key, content, settings, onDone, onFailed) => {
    const hold: typeof onDone = (result) => void held.push(() => onDone(result));
    startGet(
      partition,
      key,
      content,
      settings,
      isIndexKey(key) && key.endsWith('a') ? hold : onDone,
      onFailed,
    );
  };
  await cluster.settle(open().get('a'));
  const queried = query();
  await cluster.run(1000);
  client.startGet = startGet;
  t.is(held.length, 1);
  await cluster.settle(open().set('a', { color: 1 }));
  held[0]!();
  await cluster.settle(queried);
  await cluster.run(10_000);
  t.deepEqual(await cluster.settle(query()), ['a']);
});
