/** No read destroys a value that only a missing node has. It is kept, or saved before it is deleted. */
import test from 'ava';
import {
  allPartitions,
  FENCE_PREFIX,
  type RequestId,
  SETTLED_KEY,
} from '../../../lib/core/base/address.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { findOverridden } from '../../../lib/maps/contract/format/item.ts';
import { InDoubtFixture } from '../../helpers/cluster/in-doubt-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const GHOST = '{"map":"m","key":"ghost","json":2}';
const UPDATE = '{"map":"m","key":"kept","json":3}';

/** Returns a cluster with the item "kept". Only node c, which is down, has its next value and the item "ghost". */
async function open(options = {}): Promise<InDoubtFixture> {
  const fixture = new InDoubtFixture(options);
  await fixture.cluster.settle(fixture.map.set('kept', 1));
  await fixture.crashDuring('c', (map) => [map.set('ghost', 2), map.set('kept', 3)]);
  return fixture;
}

async function healAndDescribe(fixture: InDoubtFixture): Promise<unknown> {
  await fixture.heal();
  const { cluster, map } = fixture;
  await cluster.settle(cluster.repair());
  return {
    entries: await cluster.settle(listOf(map.entries())),
    count: await cluster.settle(map.count()),
    lines: fixture.voidedLines.sort(),
    records: fixture.fenceRecordsAt('a'),
  };
}

function failPuts({ client }: InDoubtFixture, fails: (key: string) => boolean): void {
  const { startPut } = client;
  client.startPut = (partition, key, write, settings, onDone, onFailed) => {
    if (!fails(key)) return startPut(partition, key, write, settings, onDone, onFailed);
    onFailed(new RingletError('RINGLET_UNAVAILABLE', 'The test fails it', { definite: true }));
    return 0 as RequestId;
  };
}

function recordOf(fixture: InDoubtFixture, key: string): Uint8Array {
  const { partition, recordKey } = fixture.locate(key);
  return fixture.storeOf('c').get(partition, recordKey) as Uint8Array;
}

const SWEPT = { entries: [['kept', 1]], count: 1, lines: [GHOST, UPDATE], records: [] };

const reads: Record<string, (fixture: InDoubtFixture) => Promise<unknown>> = {
  listing: ({ map }) => listOf(map.entries()),
  gets: ({ map }) => map.getMany(['ghost', 'kept']),
  'listing and gets': ({ map }) => map.count().then(() => map.get('ghost')),
};

for (const [name, read] of Object.entries(reads)) {
  test(`the values that a read has hidden are saved once: ${name}`, async (t) => {
    const fixture = await open();
    await fixture.cluster.settle(read(fixture));
    t.deepEqual(await healAndDescribe(fixture), SWEPT);
    const events = fixture.cluster.events.recent.filter((event) => event.type === 'voided');
    t.is(
      events.reduce((sum, { count }) => sum + count, 0),
      2,
    );
  });

  test(`hidden values survive further processes that read them again: ${name}`, async (t) => {
    const fixture = await open();
    for (let count = 0; count < 3; count++) {
      await fixture.cluster.settle(read(fixture));
      fixture.restartProcess();
    }
    t.deepEqual(await healAndDescribe(fixture), SWEPT);
  });

  test(`hidden values survive reads and repairs after their node has returned: ${name}`, async (t) => {
    const fixture = await open({ readsDirectly: true });
    const { cluster } = fixture;
    await cluster.settle(read(fixture));
    fixture.holdsComparison = true;
    cluster.node('c').restart();
    await cluster.run(1000);
    for (const step of [() => cluster.run(120_000), () => cluster.node('b').crash()]) {
      t.deepEqual(await fixture.keys(), ['kept']);
      t.deepEqual([await fixture.get('ghost'), await fixture.get('kept')], [undefined, 1]);
      await step();
    }
    t.deepEqual(await fixture.keys(), ['kept']);
    t.deepEqual(await healAndDescribe(fixture), SWEPT);
  });
}

test('a value that a read has only repeated is not reported as voided', async (t) => {
  const fixture = new InDoubtFixture();
  const { cluster } = fixture;
  await cluster.settle(
    fixture.map.setMany([
      ['same', 1],
      ['changed', 1],
      ['deleted', 1],
    ]),
  );
  await cluster.run(1000);
  cluster.node('c').crash();
  await cluster.settle(Promise.all([fixture.map.set('changed', 2), fixture.map.delete('deleted')]));
  for (let count = 0; count < 2; count++) {
    fixture.restartProcess();
    await cluster.settle(fixture.map.getMany(['same', 'changed', 'deleted']));
  }
  t.like(await healAndDescribe(fixture), {
    entries: [
      ['changed', 2],
      ['same', 1],
    ],
    count: 2,
  });
  t.deepEqual(fixture.voidedLines, []);
});

test('void values stay on the nodes until they can be saved', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  const { environment } = fixture.process;
  let attemptCount = 0;
  // The sequencers of the fixture take this function from the environment of the previous one.
  Object.assign(environment, {
    saveVoided: () => {
      attemptCount++;
      throw new RingletError('RINGLET_UNAVAILABLE', 'The disk is full');
    },
  });
  fixture.restartProcess();
  await fixture.keys();
  cluster.node('c').restart();
  await cluster.run(30_000);
  t.true(attemptCount > 1);
  t.false(fixture.process.items.isSettled);
  t.deepEqual(await fixture.keys(), ['kept']);
  Object.assign(fixture.process.environment, { saveVoided: cluster.voided.save });
  fixture.restartProcess();
  t.deepEqual(await healAndDescribe(fixture), SWEPT);
});

test('a value is not saved again if its deletion must be retried', async (t) => {
  const fixture = await open();
  await fixture.keys();
  let failureCount = 0;
  failPuts(fixture, (key) => key.endsWith('ghost') && failureCount++ < 2);
  t.deepEqual(await healAndDescribe(fixture), SWEPT);
  t.true(failureCount > 2);
});

test('a value is saved with its expiry, unless it has expired', async (t) => {
  const fixture = new InDoubtFixture();
  const { cluster } = fixture;
  await fixture.crashDuring('c', (map) => [
    map.set('brief', 1, { ttlMs: 1000 }),
    map.set('long', 2, { ttlMs: 86_400_000 }),
  ]);
  await fixture.keys();
  await fixture.heal();
  const lines = fixture.voidedLines.map((line) => JSON.parse(line));
  t.like(lines, [{ key: 'long', json: 2 }]);
  t.is(lines.length, 1);
  t.true(lines[0].expiresMs > cluster.wallMs);
});

test('a get stays available if its marker cannot be stored', async (t) => {
  const fixture = await open();
  failPuts(fixture, (key) => key.startsWith(FENCE_PREFIX));
  t.is(await fixture.get('ghost'), undefined);
  fixture.restartProcess();
  t.like(await healAndDescribe(fixture), { entries: [['kept', 3]], count: 1 });
  t.is(findOverridden(recordOf(fixture, 'ghost')), null);
});

test('the sweep waits for a rewrite that is in flight', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  await fixture.get('kept');
  let delayMs = 4000;
  fixture.process.delays.request = (key) => (key.endsWith('ghost') ? delayMs : 0);
  const get = fixture.map.get('ghost');
  await cluster.run(200);
  delayMs = 0;
  cluster.node('c').restart();
  t.is(await cluster.settle(get), undefined);
  t.deepEqual(await healAndDescribe(fixture), SWEPT);
});

for (const when of ['in the background', 'during a repair']) {
  test(`the replicas are compared again after a rewrite has failed ${when}`, async (t) => {
    for (const holder of 'ab') {
      const fixture = await open();
      const { cluster, process } = fixture;
      await fixture.get('kept');
      // The rewrite arrives after the comparison, and stays on its coordinator.
      let delayMs = 4000;
      process.delays.request = (key) => (key.endsWith('ghost') ? delayMs : 0);
      const get = t.throwsAsync(cluster.map('m', { location: holder }).get('ghost'));
      await cluster.run(200);
      delayMs = 0;
      cluster.node('c').restart();
      await cluster.run(3000);
      const repair =
        when === 'during a repair'
          ? process.items.sweepFences(allPartitions(8), 60_000)
          : undefined;
      await cluster.run(500);
      const late = { kinds: ['ReplicaPut', 'SyncRoots'], from: [holder] } as const;
      void cluster.network.rule('late', late, { type: 'drop' });
      await cluster.settle(get);
      await cluster.run(6000);
      void cluster.network.heal();
      await cluster.settle(Promise.resolve(repair));
      t.deepEqual(await healAndDescribe(fixture), SWEPT, holder);
    }
  });
}

// ------------------------------------------------------------------------------------ Slow nodes

test('a listing waits for a slow node, and builds no fence', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  cluster.node('c').restart();
  cluster.node('c').pause();
  const listing = listOf(fixture.map.keys());
  await cluster.run(4000);
  t.deepEqual(fixture.fencesAt('a'), []);
  cluster.node('c').resume();
  t.deepEqual(await cluster.settle(listing), ['ghost', 'kept']);
});

test('listings wait once for a frozen node, and a short timeout does not shorten that wait', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  cluster.node('c').restart();
  cluster.node('c').pause();
  await fixture.get('warm-up');
  const startMs = cluster.nowMs;
  await t.throwsAsync(fixture.keys({ timeoutMs: 1000 }), { code: 'RINGLET_TIMEOUT' });
  t.deepEqual(fixture.fencesAt('a'), []);
  for (let count = 0; count < 3; count++) t.deepEqual(await fixture.keys(), ['kept']);
  t.true(cluster.nowMs - startMs < 9000, `${cluster.nowMs - startMs} ms`);
  cluster.node('c').resume();
  t.deepEqual(await healAndDescribe(fixture), SWEPT);
});

test('a listing does not wait for a node that a network partition cuts off', async (t) => {
  const fixture = await open();
  const { cluster } = fixture;
  void cluster.network.partition([['a', 'b'], ['c']]);
  cluster.node('c').restart();
  const startMs = cluster.nowMs;
  t.deepEqual(await fixture.keys(), ['kept']);
  t.true(cluster.nowMs - startMs < 4500, `${cluster.nowMs - startMs} ms`);
  void cluster.network.heal();
  t.deepEqual(await healAndDescribe(fixture), SWEPT);
});

test('a fence for a node that is down includes the keys of a slow one', async (t) => {
  const fixture = new InDoubtFixture({ nodes: 5, replication: { n: 5 } });
  const { cluster } = fixture;
  fixture.holdsComparison = true;
  await fixture.crashDuring('c', (map) => [map.set('ghost', 2)], 'e');
  cluster.node('c').pause();
  await fixture.get('warm-up');
  const listing = listOf(fixture.map.keys({ gte: 'x' }));
  await cluster.run(2000);
  cluster.node('c').resume();
  await cluster.settle(listing);
  await fixture.heal();
  t.is(await fixture.get('ghost'), 2);
});

test('listings wait once for a frozen node while another one is down', async (t) => {
  const fixture = new InDoubtFixture({ nodes: 5, replication: { n: 5 } });
  const { cluster } = fixture;
  await cluster.settle(fixture.map.set('kept', 1));
  await fixture.crashDuring('c', (map) => [map.set('ghost', 2)], 'e');
  cluster.node('c').pause();
  await fixture.get('warm-up');
  const startMs = cluster.nowMs;
  t.deepEqual(await fixture.keys(), ['kept']);
  await countMaps(fixture, 3);
  t.true(cluster.nowMs - startMs < 9000, `${cluster.nowMs - startMs} ms`);
  cluster.node('c').resume();
  t.like(await healAndDescribe(fixture), { entries: [['kept', 1]], lines: [GHOST] });
});

test('a listing that waits for a frozen node uses the fence that another one has built', async (t) => {
  const fixture = new InDoubtFixture({ nodes: 5, replication: { n: 5 } });
  const { cluster } = fixture;
  await cluster.settle(fixture.map.set('kept', 1));
  await fixture.crashDuring('c', (map) => [map.set('ghost', 2)], 'e');
  cluster.node('c').pause();
  await fixture.get('warm-up');
  const all = listOf(fixture.map.keys());
  await cluster.run(20);
  // A group has one partition, so its listing starts a build of its own.
  const groups = ['a', 'b', 'c'].map((group) => listOf(fixture.map.keys({ group })));
  t.deepEqual(await cluster.settle(Promise.all([all, ...groups])), [['kept'], [], [], []]);
});

// --------------------------------------------------------------------------- Acknowledged writes

const openColors = ({ cluster }: InDoubtFixture) =>
  cluster.map<{ color: string }>('colors', {
    indexes: { color: { fields: ['color'], unique: true } },
  });

/** Writes while node b is down, and then reverts node a without its noticing. Node c stays down. */
async function loseAcknowledged(end: 'crash' | 'close' | 'crash at once') {
  const fixture = new InDoubtFixture();
  const { cluster } = fixture;
  await cluster.settle(
    fixture.map.setMany([
      ['changed', 1],
      ['deleted', 1],
    ]),
  );
  await cluster.settle(openColors(fixture).set('first', { color: 'white' }));
  await cluster.run(1000);
  cluster.node('b').crash();
  const image = cluster.node('a').takeImage();
  const { map } = fixture;
  await cluster.settle(
    Promise.all([map.set('changed', 2), map.delete('deleted'), map.set('new', 2)]),
  );
  await cluster.settle(openColors(fixture).set('rose', { color: 'red' }));
  if (end === 'crash') await cluster.run(2000);
  if (end === 'close') await cluster.settle(fixture.process.items.close()!);
  fixture.stop();
  for (const id of 'ac') cluster.node(id).crash();
  await cluster.run(60_000);
  cluster.node('a').putBack(image);
  for (const id of 'ab') if (!cluster.node(id).isUp) cluster.node(id).restart();
  fixture.start();
  const stale = await cluster.settle(listOf(fixture.map.entries()));
  if (`${stale}` !== 'changed,1,deleted,1') throw new Error(`The listing has ${stale}`);
  await cluster.settle(openColors(fixture).count());
  return fixture;
}

for (const end of ['crash', 'close'] as const) {
  test(`writes that the settled mark proves to be acknowledged are kept after a ${end}`, async (t) => {
    const fixture = await loseAcknowledged(end);
    const entries = [
      ['changed', 2],
      ['new', 2],
    ];
    t.deepEqual(await healAndDescribe(fixture), { entries, count: 2, lines: [], records: [] });
    const query = openColors(fixture).keys({ index: 'color', equals: 'red' });
    t.deepEqual(await fixture.cluster.settle(listOf(query)), ['rose']);
  });
}

test('acknowledged writes that no mark covers are saved', async (t) => {
  const fixture = await loseAcknowledged('crash at once');
  await fixture.heal();
  const keys = fixture.voidedLines.map((line) => JSON.parse(line).key);
  t.deepEqual(keys.sort(), ['changed', 'new', 'rose']);
});

test('an acknowledged write is saved instead if a unique index rejects it, and never replaces a later one', async (t) => {
  const fixture = await loseAcknowledged('crash');
  const { cluster } = fixture;
  await cluster.settle(openColors(fixture).set('tulip', { color: 'red' }));
  await cluster.settle(fixture.map.set('changed', 4));
  await fixture.heal();
  t.is(await fixture.get('changed'), 4);
  t.deepEqual(fixture.voidedLines, ['{"map":"colors","key":"rose","json":{"color":"red"}}']);
});

test('the settled mark stays below a write that is still in flight', async (t) => {
  const fixture = new InDoubtFixture({ nodes: 5, replication: { n: 5 } });
  const { cluster } = fixture;
  await fixture.get('warm-up');
  cluster.node('e').crash();
  await cluster.run(1000);
  void cluster.network.rule(
    'late',
    { kinds: ['ReplicaPut', 'SyncRoots'], from: ['c'] },
    { type: 'drop' },
  );
  cluster
    .map('m', { location: 'c' })
    .set('ghost', 2)
    .catch(() => {});
  await cluster.settle(cluster.map('m', { location: 'a' }).set('kept', 1));
  await cluster.run(1500);
  t.true(fixture.hasValue('a', { partition: fixture.metadataPartition, recordKey: SETTLED_KEY }));
  t.deepEqual(
    [...'abcd'].filter((id) => fixture.hasValue(id, 'ghost')),
    ['c'],
  );
  fixture.stop();
  for (const id of 'abcd') cluster.node(id).crash();
  void cluster.network.heal();
  await cluster.run(60_000);
  for (const id of 'abde') cluster.node(id).restart();
  fixture.start();
  t.deepEqual(await fixture.keys(), ['kept']);
  t.like(await healAndDescribe(fixture), { entries: [['kept', 1]], lines: [GHOST] });
});

// --------------------------------------------------------------------------------------- Merging

async function countMaps({ cluster }: InDoubtFixture, count: number): Promise<void> {
  for (let at = 0; at < count; at++) await cluster.settle(cluster.map(`other ${at}`).count());
}

test('the fences of many maps merge, and keep hiding their writes', async (t) => {
  const fixture = await open();
  fixture.restartProcess({ fenceLimits: { mergeCount: 4 } });
  await fixture.keys();
  await countMaps(fixture, 20);
  await fixture.cluster.run(1000);
  t.is(fixture.fencesAt('a').length, 1);
  fixture.restartProcess();
  t.deepEqual(await healAndDescribe(fixture), SWEPT);
});

test('the markers of many gets merge', async (t) => {
  const fixture = await open();
  fixture.restartProcess({ fenceLimits: { mergeCount: 4 } });
  for (const key of ['ghost', 'kept', ...'abcdefghij']) await fixture.get(key);
  await fixture.cluster.run(1000);
  t.is(fixture.fenceRecordsAt('a').length, 1);
  fixture.restartProcess();
  t.deepEqual(await healAndDescribe(fixture), SWEPT);
});

test('a fence stays within its map while there are few', async (t) => {
  const fixture = await open();
  await countMaps(fixture, 20);
  await fixture.heal();
  t.deepEqual(await fixture.keys(), ['ghost', 'kept']);
});

test('at the limit, a read that needs another fence fails, and the others stay', async (t) => {
  const fixture = await open();
  fixture.restartProcess({ fenceLimits: { bytesMax: 1 } });
  await fixture.keys();
  await t.throwsAsync(countMaps(fixture, 1), { code: 'RINGLET_UNAVAILABLE', message: /limit/ });
  t.deepEqual(await fixture.keys(), ['kept']);
  t.deepEqual(await healAndDescribe(fixture), SWEPT);
});
