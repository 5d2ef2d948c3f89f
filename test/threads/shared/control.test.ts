/** A client process changes the ring, and observes and traces messages. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Cluster, type ClusterOptions, string, type Trace } from '../../../lib/index.ts';
import { ProcessClient } from '../../../workers/internal.ts';
import { askUntil, Seen } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

async function start(t: ExecutionContext, options: ClusterOptions = {}) {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir, durability: 'normal', ...options });
  const connect = async () => {
    const cluster = await Cluster.open({
      ...sharedOptions,
      durability: 'normal',
      ...options,
      dataDir,
      host: false,
    });
    t.teardown(() => cluster.close());
    return cluster;
  };
  return { dataDir, host, connect };
}

test('nodes that several processes add concurrently all become members [slow]', async (t) => {
  const { host, connect } = await start(t);
  const [one, other] = [await connect(), await connect()];
  await one.map('items').set('tea', 1);
  await Promise.all([
    one
      .plan()
      .join('d')
      .commit()
      .then(({ done }) => done),
    other
      .plan()
      .join('e')
      .commit()
      .then(({ done }) => done),
    host.call(async (cluster) => (await cluster.plan().join('f').commit()).done),
  ]);
  const members = await host.call((cluster) => cluster.ring().members.map(({ id }) => id));
  t.deepEqual(members.toSorted(), [...'abcdef']);
  t.is(await other.map('items').get('tea'), 1);
});

test('a client process adds a node on another disk [slow]', async (t) => {
  const folder = path.join(temporaryFolder(t), 'disk');
  const cluster = await (await start(t)).connect();
  await (
    await cluster
      .plan()
      .join('d', { folder: path.relative('', folder) })
      .commit()
  ).done;
  t.true(fs.existsSync(path.join(folder, 'd.db')));
  t.deepEqual(
    cluster.ring().members.map(({ rack }) => rack),
    ['disk:1', 'disk:1', 'disk:1', 'disk:2'],
  );
  t.throws(() => cluster.plan().setRack('a', 'other'), { code: 'RINGLET_OPTION_INVALID' });
});

test('a client that disconnects while committing a membership change does not block the next change', async (t) => {
  const { dataDir, connect } = await start(t);
  const client = (await ProcessClient.join(fs.realpathSync(dataDir), 60_000))!;
  await client.runCommit(async () => client.close());
  const cluster = await connect();
  await cluster.node('c').kill();
  const change = await cluster.plan().join('d').commit();
  t.like(cluster.ring().pending, [{ type: 'join', node: 'd' }]);
  await change.pause();
  t.true((await change.progress()).isPaused);
});

for (const zoneLatencyMs of [0, 5]) {
  test(`concurrent traces contain only their own requests, with ${zoneLatencyMs} ms between zones`, async (t) => {
    const { host, connect } = await start(t, { zones: 3, zoneLatencyMs });
    const [one, other] = [await connect(), await connect()];
    await one.map('items').set('first', 0);
    const untraced = Promise.withResolvers<void>();
    const background = untraced.promise.then(() => one.map('items').set('untraced', 0));
    const startMs = performance.now();
    const traces: Record<string, Promise<Trace<unknown>>> = {
      tea: one.trace(async () => {
        untraced.resolve();
        await background;
        // The end of the host's own trace must not end this one.
        await host.call(
          async (cluster) => void (await cluster.trace(() => cluster.map('items').set('host', 0))),
        );
        await one.map('items').set('tea', 1);
      }),
      milk: other.trace(() => other.map('items').set('milk', 1)),
      cart: other.trace(() => other.bucket('carts', { codec: string }).put('cart', 'x')),
    };
    for (const [key, trace] of Object.entries(traces)) {
      const { spans } = await trace;
      const roots = spans.filter(({ parent }) => parent === null);
      t.deepEqual(
        roots.map(({ type, about }) => [type, about.includes(key)]),
        [['put', true]],
        key,
      );
      t.true(
        spans.some(({ type, status }) => type === 'copy' && status === 'stored'),
        key,
      );
      t.true(
        spans.every((span) => span.startMs >= startMs && span.startMs <= performance.now()),
        key,
      );
    }
  });
}

test('a client process traces cache hits, and can ask for coordinators instead', async (t) => {
  const cluster = await (await start(t)).connect();
  const items = cluster.map('items');
  const write = await cluster.trace(() => items.set('tea', 1), { waitMs: 0 });
  t.like(write.counts, { calls: 1, rowsWritten: 1, bytesWritten: 1 });
  t.true(write.counts.roundTrips > 0);
  // The first get renews the lease of the client's cache, so that the others can use it.
  const read = async () => {
    for (let count = 0; count < 3; count++) await items.get('tea');
  };
  let cached!: Trace<void>;
  await askUntil(async () => {
    cached = await cluster.trace(read, { waitMs: 0 });
    return cached.counts.cacheHits > 0;
  });
  t.like(cached.spans.at(-1), { type: 'get', about: 'map items/tea', status: 'cache hit' });
  const { spans, counts } = await cluster.trace(read, { useCoordinators: true });
  t.is(spans.filter(({ parent, to }) => parent === null && to !== null).length, 3);
  t.is(counts.cacheHits, 0);
  const page = await cluster.trace(() => items.page());
  t.like(page.counts, { calls: 1, rowsReturned: 1 });
  t.true(page.spans.some(({ type }) => type === 'scan'));
});

test('a trace does not confuse the request IDs of a client process with those of the host', async (t) => {
  const cluster = await (await start(t)).connect();
  const items = cluster.map('items');
  await items.set('first', 0);
  const { spans } = await cluster.trace(async () => {
    // The client sends the scans itself, so they use many of its first request IDs.
    for await (const key of items.keys()) t.is(key, 'first');
    await items.set('tea', 1);
  });
  t.like(
    spans.find(({ type }) => type === 'put'),
    { parent: null, about: 'map items/tea' },
  );
});

test('the network observers of client processes are limited in number, and are released on disconnect', async (t) => {
  const { connect } = await start(t);
  const [one, other] = [await connect(), await connect()];
  for (let count = 0; count < 32; count++) await one.network.observe({}, () => {});
  const kinds = new Seen<string>();
  const observe = () => other.network.observe({}, ({ kind }) => kinds.add(kind));
  await t.throwsAsync(observe(), { code: 'RINGLET_OVERLOADED' });
  await one.close();
  await askUntil(() => observe().catch(() => null));
  await other.bucket('carts', { codec: string }).put('cart', 'x');
  await kinds.next((kind) => kind === 'ReplicaPut');
});
