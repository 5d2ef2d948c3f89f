/** The cursor of a filtered page or a bucket reveals nothing about the key at which the page has ended. */
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';

test('a filtered page that ends at a rejected key has a new encrypted cursor each time', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, threads: 0, durability: 'memory' });
  const map = cluster.map<number>('profiles');
  await map.setMany(Array.from({ length: 1100 }, (_, at) => [`secret ${1000 + at}`, at] as const));
  const query = { filter: (value: number) => value === 1050, limit: 10 };
  const cursors = [(await map.page(query)).cursor!, (await map.page(query)).cursor!];
  t.not(cursors[0], cursors[1]);
  for (const cursor of cursors) {
    t.false(Buffer.from(cursor, 'base64url').includes('secret'));
    t.like(await map.page({ ...query, cursor }), { items: [{ value: 1050 }], cursor: null });
  }
});

test('the cursor of a bucket is encrypted, and hides the exact length of its key', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, threads: 0, durability: 'memory' });
  const bucket = cluster.bucket('b');
  for (const key of ['secret', 'secret 12', 'z']) await bucket.set(key, Uint8Array.of(1));
  const { cursor: first } = await bucket.page({ limit: 1 });
  const { cursor: second } = await bucket.page({ limit: 1, cursor: first });
  t.false(Buffer.from(first!, 'base64url').includes('secret'));
  t.is(first!.length, second!.length);
});
