/** A cluster on threads is opened, used, closed and opened again. It leaves nothing behind. */
import fs from 'node:fs';
import { Cluster, isRingletError, json, string } from '../../../lib/index.ts';
import { runChild, threadPreload } from '../../helpers/cluster/cluster-process.ts';
import { keysOf, outcomeOf } from '../../helpers/cluster/cluster-threads.ts';
import { askUntil, WAIT_MS_MAX, within } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { unhurried } from '../../helpers/store/several-folders.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

test('puts, updates and deletes persist after the cluster is reopened', async (t) => {
  const dataDir = temporaryFolder(t);
  const options = { dataDir, nodes: 5, threads: 2, ...unhurried };
  const carts = { codec: json<string[]>() };
  {
    await using cluster = await Cluster.open(options);
    const bucket = cluster.bucket('carts', carts);
    t.is((await bucket.get('new')).value, undefined);
    for (const key of ['kept', 'changed', 'deleted']) await bucket.put(key, [key]);
    t.deepEqual(await bucket.update('changed', (cart = []) => [...cart, 'more']), [
      'changed',
      'more',
    ]);
    await bucket.delete('deleted');
    t.is((await bucket.get('deleted')).value, undefined);
    t.deepEqual((await bucket.get('changed')).value, ['changed', 'more']);
  }
  await using cluster = await Cluster.open(options);
  const bucket = cluster.bucket('carts', carts);
  t.deepEqual((await bucket.get('kept')).value, ['kept']);
  t.deepEqual((await bucket.get('changed')).value, ['changed', 'more']);
  t.is((await bucket.get('deleted')).value, undefined);
  await cluster.close();
  await t.throwsAsync(Cluster.open({ ...options, durability: 'memory' }), {
    code: 'RINGLET_OPTION_INVALID',
    message: /would ignore the existing data/,
  });
});

test('a node detects that its files were rolled back, and does not reuse write IDs (dots)', async (t) => {
  const dataDir = temporaryFolder(t);
  const options = { dataDir, nodes: 3, threads: 1, ...unhurried };
  const write = async (value: string) => {
    await using cluster = await Cluster.open(options);
    const bucket = cluster.bucket('b', { codec: string, replication: { w: 3 } });
    for (const key of keysOf('k', 20)) await bucket.put(key, value);
    return cluster.events.recent.flatMap((event) => (event.type === 'store' ? [event.status] : []));
  };
  const files = () => fs.readdirSync(dataDir).filter((name) => name.startsWith('a.db'));
  t.deepEqual(await write('one'), []);
  const copy = temporaryFolder(t);
  for (const name of files()) fs.copyFileSync(`${dataDir}/${name}`, `${copy}/${name}`);
  t.deepEqual(await write('two'), []);
  for (const name of files()) fs.rmSync(`${dataDir}/${name}`);
  for (const name of fs.readdirSync(copy)) fs.copyFileSync(`${copy}/${name}`, `${dataDir}/${name}`);
  t.deepEqual(await write('three'), ['rolled-back']);
  await using cluster = await Cluster.open(options);
  const bucket = cluster.bucket('b', { codec: string });
  for (const key of keysOf('k', 20)) {
    const { siblings } = await bucket.get(key, { fanout: 'all' });
    t.deepEqual([...siblings].sort(), ['one', 'three', 'two'], key);
  }
});

test('closing the cluster under load loses no acknowledged write [slow]', async (t) => {
  const dataDir = temporaryFolder(t);
  const options = { dataDir, nodes: 4, threads: 2, ...unhurried };
  const acknowledged = new Set<string>();
  const refused = new Set<string>();
  const cluster = await Cluster.open(options);
  const bucket = cluster.bucket('b', { codec: string });
  const enough = Promise.withResolvers<void>();
  const writers = keysOf('writer', 32).map(async (writer) => {
    for (let index = 0; ; index++) {
      const key = `${writer} ${index}`;
      const outcome = await outcomeOf(bucket.put(key, key));
      if (outcome === 'ok') acknowledged.add(key);
      if (outcome === 'RINGLET_CLOSED definite') refused.add(key);
      if (outcome !== 'ok') return outcome;
      if (acknowledged.size === 500) enough.resolve();
    }
  });
  await enough.promise;
  await cluster.close();
  const outcomes = await Promise.all(writers);
  t.true(outcomes.includes('RINGLET_INTERRUPTED indefinite'), outcomes.join());
  for (const outcome of outcomes)
    t.regex(outcome, /^RINGLET_(INTERRUPTED indefinite|CLOSED definite)$/);

  await using reopened = await Cluster.open(options);
  const found = reopened.bucket('b', { codec: string });
  for (const key of acknowledged) t.is((await found.get(key)).value, key);
  for (const key of refused) t.is((await found.get(key)).value, undefined);
});

test('close() is idempotent, and later requests fail with RINGLET_CLOSED', async (t) => {
  const cluster = await Cluster.open({ nodes: 3, threads: 2 });
  const bucket = cluster.bucket('b', { codec: string });
  await Promise.all([cluster.close(), cluster.close()]);
  await cluster.close();
  t.is(await outcomeOf(bucket.put('k', 'v')), 'RINGLET_CLOSED definite');
  t.is(await outcomeOf(bucket.get('k')), 'RINGLET_CLOSED definite');
  t.is(await outcomeOf(cluster.node('a').restart()), 'RINGLET_CLOSED definite');
  t.is(await outcomeOf(cluster.node('a').kill()), 'RINGLET_CLOSED definite');
  t.is(await outcomeOf(cluster.network.heal()), 'RINGLET_CLOSED definite');
  t.is(await outcomeOf(cluster.stats()), 'RINGLET_CLOSED definite');
  t.is(await outcomeOf(cluster.client()), 'RINGLET_CLOSED definite');
});

test('a temporary data directory has mode 0700 and is removed when the cluster closes', async (t) => {
  let directory = '';
  {
    await using cluster = await Cluster.open({ nodes: 1, threads: 1 });
    directory = cluster.dataDir;
    t.is(fs.statSync(directory).mode & 0o777, 0o700);
    t.true(fs.existsSync(`${directory}/a.db`));
  }
  t.false(fs.existsSync(directory));
});

test('a temporary data directory is removed when the process exits without closing the cluster [slow]', async (t) => {
  const { stdout } = await runChild('left');
  t.regex(stdout, /ringlet-/);
  t.false(fs.existsSync(stdout));
});

test('the temporary folder of a killed process is removed when the next cluster opens [slow]', async (t) => {
  const environment = { TMPDIR: fs.realpathSync(temporaryFolder(t)) };
  const { stdout: left } = await runChild('killed', [], [], environment);
  t.true(fs.existsSync(`${left}/a.db`));
  const { code } = await runChild('life', [], [], environment);
  t.is(code, 0);
  t.deepEqual(fs.readdirSync(environment.TMPDIR), []);
});

test('a cluster closes at once although a preloaded module keeps its threads running [slow]', async (t) => {
  const preload = threadPreload('setInterval(() => {}, 1000);');
  // If the host waited for `controlTimeoutMs`, the process would outlast this test's patience.
  const options = JSON.stringify({ nodes: 5, threads: 2, controlTimeoutMs: 3 * WAIT_MS_MAX });
  const { code } = await within(
    runChild('openAndClose', [options], [], preload),
    () => 'the start',
  );
  t.is(code, 0);
});

test('a data directory is locked while its cluster is open, and unlocked by close()', async (t) => {
  const options = { dataDir: temporaryFolder(t), nodes: 2, threads: 1 };
  const cluster = await Cluster.open(options);
  const error = await t.throwsAsync(Cluster.open(options));
  t.true(isRingletError(error, 'RINGLET_DATADIR_LOCKED'));
  await cluster.close();
  await using again = await Cluster.open(options);
  t.is(again.dataDir, cluster.dataDir);
});

test('a listener that throws stops neither the process nor supervision [slow]', async (t) => {
  const { code, stdout } = await runChild('throwing-listener');
  t.is(stdout, 'A listener of a Ringlet cluster failed: mine\nup again\n');
  t.is(code, 0);
});

test('a process exits cleanly after it has used and closed a cluster [slow]', async (t) => {
  const { code, stdout, stderr } = await runChild('life');
  t.is(stdout, 'done\n');
  t.is(stderr, '');
  t.is(code, 0);
});

test('a process that is kept running by a forgotten cluster gets a warning [slow]', async (t) => {
  const { code, stdout, stderr } = await runChild('forgotten');
  t.is(stdout, 'in time\n');
  t.regex(stderr, /\[RINGLET_STILL_OPEN\] Warning: .*Call `cluster\.close\(\)`/);
  t.is(code, 0);
});

test('a process exits cleanly if it closes the cluster while worker threads are crashing [slow]', async (t) => {
  const { code, stdout, stderr } = await runChild('close-while-dying');
  t.is(stdout, 'done\n');
  t.is(stderr, '');
  t.is(code, 0);
});

test('repair() reports completion only if the replicas match, even if a node is wiped during the repair [slow]', async (t) => {
  await using cluster = await Cluster.open({ nodes: 3, threads: 1, partitions: 8, ...unhurried });
  const bucket = cluster.bucket('b', { codec: string, replication: { w: 3 } });
  await Promise.all(keysOf('k', 200).map((key) => bucket.put(key, 'v')));
  const node = cluster.node('b');
  let restarted = Promise.resolve();
  const onProgress = ({ doneCount, totalCount }: { doneCount: number; totalCount: number }) => {
    if (doneCount === totalCount) restarted = node.wipe().then(() => node.restart());
  };
  const first = await cluster.repair({ onProgress });
  const clean = { keyCount: 200, divergedCount: 0, missingCount: 0, hintCount: 0, downCount: 0 };
  if (first.isComplete) t.like(await cluster.verify(), clean);
  await restarted;
  await askUntil(
    () => cluster.repair(),
    ({ isComplete }) => isComplete,
  );
  t.like(await cluster.verify(), clean);
});

test('a repair right after a long network partition includes the isolated node [slow]', async (t) => {
  await using cluster = await Cluster.open({
    nodes: 3,
    threads: 1,
    durability: 'memory',
    requestTimeoutMs: WAIT_MS_MAX,
    background: { probeMs: 1000 },
  });
  await cluster.network.partition([['a']]);
  await cluster.bucket('b', { codec: string }).put('k', 'v', { coordinator: 'a', w: 1 });
  await askUntil(async () => {
    const { peers } = (await cluster.node('b').stats())!;
    return peers.some(({ id, verdict }) => id === 'a' && verdict === 'down');
  });
  await cluster.network.heal();
  t.true((await cluster.repair()).isComplete);
  t.like(await cluster.verify(), { keyCount: 1, divergedCount: 0, missingCount: 0 });
});

test('a wiped node starts empty, and gets its records back [slow]', async (t) => {
  await using cluster = await Cluster.open({
    nodes: 3,
    threads: 1,
    durability: 'normal',
    ...unhurried,
  });
  const bucket = cluster.bucket('b', { codec: string, replication: { w: 3 } });
  for (const key of keysOf('k', 20)) await bucket.put(key, 'v');
  const node = cluster.node('b');
  const filesOf = () => fs.readdirSync(cluster.dataDir).filter((name) => name.startsWith('b.'));
  await node.wipe();
  t.false(node.isUp);
  t.deepEqual(filesOf(), []);
  await node.restart();
  t.like(cluster.events.recent.at(-1), { node: 'b', reason: 'created' });
  // A repair skips a partition whose nodes are slow.
  await askUntil(
    () => cluster.repair(),
    ({ isComplete }) => isComplete,
  );
  for (const key of keysOf('k', 20)) {
    const [, own] = await cluster.replicas(bucket, key);
    t.like(own, { node: 'b', state: 'stored', siblings: [{ value: 'v' }] }, key);
  }
  await node.wipe();
  await node.wipe();
  t.false(node.isUp);
  await node.restart();
  await Promise.allSettled([node.wipe(), node.restart()]);
  t.is(node.isUp, filesOf().includes('b.db'), 'the store file exists exactly if the node is up');
});
