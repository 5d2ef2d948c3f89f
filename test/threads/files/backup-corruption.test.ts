/** A backup of a corrupt cluster repairs it, and never replaces an intact backup with a worse one. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { backup } from '../../../lib/cli/backup.ts';
import { Cluster } from '../../../lib/index.ts';
import { createOutput } from '../../../lib/terminal/output.ts';
import { inspectNode, surveyDirectory } from '../../../workers/storage/inspect/inspect.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess } from '../../helpers/shared/shared-process.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { damageOptions, damageValue, fillDirectory } from '../../helpers/store/store-damage.ts';

const { signal } = new AbortController();

async function prepare(t: ExecutionContext, nodes: number) {
  const parent = fs.realpathSync(quickFolder(t));
  const [dataDir, target] = [path.join(parent, 'data'), path.join(parent, 'backups')];
  await fillDirectory(dataDir, nodes);
  const open = () => Cluster.open({ ...damageOptions, dataDir });
  await using cluster = await open();
  const first = path.basename((await cluster.backup(target, { keep: 1 })).path);
  const output = { ...createOutput(false), say() {}, remark() {} };
  const runCommand = () => backup(dataDir, target, { keep: 1 }, { output, signal });
  return { dataDir, target, open, first, runCommand };
}

async function problemsOf(directory: string): Promise<string[]> {
  const survey = surveyDirectory(directory)!;
  const reports = await Promise.all(survey.nodes.map((node) => inspectNode(survey, node, signal)));
  return reports.flatMap(({ problems }) => problems);
}

for (const extent of ['page', 'byte'] as const) {
  test(`a backup repairs a bad ${extent} in its source, and is intact`, async (t) => {
    const { dataDir, target, open, first } = await prepare(t, 3);
    damageValue(dataDir, 'b', extent);
    await using cluster = await open();
    const result = await cluster.backup(target, { keep: 1 });
    await cluster.close();
    t.deepEqual(result.removed, [first]);
    t.deepEqual(await problemsOf(result.path), []);
    t.deepEqual(await problemsOf(dataDir), []);
  });

  test(`backups that lost records to a bad ${extent} replace only each other`, async (t) => {
    const { dataDir, target, open, first, runCommand } = await prepare(t, 1);
    damageValue(dataDir, 'a', extent);
    t.is(await runCommand(), 1);
    await using cluster = await open();
    await t.throwsAsync(cluster.backup(target, { keep: 1 }), {
      code: 'RINGLET_STORE_CORRUPT',
      message: /was saved, but.*ringlet recover/,
    });
    t.is(fs.readdirSync(target).length, 2);
    t.deepEqual(await problemsOf(path.join(target, first)), []);
  });
}

for (const state of ['closed', 'locked', 'shared']) {
  test(`the command takes an intact backup of a ${state} directory with a bad page`, async (t) => {
    const { dataDir, target, open, runCommand } = await prepare(t, 3);
    damageValue(dataDir, 'b', 'page');
    if (state === 'shared') await SharedProcess.start(t, { ...damageOptions, dataDir });
    await using _cluster = state === 'locked' ? await open() : null;
    t.is(await runCommand(), 0);
    t.deepEqual(await problemsOf(path.join(target, fs.readdirSync(target)[0]!)), []);
  });
}

test('a backup fails until a killed node with a bad page is restarted', async (t) => {
  const { dataDir, target, open, first } = await prepare(t, 3);
  await using cluster = await open();
  await cluster.node('b').kill();
  damageValue(dataDir, 'b', 'page');
  await t.throwsAsync(cluster.backup(target, { keep: 1 }), {
    code: 'RINGLET_STORE_CORRUPT',
    message: /Restart the nodes that are down \(b\)/,
  });
  t.deepEqual(fs.readdirSync(target), [first]);
  await cluster.node('b').restart();
  t.deepEqual(await problemsOf((await cluster.backup(target, { keep: 1 })).path), []);
});

test('a backup fails while a killed node has the file of another node', async (t) => {
  const { dataDir, target, open, first } = await prepare(t, 3);
  await using cluster = await open();
  await cluster.node('b').kill();
  fs.copyFileSync(path.join(target, first, 'a.db'), path.join(dataDir, 'b.db'));
  await t.throwsAsync(cluster.backup(target, { keep: 1 }), {
    code: 'RINGLET_STORE_CORRUPT',
    message: /node b: the file belongs to another node/,
  });
  t.deepEqual(fs.readdirSync(target), [first]);
});

for (const [damage, before, fill] of [
  ['a bad byte', 0, 0],
  ['zeros', 2000, 0],
  ['garbage', 2000, 0xff],
] as const) {
  test(`a backup loses nothing if the log of a running node has ${damage}`, async (t) => {
    const { dataDir, target, open } = await prepare(t, 1);
    await using cluster = await open();
    const values = Array.from({ length: 9 }, (_, n) => `logged ${n}`.padEnd(1000, '-'));
    for (const [n, value] of values.entries()) await cluster.map('new').set(`${n}`, value);
    const file = path.join(dataDir, 'a.db-log0');
    const bytes = fs.readFileSync(file);
    const at = bytes.indexOf('logged 5');
    fs.writeFileSync(file, bytes.fill(fill, at - before, at + 1), { flag: 'r+' });
    const result = await cluster.backup(target, { keep: 1 });
    await using restored = await Cluster.open({ ...damageOptions, dataDir: result.path });
    for (const [n, value] of values.entries()) t.is(await restored.map('new').get(`${n}`), value);
  });
}

test('a rejected backup does not silence the progress of another in a client process', async (t) => {
  const { dataDir } = await prepare(t, 3);
  await SharedProcess.start(t, { ...damageOptions, dataDir });
  await using client = await Cluster.open({
    ...damageOptions,
    dataDir,
    shared: true,
    host: false,
  });
  const reported = new Set<string>();
  const start = (name: string) =>
    client.backup(quickFolder(t), { onProgress: () => reported.add(name) });
  await Promise.all([
    start('first'),
    t.throwsAsync(start('second'), { code: 'RINGLET_OVERLOADED' }),
  ]);
  t.deepEqual([...reported], ['first']);
});
