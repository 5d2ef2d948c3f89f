/**
 * Tests maps while nodes and processes fail or join. `test/stores/` tests the guarantees that hold
 * on every store.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { openThreads } from '../../helpers/cluster/cluster-threads.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { unhurried } from '../../helpers/store/several-folders.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

test.serial('a bucket and a map with the same name are independent', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, durability: 'memory' });
  await cluster.bucket('users').set('bob', new Uint8Array(1));
  t.is(await cluster.map('users').get('bob'), undefined);
});

test.serial('a cursor stays valid after a restart, and in later releases', async (t) => {
  const options = { dataDir: temporaryFolder(t), nodes: 3, threads: 0 };
  const query = { index: 'age', limit: 1 };
  const cursors = ['AYqbnmIZCI8XBMA-AP8A_wD_AP8A_wD_AAFhbm60HDXl'];
  {
    await using cluster = await Cluster.open(options);
    const users = cluster.map('users', { indexes: { age: 'age' } });
    await users.setMany(['ann', 'bob'].map((name) => [name, { age: 30 }]));
    cursors.push((await users.page(query)).cursor!);
  }
  await using cluster = await Cluster.open(options);
  for (const cursor of cursors) {
    const page = await cluster.map('users').page({ ...query, cursor });
    t.like(page, { items: [{ key: 'bob' }], cursor: null });
  }
});

test.serial("only a bucket's error advises lowering the quorum when nodes are down", async (t) => {
  await using cluster = await Cluster.open({ nodes: 3, threads: 0, durability: 'memory' });
  const [map, bucket] = [cluster.map('users'), cluster.bucket('users')];
  await cluster.node('b').kill();
  await cluster.node('c').kill();
  const code = 'RINGLET_UNAVAILABLE';
  const message =
    /too few nodes are up \(1 of 3\).* Restart the nodes that are down or heal the network\. /;
  await t.throwsAsync(map.set('ann', 1), { code, message });
  await t.throwsAsync(map.get('ann'), { code, message });
  await t.throwsAsync(listOf(map.keys()), { code, message });
  await t.throwsAsync(bucket.get('ann'), { code, message: /or lower the read quorum `r`/ });
  await t.throwsAsync(listOf(bucket.keys()), { code, message: /or lower the read quorum `r`/ });
  const put = bucket.put('ann', new Uint8Array(1));
  await t.throwsAsync(put, { code, message: /or lower the write quorum `w`/ });
});

test.serial(
  'a read after a write is served from the cache, unless a fault could affect it',
  async (t) => {
    await using cluster = await Cluster.open({ nodes: 3, threads: 1, durability: 'memory' });
    const users = cluster.map<number>('users');
    const askedCount = async () => {
      const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
      return nodes.reduce((sum, { counters }) => sum + counters.getCount, 0);
    };
    let value = 0;
    const asksNodes = async (options = {}) => {
      await users.set('ann', ++value);
      const before = await askedCount();
      t.is(await users.get('ann', options), value);
      return (await askedCount()) > before;
    };
    // Nodes allow reads without a message soon after their start.
    await askUntil(async () => !(await asksNodes()));
    const { count } = cluster.latencies().get;
    t.false(await asksNodes());
    t.is(cluster.latencies().get.count, count + 1);
    t.true(await asksNodes({ coordinator: 'a' }));

    const unobserve = await cluster.network.observe({}, () => {});
    t.false(await asksNodes(), 'an observer is not a fault');
    await unobserve();

    const owners = ['a', 'b'].map((id) => cluster.node(id));
    await users.set('ann', ++value);
    for (const node of owners) await node.pause();
    await t.throwsAsync(users.get('ann', { timeoutMs: 50 }));
    await owners[0]!.resume();
    await owners[1]!.kill();
    await owners[1]!.restart();
    await askUntil(async () => !(await asksNodes()));
  },
);

test.serial('a single-replica read succeeds when the other replicas are down [slow]', async (t) => {
  const { cluster } = await openThreads(t, { nodes: 3, threads: 1, ...unhurried });
  const users = cluster.map<string>('users');
  const keys = Array.from({ length: 20 }, (_, index) => ['all', `${index}`] as const);
  await Promise.all(keys.map((key) => users.set(key, 'new')));
  await cluster.repair();
  await cluster.node('a').kill();
  await cluster.node('b').kill();
  await t.throwsAsync(users.get(keys[0]!), { code: 'RINGLET_UNAVAILABLE' });
  const values = await Promise.all(keys.map((key) => users.get(key, { copy: 'any' })));
  t.deepEqual(new Set(values), new Set(['new']));
  t.is((await listOf(users.entries({ copy: 'any' }))).length, keys.length);
  await t.throwsAsync(users.get('a', { copy: 'new' as 'any' }), {
    code: 'RINGLET_OPTION_INVALID',
  });
});

test.serial('without faults, a single-replica read sees the preceding write', async (t) => {
  await using cluster = await Cluster.open({ dataDir: temporaryFolder(t), nodes: 3, threads: 1 });
  const counts = cluster.map<number>('counts');
  for (let count = 0; count < 200; count++) {
    await counts.set('key', count);
    // Repeated reads fill the nodes' read caches, which a write clears only on arrival.
    for (let repeat = 0; repeat < 3; repeat++) {
      t.is(await counts.get('key', { copy: 'oldest' }), count);
    }
  }
});

test.serial('the transactions of a killed process are applied atomically [slow]', async (t) => {
  const dataDir = temporaryFolder(t);
  const accountCount = 10;
  const child = fileURLToPath(new URL('../../helpers/crash/transfer-child.ts', import.meta.url));
  const acknowledged: string[] = [];
  for (let run = 0; run < 3; run++) {
    const process_ = spawn(process.execPath, [child, dataDir, String(accountCount)], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const lines = createInterface({ input: process_.stdout });
    let count = 0;
    lines.on('line', (line) => {
      acknowledged.push(line);
      if (++count === 100 + 37 * run) process_.kill('SIGKILL');
    });
    await Promise.all([once(process_, 'exit'), once(lines, 'close')]);
    await using cluster = await Cluster.open({ dataDir, threads: 1 });
    const accounts = cluster.map<number>('accounts');
    const log = cluster.map<string>('log');
    const ids = Array.from({ length: accountCount }, (_, index) => `account ${index}`);
    const values = await cluster.transaction(ids.map((id) => [accounts, id] as const));
    const total = values.reduce<number>((sum, value) => sum + (value ?? 100), 0);
    t.is(total, 100 * accountCount);
    const logged = await listOf(log.entries());
    const known = new Set(logged.map(([key]) => key));
    t.deepEqual(
      acknowledged.filter((line) => !known.has(line)),
      [],
    );
    // The account balances must match the transfer log.
    const expected = new Map(ids.map((id) => [id, 100]));
    for (const [, text] of logged) {
      const [from, to] = text.split(' > ') as [string, string];
      expected.set(from, expected.get(from)! - 1);
      expected.set(to, expected.get(to)! + 1);
    }
    t.deepEqual(
      values.map((value) => value ?? 100),
      [...expected.values()],
    );
  }
});

test.serial(
  'a cluster that started with one node keeps its maps when it grows [slow]',
  async (t) => {
    const dataDir = temporaryFolder(t);
    const replication = { n: 3, r: 1, w: 1 };
    {
      await using cluster = await Cluster.open({ dataDir, nodes: 1, replication });
      const counts = cluster.map<number>('counts');
      for (let index = 0; index < 50; index++) await counts.set(`k${index}`, index);
      const change = await cluster.plan().join('b').join('c').commit();
      const updates = Array.from({ length: 50 }, (_, index) =>
        counts.update(`k${index}`, (count = -1) => count + 1),
      );
      await Promise.all([change.done, ...updates]);
      const found = await listOf(counts.entries());
      t.deepEqual(
        found.map(([key, value]) => key === `k${value - 1}`),
        Array(50).fill(true),
      );
    }
    // Most replica nodes would be missing an item that was written with a lower replication factor.
    await using other = await Cluster.open({
      dataDir,
      replication: { n: 2 },
      allowReplicationChange: true,
    });
    const error = await t.throwsAsync(other.map('counts').get('k1'));
    t.like(error, { code: 'RINGLET_OPTION_N', definite: true });
    t.regex(error.message, /have a replication factor of 3, but `replication\.n` is 2/);
    t.not((await listOf(other.export({ r: 2 }))).length, 0);
  },
);

test.serial(
  'a job queue neither loses nor repeats a job when its process is killed [slow]',
  async (t) => {
    const dataDir = temporaryFolder(t);
    const jobCount = 100;
    const child = fileURLToPath(new URL('../../helpers/crash/jobs-child.ts', import.meta.url));
    const done = new Set<string>();
    const twice: string[] = [];
    for (const killAt of [20, 45, Number.POSITIVE_INFINITY]) {
      const process_ = spawn(process.execPath, [child, dataDir, String(jobCount)], {
        stdio: ['ignore', 'pipe', 'inherit'],
      });
      const lines = createInterface({ input: process_.stdout });
      const begun = new Set<string>();
      lines.on('line', (line) => {
        const [what, job] = line.split(' ') as [string, string];
        if (what === 'done') done.add(job);
        else if (begun.has(job) || done.has(job)) twice.push(job);
        else if (begun.add(job).size === killAt) process_.kill('SIGKILL');
      });
      const [[status]] = await Promise.all([once(process_, 'exit'), once(lines, 'close')]);
      t.is(status, killAt < jobCount ? null : 0);
    }
    await using cluster = await Cluster.open({ dataDir, threads: 1 });
    t.deepEqual(twice, []);
    t.deepEqual(await listOf(cluster.map('jobs').keys()), []);
    const results = await listOf(cluster.map<number>('results').values());
    t.deepEqual(results, new Array(jobCount).fill(1));
  },
);
