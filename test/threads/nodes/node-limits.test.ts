/** Clusters with more nodes than their partitions, file descriptors or container allow, or with too few replicas. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { openReplCluster } from '../../helpers/command/repl-cluster.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const posixTest = process.platform === 'win32' ? test.serial.skip : test.serial;
const urlOf = (file: string) => JSON.stringify(new URL(`../../../${file}`, import.meta.url));

/** Runs a module in a process that can open 200 files, and returns the lines that it prints. */
async function runLimited(directory: string, source: string): Promise<string[]> {
  fs.writeFileSync(path.join(directory, 'main.mjs'), source);
  const command = ['-c', 'ulimit -n 200 && exec "$0" main.mjs', process.execPath];
  const { stdout } = await promisify(execFile)('sh', command, { cwd: directory });
  return stdout.trim().split('\n');
}

test.serial('opening warns of nodes without a partition', async (t) => {
  const warned = nextWarning(/RINGLET_EMPTY_NODES/);
  await openReplCluster(t, { nodes: 15, partitions: 8, durability: 'memory' });
  const [{ message }] = await warned;
  t.regex(message, /and 2 more will hold no data.* at most 8 nodes, or .* more `partitions`/);
});

test.serial('a preview warns of nodes that would have no partition', async (t) => {
  const { cluster, run } = await openReplCluster(t, {
    nodes: 7,
    partitions: 8,
    durability: 'memory',
  });
  t.deepEqual((await cluster.plan().join('x').join('y').leave('a').preview()).warnings, []);
  const light = await cluster.plan().join('x', { weight: 0.01 }).preview();
  t.regex(light.warnings[0]!, /^Node x would hold no data.* Make the weights/);
  t.deepEqual(light.problems, []);
  t.regex((await run('plan', 'join x,y', 'preview')).join('\n'), /would hold no data/);
});

test.serial('a preview warns if joining nodes add no replicas to a single node', async (t) => {
  await using single = await Cluster.open({ nodes: 1, threads: 0, durability: 'memory' });
  t.regex((await single.plan().join('b').preview()).warnings.join(), /still have one replica/);
  t.deepEqual((await single.plan().replace('a', 'b').preview()).warnings, []);
  await using prepared = await Cluster.open({
    nodes: 1,
    threads: 0,
    durability: 'memory',
    replication: { n: 3 },
  });
  t.deepEqual((await prepared.plan().join('b').preview()).warnings, []);
});

test.serial('a preview warns of the removal of a majority of the replicas', async (t) => {
  await using cluster = await Cluster.open({ nodes: 3, threads: 0, durability: 'memory' });
  const plan = () => cluster.plan().join('x').join('y').remove('a');
  const { warnings, problems } = await plan().remove('b').preview();
  t.regex(warnings.join(), /^Acknowledged writes can be lost.* on a, b\./);
  t.deepEqual(problems, []);
  t.deepEqual((await plan().leave('b').preview()).warnings, []);
});

test.serial('nodes that cannot fit in the container are rejected', async (t) => {
  const { constrainedMemory } = process;
  t.teardown(() => void Object.assign(process, { constrainedMemory }));
  process.constrainedMemory = () => 128 * 2 ** 20;
  await t.throwsAsync(Cluster.open({ nodes: 1024, durability: 'memory' }), {
    code: 'RINGLET_OPTION_INVALID',
    message: /1024 nodes do not fit .* 128 MiB.* Raise the limit/,
  });
});

posixTest('[slow] only nodes that lack file descriptors are rejected', async (t) => {
  const lines = await runLimited(
    quickFolder(t),
    `import fs from 'node:fs';
    import { Cluster } from ${urlOf('lib/index.ts')};
    const report = (error) => console.log(error.code, error.definite, error.message);
    const options = { dataDir: 'data', threads: 1, requestTimeoutMs: 60000 };
    await Cluster.open({ ...options, nodes: 40 }).catch(report);
    const cluster = await Cluster.open({ ...options, nodes: 20, background: { idleMs: 1 } });
    await cluster.map('m').setMany(Array.from({ length: 200 }, (_, n) => ['k' + n, n]));
    const plan = cluster.plan();
    for (let index = 0; index < 10; index++) plan.join('x' + index);
    await plan.commit().catch(report);
    console.log(cluster.nodeIds.filter((id) => cluster.node(id).isUp).length);
    await cluster.close();
    for (let index = 0; index < 100; index++) fs.openSync('main.mjs');
    await Cluster.open(options).catch(report);`,
  );
  t.regex(
    lines[0]!,
    /^RINGLET_STORE_FAILED true .*40 nodes needs at least 281 .*hard limit on open files to 1824/,
  );
  t.regex(lines[1]!, /^RINGLET_STORE_FAILED true .*a node needs at least 8 /);
  t.is(lines[2], '20');
  t.regex(lines[3]!, /20 nodes needs at least 141 /);
});

posixTest('the available files are also counted if the system reports no limit', async (t) => {
  const [counted, probed, spare] = await runLimited(
    quickFolder(t),
    `import { canSpareFiles, countAvailableFiles } from ${urlOf('workers/system/open-files.ts')};
    const spare = [undefined, null].map((limit) => [6, 150].map((n) => canSpareFiles(n, limit)));
    console.log([countAvailableFiles(500), countAvailableFiles(500, null), spare].join('\\n'));`,
  );
  t.true(Number(counted) > 100 && Number(counted) < 200);
  t.true(
    Math.abs(Number(probed) - Number(counted)) <= 2,
    'the loader may still be closing the two modules',
  );
  t.is(spare, 'true,false,true,false');
});

posixTest('a backup that runs out of file descriptors says so at every stage', async (t) => {
  const messages = await runLimited(
    quickFolder(t),
    `import fs from 'node:fs';
    import { Cluster } from ${urlOf('lib/index.ts')};
    const cluster = await Cluster.open({ dataDir: 'data', nodes: 3, threads: 0 });
    await cluster.backup('first');
    for (let spareCount = 0; spareCount < 12; spareCount++) {
      const held = [];
      try {
        for (;;) held.push(fs.openSync('main.mjs'));
      } catch {}
      for (const file of held.splice(0, spareCount)) fs.closeSync(file);
      await cluster.backup('copy' + spareCount).catch((error) => console.log(error.message));
      for (const file of held) fs.closeSync(file);
    }
    await cluster.close();`,
  );
  for (const message of messages) t.regex(message, /limit o[nf] open files/);
});
