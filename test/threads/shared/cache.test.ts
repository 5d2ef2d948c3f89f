/** The item cache of a client process: it saves round trips, and never returns a stale item. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import { Cluster } from '../../../lib/index.ts';
import type { Item } from '../../../lib/maps/contract/format/item.ts';
import type { Decide, NewValue } from '../../../lib/maps/contract/store/item-change.ts';
import { openItems } from '../../../lib/maps/sequencer/access/open-items.ts';
import { openHost } from '../../../workers/host/open-host.ts';
import { LEASE_MS } from '../../../workers/transport/cache/lease.ts';
import { StampReader, StampWriter } from '../../../workers/transport/cache/stamp-file.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { connectToItems, locationOf, settings } from '../../helpers/shared/item-connection.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const location = locationOf('k');

function valueWith(byte: number, ttlMs = NO_EXPIRY): NewValue {
  return { value: Uint8Array.of(byte), ttlMs, expiresMs: NO_EXPIRY };
}

const byteOf = ({ value }: Item) => value?.[0];

/**
 * Connects a client to a real sequencer in this thread, so that the test can see which requests
 * are sent. A busy machine can let the lease expire at any time, so a test that needs a cache hit
 * retries until it gets one.
 */
async function connect(t: ExecutionContext) {
  const { environment, host } = await openHost({ nodes: 3, threads: 0, durability: 'memory' });
  const own = openItems(environment);
  const connection = connectToItems(own);
  t.teardown(async () => {
    connection.port.close();
    await own.close();
    await host.close();
  });
  const { items } = connection;
  const read = (changes: object = {}) => {
    const { inFlightCount } = items;
    const item = items.read(location, { ...settings, ...changes });
    const isHit = items.inFlightCount === inFlightCount;
    return item.then((found) => ({ isHit, byte: byteOf(found), value: found.value }));
  };
  const untilCached = () => askUntil(read, ({ isHit }) => isHit);
  /** Starts an update that adds 1, and records the values that its callback receives. */
  const increment = (operation = 'update', onCall: (byte?: number) => void = () => {}) => {
    const seen: (number | undefined)[] = [];
    const decide: Decide = ([item]) => {
      seen.push(byteOf(item!));
      onCall(byteOf(item!));
      return [valueWith((byteOf(item!) ?? 0) + 1)];
    };
    const done = items.change(operation, [location], decide, settings);
    return { seen, done, isOptimistic: seen.length > 0 };
  };
  const write = (next: NewValue) => own.set('set', location, next, settings);
  await write(valueWith(1));
  await untilCached();
  /** Sets the item to 1 and starts an update, repeatedly until that update uses the cache. */
  const incrementCached = (onCall?: (byte?: number) => void, ttlMs = NO_EXPIRY) =>
    askUntil(
      async () => {
        await write(valueWith(1, ttlMs));
        await untilCached();
        const update = increment('update', onCall);
        if (!update.isOptimistic) await update.done.catch(() => {});
        return update;
      },
      ({ isOptimistic }) => isOptimistic,
    );
  return { ...connection, own, read, untilCached, write, increment, incrementCached };
}

test('a cached read returns a copy, and is not used for a read with a coordinator or an aborted signal', async (t) => {
  const { read, untilCached } = await connect(t);
  (await untilCached()).value!.fill(9);
  t.is((await untilCached()).byte, 1);
  t.false((await read({ coordinatorId: 'a' })).isHit);
  await t.throwsAsync(read({ signal: AbortSignal.abort() }), { code: 'RINGLET_ABORTED' });
});

test("linearizability: every kind of write by the host invalidates a client's cached item before it is acknowledged", async (t) => {
  const { own, read, untilCached, write } = await connect(t);
  const both = [location, locationOf('other')];
  const writes: ((next: NewValue) => Promise<unknown>)[] = [
    write,
    (next) => own.setMany([{ location, next }], settings),
    (next) => own.change('update', [location], () => [next], settings),
    (next) => own.change('transaction', both, () => [next, next], settings),
  ];
  for (const [index, start] of writes.entries()) {
    await untilCached();
    const written = start(valueWith(10 + index));
    // A scan can see the new value before the write is acknowledged, so the cache must miss now.
    t.false((await read()).isHit);
    await written;
    t.is((await read()).byte, 10 + index);
  }
});

test("an item that the host has changed is pushed to the client's cache with the next response", async (t) => {
  const { items, read, write } = await connect(t);
  let byte = 1;
  const found = await askUntil(
    async () => {
      await items.set('set', location, valueWith(0), settings);
      await write(valueWith(++byte % 256));
      await items.read(locationOf('other'), settings);
      return read();
    },
    ({ isHit }) => isHit,
  );
  t.is(found.byte, byte % 256);
});

test('a cached item is not returned after its TTL', async (t) => {
  const { read, untilCached, write } = await connect(t);
  await write(valueWith(2, 30));
  const endMs = Date.now() + 31;
  await untilCached();
  while (Date.now() < endMs);
  t.is((await read()).byte, undefined);
});

test('a loop of cached reads lets the event loop run', async (t) => {
  const { read } = await connect(t);
  // A read that misses the cache yields in any case, so only a loop without a miss is conclusive.
  const loop = async () => {
    let hasRun = false;
    setImmediate(() => {
      hasRun = true;
    });
    let missCount = 0;
    while (!hasRun) if (!(await read()).isHit) missCount++;
    return missCount;
  };
  t.is(await askUntil(loop, (missCount) => missCount === 0), 0);
});

test('an update of a cached item sends one message and runs its callback once', async (t) => {
  const { batches, read, incrementCached } = await connect(t);
  let batchCount = 0;
  const { seen, done } = await incrementCached(() => {
    batchCount = batches.length;
  });
  await done;
  t.deepEqual(seen, [1]);
  t.is(batches.length, batchCount + 1);
  t.is((await read()).byte, 2);
});

test('a callback never receives a value that was replaced before its update started', async (t) => {
  const { increment, untilCached, write } = await connect(t);
  await untilCached();
  await write(valueWith(5));
  const { seen, done } = increment();
  await done;
  t.deepEqual(seen, [5]);
});

test('an update that loses a race runs its callback once more, on the locked item', async (t) => {
  const { read, write, incrementCached } = await connect(t);
  const { seen, done } = await incrementCached((byte) => {
    if (byte === 1) void write(valueWith(7));
  });
  await done;
  t.deepEqual(seen, [1, 7]);
  t.is((await read()).byte, 8);
});

test("a callback's error is reported only if it is based on the current item", async (t) => {
  const { read, write, incrementCached } = await connect(t);
  const refuse = (byte?: number) => {
    if (byte === 1) throw new Error('mine');
  };
  await t.throwsAsync((await incrementCached(refuse)).done, { message: 'mine' });
  t.is((await read()).byte, 1);
  const { done } = await incrementCached((byte) => {
    if (byte === 1) void write(valueWith(7));
    refuse(byte);
  });
  await done;
  t.is((await read()).byte, 8);
});

test('an update is not applied to an item that expired after its callback ran', async (t) => {
  const { incrementCached } = await connect(t);
  const ttlMs = 50;
  const { seen, done } = await incrementCached((byte) => {
    for (const endMs = Date.now() + ttlMs + 2; byte === 1 && Date.now() < endMs; );
  }, ttlMs);
  await done;
  t.is(seen.at(-1), undefined);
});

test("a client's own concurrent updates keep their order, and a transaction is never optimistic", async (t) => {
  const { increment, untilCached } = await connect(t);
  const updates = [increment(), increment(), increment()];
  await Promise.all(updates.map(({ done }) => done));
  t.deepEqual(
    updates.map(({ seen }) => seen),
    [[1], [2], [3]],
  );
  await untilCached();
  const { isOptimistic, done } = increment('transaction');
  t.false(isOptimistic);
  await done;
});

test('the duration of an update callback counts toward the timeout', async (t) => {
  const { items, read } = await connect(t);
  const slow: Decide = () => {
    for (const endMs = performance.now() + 25; performance.now() < endMs; );
    return [valueWith(2)];
  };
  const update = items.change('update', [location], slow, { ...settings, timeoutMs: 20 });
  await t.throwsAsync(update, { code: 'RINGLET_TIMEOUT' });
  t.is((await read()).byte, 1);
});

test('a delayed response does not renew the cache lease', async (t) => {
  const { items, read } = await connect(t);
  const late = items.read(locationOf('other'), settings);
  for (const endMs = performance.now() + LEASE_MS; performance.now() < endMs; );
  await late;
  t.false((await read()).isHit);
});

test('a host that closes invalidates the cache, even if the client does not notice', async (t) => {
  const { server, read } = await connect(t);
  server.close();
  t.false((await read()).isHit);
  t.false((await read()).isHit);
});

test('the cache invalidation file is unlinked once a client has opened it, and cannot be opened again', (t) => {
  const writer = StampWriter.create()!;
  const isListed = () =>
    ['/dev/shm', os.tmpdir()].some((parent) =>
      fs.existsSync(path.join(parent, `ringlet-stamps-${writer.id}`)),
    );
  t.true(isListed());
  const reader = StampReader.open(writer.id)!;
  t.false(isListed());
  t.is(StampReader.open(writer.id), null);
  const before = writer.stampOf(3);
  writer.invalidate(3, 1);
  t.deepEqual([reader.holds(3, before), reader.holds(3, writer.stampOf(3))], [false, true]);
  writer.close();
  reader.close();
});

// ------------------------------------------------------------------------------ Several processes

test("linearizability: a client that was suspended during a failover reads the new host's write, not its cache [slow]", async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  const client = await SharedProcess.start(t, { dataDir, host: false });
  const found = client.call(async (own) => {
    const map = own.map<string>('m');
    await map.set('k', 'old');
    for (let count = 0; count < 5; count++) await map.get('k');
    process.kill(process.pid, 'SIGSTOP');
    // This read starts before the event loop can report that the connection has closed.
    return map.get('k');
  });
  await client.untilSuspended();
  await host.kill();
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  await cluster.map<string>('m').set('k', 'new');
  client.process.kill('SIGCONT');
  t.is(await found, 'new');
});

test("after a host crash, even an exclusive open waits for the clients' cache leases to expire [slow]", async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const options = { dataDir, nodes: 1, threads: 0, durability: 'normal' } as const;
  // The first open loads the code, so that the second one could finish within a lease.
  await (await Cluster.open(options)).close();
  await (await SharedProcess.start(t, options)).kill();
  const startMs = performance.now();
  await using _ = await Cluster.open(options);
  t.true(performance.now() - startMs >= LEASE_MS);
});

test('the cache does not hide stopped, paused or partitioned nodes [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const map = cluster.map<number>('m');
  const onTwo = (method: 'kill' | 'restart' | 'pause' | 'resume') => () =>
    Promise.all(['a', 'b'].map((id) => cluster.node(id)[method]()));
  const faults: [inject: () => Promise<unknown>, heal: () => Promise<unknown>][] = [
    [onTwo('pause'), onTwo('resume')],
    [() => cluster.network.partition([['a'], ['b'], ['c']]), () => cluster.network.heal()],
    [onTwo('kill'), onTwo('restart')],
  ];
  for (const [inject, heal] of faults) {
    await askUntil(() => map.set('k', 1).then(Boolean, () => false));
    for (let count = 0; count < 5; count++) await map.get('k');
    await inject();
    await t.throwsAsync(map.get('k', { timeoutMs: 200 }));
    await heal();
  }
});

test('updates of a hot key by several processes all succeed, in at most two attempts, with their index entries [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const start = () => SharedProcess.start(t, { dataDir });
  const processes = [await start(), ...(await Promise.all([start(), start()]))];
  const update = async (own: Cluster, updateCount: number) => {
    // The host cannot decode these values for a client, so it must ask for their index entries.
    const codec = {
      name: 'decimal',
      encode: ({ count }: { count: number }) => new TextEncoder().encode(`#${count}`),
      decode: (bytes: Uint8Array) => ({ count: Number(new TextDecoder().decode(bytes).slice(1)) }),
    };
    const map = own.map('m', { codec, indexes: { byCount: 'count' } });
    let attemptsMax = 0;
    for (let index = 0; index < updateCount; index++) {
      let attempts = 0;
      await map.update('hot', (found) => {
        attemptsMax = Math.max(attemptsMax, ++attempts);
        return { count: (found?.count ?? 0) + 1 };
      });
    }
    const query = { index: 'byCount', equals: (await map.get('hot'))!.count };
    return { attemptsMax, query, entryCount: await map.count(query) };
  };
  const results = await Promise.all(processes.map((one) => one.call(update, 100)));
  t.true(results.every(({ attemptsMax }) => attemptsMax <= 2));
  // Without contention, these updates are conditional writes.
  t.deepEqual(await processes[1]!.call(update, 10), {
    attemptsMax: 1,
    query: { index: 'byCount', equals: 310 },
    entryCount: 1,
  });
});
