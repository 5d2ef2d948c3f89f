/** Tests listings and exports that outlast writes, their host process or their consumer. */
import path from 'node:path';
import v8 from 'node:v8';
import vm from 'node:vm';
import { Redis } from 'ioredis';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { RingletStore } from '../../../lib/adapters/keyv.ts';
import { RingletLevel } from '../../../lib/adapters/level.ts';
import { serve } from '../../../lib/emulators/serve.ts';
import { Cluster } from '../../../lib/index.ts';
import { environmentOf } from '../../../lib/maps/api/internal.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import { keyAt, rowsUpTo, upTo } from '../../helpers/isolation/tuned-cluster.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const expired = { code: 'RINGLET_SNAPSHOT_EXPIRED' };

test('a client process lists and exports one state, and its own loops survive a failover [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const rows = cluster.map<{ value: number }>('rows', { indexes: { value: 'value' } });
  await rows.setMany(rowsUpTo(1500));
  const open = () => [rows.entries(), rows.entries({ index: 'value' }), cluster.export()];
  const before = await Promise.all(open().map((listing) => listOf<unknown>(listing)));
  const listings = open();
  for (const listing of listings) await listing.next();
  await host.call((own) => own.map('rows').updateMany(() => ({ value: -1 })));
  for (const [at, listing] of listings.entries())
    t.deepEqual(await listOf<unknown>(listing), before[at]!.slice(1));

  const keys = upTo(300).map(keyAt);
  const [store, level] = [new RingletStore(cluster, 'cache'), new RingletLevel(cluster, 'level')];
  const jobs = new JobQueue<string>(cluster, 'jobs');
  await Promise.all(
    keys.flatMap((key) => [store.set(key, '{"value":1}'), level.put(key, '1'), jobs.add(key)]),
  );
  const own = [store.iterator(), level.keys()[Symbol.asyncIterator](), jobs.list()];
  const failing = [...open(), jobs.jobs.keys()];
  for (const listing of [...own, ...failing]) await listing.next();
  await host.kill();
  for (const listing of failing) await t.throwsAsync(listOf<unknown>(listing), expired);
  for (const listing of own) t.is((await listOf<unknown>(listing as never)).length, 299);
});

test('a long listing of the Redis server survives a failover [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  await using served = await serve(cluster, { port: 0, redisPort: 0 });
  const redis = new Redis(served.redisUrl);
  t.teardown(() => redis.disconnect());
  await redis.mset(upTo(400).flatMap((at) => [keyAt(at), 'x']));
  const isolation = (environmentOf(cluster.map('any')) as MapEnvironment).items.isolation!;
  const { advance } = isolation;
  let step = 0;
  isolation.advance = async (...request) => {
    if (++step === 2) await host.kill();
    return advance(...request);
  };
  t.is((await redis.keys('*')).length, 400);
  t.true(step > 2);
});

test('an iterator that is never closed releases its snapshot and its timer once it is collected', async (t) => {
  v8.setFlagsFromString('--expose-gc');
  const collectGarbage: () => void = vm.runInNewContext('gc');
  await using cluster = await Cluster.open({ nodes: 1 });
  const rows = cluster.map('rows', { ttlMs: 3_600_000 });
  await rows.setMany(rowsUpTo(200));
  await listOf(rows.values());
  const { isolation, admission } = (environmentOf(rows) as MapEnvironment).items;
  const heap = Reflect.get(admission!.deadlines, 'heap');
  const { close } = isolation!;
  let closedCount = 0;
  isolation!.close = (...request) => {
    closedCount++;
    return close.apply(isolation, request);
  };
  const abandon = async (options: object) => void (await rows.values(options).next());
  await abandon({});
  await abandon({ lt: keyAt(10) });
  await askUntil(() => {
    collectGarbage();
    return closedCount > 0 && heap.size === 0;
  });
  t.is(closedCount, 1);
});
