/**
 * Tests that two nodes of the default five cannot lose their data without an error or a warning. Node
 * `c` misses the latest writes, so the partitions that it shares with `a` and `b` have only old values.
 */
import { once } from 'node:events';
import fs from 'node:fs';
import type { ExecutionContext } from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { runCommand } from '../../helpers/command/command.ts';
import test from '../../helpers/runner/serial.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const keys = Array.from({ length: 40 }, (_, index) => `k${index}`);
const rolledBack = { code: 'RINGLET_STORE_ROLLED_BACK', message: /ringlet recover/ };

async function openWithLaggingNode(t: ExecutionContext) {
  const dataDir = temporaryFolder(t);
  const options = { dataDir, partitions: 16, seed: 1, threads: 0, requestTimeoutMs: 60_000 };
  const cluster = await Cluster.open(options);
  t.teardown(() => cluster.close());
  const map = cluster.map<string>('m');
  await map.setMany(keys.map((key) => [key, 'old']));
  await cluster.node('c').kill();
  await map.setMany(keys.map((key) => [key, 'new']));
  const lose = (id: string) => fs.rmSync(`${dataDir}/${id}.db`);
  return { cluster, options, lose };
}

test('a cluster of five does not open after two nodes have lost their files', async (t) => {
  const { cluster, options, lose } = await openWithLaggingNode(t);
  await cluster.close();
  lose('a');
  lose('b');
  await t.throwsAsync(Cluster.open(options), rolledBack);
  const { stdout } = await runCommand(['recover', options.dataDir, '--json']);
  t.like(JSON.parse(stdout), { mayMissWrites: true, isRecovered: false });
});

test('two unreadable files are noticed even if their marks are missing', async (t) => {
  const { cluster, options } = await openWithLaggingNode(t);
  await cluster.close();
  for (const id of ['a', 'b']) {
    fs.truncateSync(`${options.dataDir}/${id}.db`);
    fs.rmSync(`${options.dataDir}/marks/${id}.mark`);
  }
  await t.throwsAsync(Cluster.open(options), { code: 'RINGLET_STORE_CORRUPT' });
  const { stdout } = await runCommand(['recover', options.dataDir, '--yes', '--json']);
  t.like(JSON.parse(stdout), { mayMissWrites: true, isRecovered: true });
});

test('a node that is still recovering from a loss cannot stand in for a second one', async (t) => {
  const { cluster, options, lose } = await openWithLaggingNode(t);
  // Node `a` cannot finish its recovery while `b` and `c` are down.
  for (const id of ['a', 'b']) await cluster.node(id).kill();
  lose('a');
  await cluster.node('a').restart();
  lose('b');
  await t.throwsAsync(cluster.node('b').restart(), rolledBack);
  await cluster.close();
  await t.throwsAsync(Cluster.open(options), rolledBack);
  const { stdout } = await runCommand(['recover', options.dataDir, '--json']);
  t.like(JSON.parse(stdout), { mayMissWrites: true });
});

test('older copies of two nodes are noticed even if their marks are restored too', async (t) => {
  const { cluster, options } = await openWithLaggingNode(t);
  await cluster.close();
  const older = temporaryFolder(t);
  fs.cpSync(options.dataDir, older, { recursive: true });
  {
    await using reopened = await Cluster.open(options);
    await reopened.map('m').clear();
  }
  for (const file of ['a.db', 'b.db', 'marks/a.mark', 'marks/b.mark'])
    fs.copyFileSync(`${older}/${file}`, `${options.dataDir}/${file}`);
  await t.throwsAsync(Cluster.open(options), rolledBack);
  const { stdout } = await runCommand(['recover', options.dataDir, '--json']);
  t.like(JSON.parse(stdout), { mayMissWrites: true });
  fs.rmSync(`${options.dataDir}/marks`, { recursive: true });
  await t.throwsAsync(Cluster.open(options), rolledBack);
  const { status, stdout: recovered } = await runCommand([
    'recover',
    options.dataDir,
    '--yes',
    '--json',
  ]);
  t.is(status, 0);
  t.like(JSON.parse(recovered), { mayMissWrites: true, isRecovered: true });
});

test('after a repair, another node can lose its files', async (t) => {
  const { cluster, options, lose } = await openWithLaggingNode(t);
  await cluster.close();
  for (const id of ['a', 'b']) {
    lose(id);
    await using reopened = await Cluster.open(options);
    t.like(await reopened.repair(), { isComplete: true });
    t.deepEqual(new Set(await reopened.map('m').getMany(keys)), new Set(['new']));
  }
});

test('a repaired node has all of its writes even while it is killed', async (t) => {
  const { cluster, lose } = await openWithLaggingNode(t);
  await cluster.node('c').restart();
  await cluster.node('a').wipe();
  await cluster.node('a').restart();
  await cluster.repair();
  for (const id of ['a', 'b']) await cluster.node(id).kill();
  lose('b');
  await t.notThrowsAsync(cluster.node('b').restart());
});

for (const verb of ['wiped', 'removed']) {
  test(`a warning names the node with which too many replicas are ${verb}`, async (t) => {
    const { cluster } = await openWithLaggingNode(t);
    const warned = once(process, 'warning');
    await cluster.node('a').wipe();
    if (verb === 'wiped') await cluster.node('b').wipe();
    else await cluster.plan().remove('b').commit();
    const [warning] = await warned;
    t.is(warning.code, 'RINGLET_WRITES_AT_RISK');
    t.regex(warning.message, new RegExp(`^Node b was ${verb}`));
  });
}

test('a backup reports that two nodes have lost their files', async (t) => {
  const { cluster, lose } = await openWithLaggingNode(t);
  await cluster.node('c').restart();
  for (const id of ['a', 'b']) await cluster.node(id).kill();
  lose('a');
  await t.notThrowsAsync(cluster.backup(temporaryFolder(t)));
  lose('b');
  await t.throwsAsync(cluster.backup(temporaryFolder(t)), {
    code: 'RINGLET_STORE_CORRUPT',
    message: /replaces no intact backup.*a, b/,
  });
});
