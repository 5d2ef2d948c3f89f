/**
 * One flipped bit in a node's files gives the complete result or an error, and never a shorter
 * result. The bytes are located by their text, so these tests do not depend on the row format.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { isRingletError } from '../../../lib/core/errors.ts';
import type { Cluster, RingPlan } from '../../../lib/index.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-file.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import test from '../../helpers/runner/serial.ts';

const keys = Array.from({ length: 60 }, (_, index) => `row${1000 + index}`);
const KEY = 'row1033';
const textOf = (key: string): string => key.replace('row', 'value').padEnd(600, '.');
const items = keys.map((key): [string, string] => [key, textOf(key)]);

/** A bit to flip, relative to each occurrence of a text. */
interface Flip {
  readonly text: string;
  readonly offsetOf: (position: number) => number;
}

const pageOf = (position: number): number => position - (position % PAGE_SIZE);
const inValue: Flip = { text: 'value1033', offsetOf: (at) => at + 20 };
const inKey: Flip = { text: KEY, offsetOf: (at) => at + 5 };
const flips: Readonly<Record<string, Flip>> = {
  'a value': inValue,
  'a key': inKey,
  'the prefix of a key': { text: KEY, offsetOf: (at) => at - 1 },
  'a row header': { text: KEY, offsetOf: (at) => at - 5 },
  'a page type': { text: KEY, offsetOf: pageOf },
  'the row count of a page': { text: KEY, offsetOf: (at) => pageOf(at) + 4 },
};

/** Creates a closed cluster with `n` replicas, and flips a bit in the files of the given nodes. */
async function corrupted(t: ExecutionContext, n: number, flip: Flip, victims = ['a'], nodes = n) {
  const fixture = new FollowedCluster(t, {
    nodes,
    replication: { n },
    partitions: 8,
    seed: 2,
    durability: 'normal',
  });
  {
    await using cluster = await fixture.open();
    await cluster.map('m').setMany(items);
    if (nodes > 1) await cluster.repair();
  }
  return { fixture, holder: flipBit(t, fixture, flip, victims) };
}

/** Flips the bit on each of the nodes that has the text, and returns the first of them. */
function flipBit(t: ExecutionContext, fixture: FollowedCluster, flip: Flip, victims: string[]) {
  const holders = new Set<string>();
  for (const name of fs.readdirSync(fixture.dataDir)) {
    const node = victims.find((id) => name.startsWith(`${id}.db`));
    if (node === undefined || name.includes('log')) continue;
    const file = path.join(fixture.dataDir, name);
    const bytes = fs.readFileSync(file);
    const matches = bytes.toString('latin1').matchAll(new RegExp(flip.text, 'g'));
    const offsets = new Set([...matches].map(({ index }) => flip.offsetOf(index)));
    for (const offset of offsets) bytes[offset]! ^= 4;
    if (offsets.size > 0) holders.add(node);
    fs.writeFileSync(file, bytes);
  }
  t.true(holders.size > 0, 'the files contain the text');
  return [...holders][0]!;
}

/** Runs an operation that may fail with a `RingletError`, and returns true if it succeeded. */
async function attempt(operation: () => Promise<unknown>): Promise<boolean> {
  try {
    await operation();
    return true;
  } catch (error) {
    if (!isRingletError(error)) throw error;
    return false;
  }
}

async function collect<T>(source: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const one of source) all.push(one);
  return all;
}

/** Asserts that every kind of read is complete unless it fails, and returns true if none fails. */
async function checkReads(t: ExecutionContext, cluster: Cluster): Promise<boolean> {
  const map = cluster.map<string>('m');
  const reads = [
    async () => t.deepEqual((await collect(map.entries())).sort(), items),
    async () => t.is(await map.count(), keys.length),
    async () => {
      const lines = await collect(cluster.export());
      t.deepEqual(lines.flatMap((line) => line.match(/row\d+/) ?? []).sort(), keys);
    },
    ...keys.map((key) => async () => t.is(await map.get(key), textOf(key))),
  ];
  return (await Promise.all(reads.map(attempt))).every(Boolean);
}

async function checkDirectory(t: ExecutionContext, fixture: FollowedCluster, directory: string) {
  await using cluster = await fixture.open(directory);
  await checkReads(t, cluster);
}

type Operation = (t: ExecutionContext, fixture: FollowedCluster) => Promise<void>;
const operations: Readonly<Record<string, Operation>> = {
  reads: (t, fixture) => checkDirectory(t, fixture, fixture.dataDir),
  'a replacement': async (t, fixture) => {
    await using cluster = await fixture.open();
    const { done } = await cluster.plan().replace('a', 'z').commit();
    await attempt(() => done);
    await checkReads(t, cluster);
  },
  'a backup': async (t, fixture) => {
    await using cluster = await fixture.open();
    await cluster.backup(fixture.target);
    await checkDirectory(t, fixture, fixture.target);
  },
  'a continuous backup': async (t, fixture) => {
    const follower = await fixture.follow();
    const outcome = await follower.pass();
    follower.close();
    if (!fs.existsSync(fixture.latest)) {
      t.is(outcome.status, 'waiting');
      t.regex(JSON.stringify([outcome, fixture.events]), /a\.db.* cannot be copied/);
      return;
    }
    const restored = path.join(fixture.parent, 'restored');
    fs.cpSync(fs.realpathSync(fixture.latest), restored, { recursive: true });
    await checkDirectory(t, fixture, restored);
  },
};

for (const n of [1, 3]) {
  for (const [place, flip] of Object.entries(flips)) {
    // These fail the store just like a flip in a key, and three nodes are slow to test.
    if (n === 3 && /prefix|header|type/.test(place)) continue;
    test(`with n=${n}, a flipped bit in ${place} never silently drops an item from reads, backups or rebalancing`, async (t) => {
      for (const [name, operation] of Object.entries(operations)) {
        const { fixture } = await corrupted(t, n, flip);
        const isDone = await attempt(() => operation(t, fixture));
        if (!isDone) t.log(`${name} failed`);
        if (n === 3 && flip === inValue) t.true(isDone, name);
      }
    });
  }
}

type Change = (plan: RingPlan, holder: string) => RingPlan;
const changes: readonly [name: string, nodes: number, n: number, change: Change][] = [
  ['replacement', 1, 1, (plan) => plan.replace('a', 'z')],
  ['leave', 2, 1, (plan, holder) => plan.leave(holder)],
  ['join', 2, 3, (plan) => plan.join('z')],
  ['replacement', 3, 3, (plan) => plan.replace('a', 'z')],
];

for (const [name, nodes, n, change] of changes) {
  test(`rebalancing: with n=${n}, a ${name} reports a lost key and resumes once it is written`, async (t) => {
    const { fixture, holder } = await corrupted(t, n, inValue, ['a', 'b', 'c'], nodes);
    await using cluster = await fixture.open();
    const map = cluster.map<string>('m');
    const { done } = await change(cluster.plan(), holder).commit();
    const code = 'RINGLET_RECORD_CORRUPT';
    await t.throwsAsync(done, { code, message: /row1033.*Overwrite or delete/s });
    await t.throwsAsync(map.get(KEY), { code });
    if (name === 'replacement') await map.set(KEY, textOf(KEY));
    else await map.delete(KEY);
    await cluster.transition()?.done;
    await map.set(KEY, textOf(KEY));
    t.true(await checkReads(t, cluster));
  });
}

test('replacing a node rebuilds an index entry that has no intact replica', async (t) => {
  const fixture = new FollowedCluster(t, { nodes: 1, partitions: 8, durability: 'normal' });
  const options = { indexes: { kind: 'kind' } };
  {
    await using cluster = await fixture.open();
    await cluster.map('m', options).set(KEY, { kind: 'indexed' });
    t.is(await cluster.map('m', options).count({ index: 'kind' }), 1);
  }
  const file = path.join(fixture.dataDir, 'a.db');
  const bytes = fs.readFileSync(file);
  // The entry's key consists of the indexed value and the item's key, and its record follows.
  for (const match of bytes.toString('latin1').matchAll(/indexed..row\d{4}/gs))
    bytes[match.index + match[0].length + 12]! ^= 4;
  fs.writeFileSync(file, bytes);
  await using cluster = await fixture.open();
  const count = () => cluster.map('m', options).count({ index: 'kind' });
  await t.throwsAsync(count, { code: 'RINGLET_RECORD_CORRUPT' });
  await (await cluster.plan().replace('a', 'z').commit()).done;
  t.is(await count(), 1);
});

test('replacing a node succeeds if one replica of a corrupt key is intact', async (t) => {
  const { fixture } = await corrupted(t, 3, inValue, ['a', 'b']);
  await using cluster = await fixture.open();
  await (await cluster.plan().replace('c', 'z').commit()).done;
  t.true(await checkReads(t, cluster));
});

test('replacing a node fails and keeps its files if the only source replica is unreadable', async (t) => {
  const fixture = new FollowedCluster(t, { nodes: 1, partitions: 8, seed: 2 });
  await fixture.write({ [KEY]: 1 });
  await using cluster = await fixture.open();
  const change = await cluster.plan().replace('a', 'z').commit();
  await change.pause();
  await cluster.node('a').kill();
  flipBit(t, fixture, inKey, ['a']);
  await attempt(() => cluster.node('a').restart());
  await change.resume();
  await t.throwsAsync(change.done, { code: 'RINGLET_RECORD_CORRUPT' });
  for (const name of ['a.db', 'a.db.corrupt-1'])
    t.true(fs.existsSync(path.join(fixture.dataDir, name)));
});
