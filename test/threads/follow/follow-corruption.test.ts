/** A continuous backup never gives up intact data for corrupt data, and continues after a salvage. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { readUnrepairedNodes } from '../../../workers/storage/backup/writer/backup-loss.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import test from '../../helpers/runner/serial.ts';
import {
  damageOptions,
  damageValue,
  fillDirectory,
  ITEMS,
} from '../../helpers/store/store-damage.ts';

const { signal } = new AbortController();

async function prepare(t: ExecutionContext, nodes: number) {
  const followed = new FollowedCluster(t, { ...damageOptions, nodes });
  await fillDirectory(followed.dataDir, nodes);
  const preserved = () =>
    followed.events.flatMap((one) => (one.type === 'salvaged' ? one.path : []));
  return { followed, preserved, point: path.join(followed.parent, 'point') };
}

test('a store with a bad page does not become part of a continuous backup', async (t) => {
  const { followed } = await prepare(t, 1);
  const follower = await followed.openFollower();
  await follower.pass();
  damageValue(followed.dataDir, 'a', 'page');
  t.regex(JSON.stringify(await follower.pass()), /waiting.*is corrupt.*To salvage it/);
  t.deepEqual(await followed.read(), ITEMS);
});

test('the intact copy is preserved once if the other one gets a corrupt record', async (t) => {
  const { followed, preserved } = await prepare(t, 1);
  const follower = await followed.openFollower();
  await follower.pass();
  damageValue(followed.dataDir, 'a', 'byte');
  for (let count = 0; count < 4; count++) {
    await followed.write({ count });
    await follower.pass();
  }
  t.is(preserved().length, 1);
  t.deepEqual(await followed.read(preserved()[0]), ITEMS);
});

test('a continuous backup continues after each node was salvaged and repaired', async (t) => {
  const { followed, preserved, point } = await prepare(t, 3);
  const follower = await followed.follow();
  await using cluster = await followed.open();
  for (const id of cluster.nodeIds) {
    await cluster.node(id).corrupt();
    await cluster.repair();
    for (const step of [1, 2]) {
      await cluster.map('teas').set('last', id + step);
      await follower.pass();
    }
  }
  t.true(await follower.saveSnapshot(point, signal));
  t.deepEqual(await followed.read(point), { ...ITEMS, last: 'c2' });
  t.deepEqual([preserved(), readUnrepairedNodes(point)], [[], []]);
});

test('the last intact state is preserved if salvage loses records', async (t) => {
  const { followed, preserved, point } = await prepare(t, 1);
  const follower = await followed.follow();
  damageValue(followed.dataDir, 'a', 'page');
  await using cluster = await followed.open();
  await t.throwsAsync(cluster.backup(path.join(followed.parent, 'once')));
  for (let count = 0; count < 4; count++) {
    await cluster.map('teas').set('count', count);
    t.like(await follower.pass(), { status: 'advanced' });
  }
  t.is(preserved().length, 1);
  t.deepEqual(await followed.read(preserved()[0]), ITEMS);
  await follower.saveSnapshot(point, signal);
  t.deepEqual(readUnrepairedNodes(point), ['a']);
});

for (const extent of ['page', 'byte'] as const) {
  test(`a bad ${extent} in the backup fails a restore point, and is copied again`, async (t) => {
    const { followed, point } = await prepare(t, 1);
    const follower = await followed.follow();
    damageValue(followed.latest, 'a', extent);
    await t.throwsAsync(follower.saveSnapshot(point, signal), { message: /is corrupt/ });
    fs.rmSync(point, { recursive: true });
    await follower.pass();
    t.true(await follower.saveSnapshot(point, signal));
    t.deepEqual(await followed.read(point), ITEMS);
  });
}
