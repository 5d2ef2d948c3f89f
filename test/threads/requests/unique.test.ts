/** Tests unique indexes with the real client: its caches, and a second client of a shared directory. */

import test from 'ava';
import { structured } from '../../../lib/adapters/structured.ts';
import { Cluster, json } from '../../../lib/index.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

type User = { email: string };

const indexes = { byEmail: { fields: 'email', unique: true } };
const options = { nodes: 3, threads: 0, requestTimeoutMs: 120_000 };

test.serial('an expired item is deleted for a claim even if its entry is cached', async (t) => {
  await using cluster = await Cluster.open({ ...options, durability: 'memory' });
  const users = cluster.map<User>('users', { indexes });
  await users.set('ann', { email: 'a' }, { ttlMs: 20_000 });
  t.is((await users.page({ index: 'byEmail' })).items.length, 1);
  const real = Object.getOwnPropertyDescriptor(hostTime, 'wallMs')!;
  Object.defineProperty(hostTime, 'wallMs', { get: () => real.get!() + 25_000 });
  try {
    await users.set('bob', { email: 'a' });
  } finally {
    Object.defineProperty(hostTime, 'wallMs', real);
  }
  t.deepEqual(await users.getMany(['ann', 'bob']), [undefined, { email: 'a' }]);
});

for (const codec of [json<User>(), structured<User>()]) {
  test.serial(
    `clients of a shared directory race for values with the codec ${codec.name}`,
    async (t) => {
      const shared = { ...options, dataDir: quickFolder(t), shared: true };
      await using host = await Cluster.open(shared);
      await using client = await Cluster.open(shared);
      const own = host.map('users', { codec });
      await own.setMany(Array.from({ length: 50 }, (_, at) => [`old${at}`, { email: `old${at}` }]));
      const remote = client.map('users', { codec, indexes });
      const error = await t.throwsAsync(remote.set('new', { email: 'old49' }));
      t.like(error, {
        code: 'RINGLET_UNIQUE_VIOLATION',
        index: 'byEmail',
        conflictingKey: 'old49',
      });
      for (let round = 0; round < 20; round++) {
        const writes = [own, remote].map((map, at) =>
          map.set(`${round} ${at}`, { email: `${round}` }),
        );
        const ends = await Promise.all(
          writes.map((one) =>
            one.then(
              () => 'ok',
              ({ code }) => code,
            ),
          ),
        );
        t.deepEqual(ends.sort(), ['RINGLET_UNIQUE_VIOLATION', 'ok']);
      }
      t.is(await remote.count({ index: 'byEmail' }), 70);
    },
  );
}

test.serial(
  'a declaration in flight binds the other map objects and the imports of its client',
  async (t) => {
    await using cluster = await Cluster.open({ ...options, durability: 'memory' });
    const user = { email: 'a' };
    await cluster.map('users').set('ann', user);
    cluster.map('users', { indexes });
    await t.throwsAsync(cluster.map('users').set('bob', user), {
      code: 'RINGLET_UNIQUE_VIOLATION',
    });
    cluster.map('other', { indexes });
    const lines = ['ann', 'bob'].map((key) => JSON.stringify({ map: 'other', key, json: user }));
    await t.throwsAsync(cluster.import(lines), { code: 'RINGLET_UNIQUE_VIOLATION' });
  },
);

test.serial('a backfill that finds duplicates emits a warning', async (t) => {
  await using cluster = await Cluster.open({ ...options, durability: 'memory' });
  await cluster.map('twins').setMany(['ann', 'bob'].map((key) => [key, { email: 'a' }]));
  const warning = nextWarning(/RINGLET_INDEX_DUPLICATES.*twins/);
  cluster.map('twins', { indexes });
  t.regex((await warning)[0].message, /"ann" and "bob"/);
});
