/** Tests `ringlet restore`, restores with `ringlet backup`, and what other commands do with a torn copy. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { backup } from '../../lib/cli/backup.ts';
import { exportDirectory } from '../../lib/cli/export.ts';
import { importDirectory } from '../../lib/cli/import.ts';
import { inspect } from '../../lib/cli/inspect.ts';
import { recover } from '../../lib/cli/recover.ts';
import { Cluster } from '../../lib/index.ts';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { createOutput } from '../../lib/terminal/output.ts';
import { findCluster, writeCluster } from '../../workers/storage/directory/cluster-file.ts';
import { runBriefly } from '../helpers/command/command.ts';
import { openVersioned, readVersion, writeVersion } from '../helpers/restore/versioned-data.ts';
import test from '../helpers/runner/serial.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

const terminal = {
  output: { ...createOutput(false), say() {}, remark() {} },
  signal: new AbortController().signal,
};

async function setUp(t: ExecutionContext) {
  const parent = fs.realpathSync(quickFolder(t));
  const [source, dataDir] = [path.join(parent, 'backups'), path.join(parent, 'data')];
  await using cluster = await openVersioned(path.join(parent, 'original'));
  const save = async (version: string) => {
    await writeVersion(cluster, version);
    return (await cluster.backup(source, { keep: 2 })).path;
  };
  return { source, dataDir, first: await save('1'), second: await save('2') };
}

test('--list shows the backups, and --at selects one by its name', async (t) => {
  const { source, dataDir, first, second } = await setUp(t);
  const run = async (...words: string[]) =>
    JSON.parse((await runBriefly(['restore', source, '--json', ...words])).stdout);
  t.like(await run('--list'), { backups: [{ path: second }, { path: first }] });
  t.like(await run(dataDir, '--at', path.basename(first)), {
    backup: { path: first },
    previousPath: null,
  });
  t.is(await readVersion(dataDir), '1');
});

test('a torn copy is reported by inspect, and is usable only after recover', async (t) => {
  const { dataDir, first, second } = await setUp(t);
  for (const name of ['a.db', 'marks/a.mark'])
    fs.copyFileSync(path.join(first, name), path.join(second, name));
  t.is(await inspect(second, {}, terminal), ExitStatus.Failed);
  await t.throwsAsync(backup(second, dataDir, {}, terminal), { message: /mixes files/ });
  t.is(await recover(second, { folder: [], yes: true }, terminal), ExitStatus.Ok);
  t.regex(await readVersion(second), /^[12,]+$/);
});

test('an import of a backup refers to `ringlet restore`', async (t) => {
  const { source, dataDir, first } = await setUp(t);
  for (const one of [source, first])
    await t.throwsAsync(importDirectory(dataDir, one, { durability: 'full' }, terminal), {
      message: /ringlet restore/,
    });
});

test('a source with the backups of two clusters is rejected, unless one backup is named', async (t) => {
  const { source, dataDir, first, second } = await setUp(t);
  {
    await using other = await openVersioned(dataDir);
    await writeVersion(other, 'other');
    await other.backup(source, { keep: 2 });
  }
  for (const at of [undefined, new Date()]) {
    const error = await t.throwsAsync(Cluster.restore(source, dataDir, { at }), {
      code: 'RINGLET_DATADIR',
    });
    t.true(error.message.includes(path.basename(second)));
  }
  t.is(await readVersion(dataDir), 'other');
  await Cluster.restore(second, dataDir);
  t.is(await readVersion(dataDir), '2');
  t.is((await runBriefly(['restore', source, dataDir, '--at', path.basename(first)])).status, 0);
  t.is(await readVersion(dataDir), '1');
});

test('a backup or an export leaves a directory of the previous release in its format', async (t) => {
  const { dataDir, source, first } = await setUp(t);
  await Cluster.restore(first, dataDir);
  await readVersion(dataDir);
  writeCluster(dataDir, { ...findCluster(dataDir)!, format: 7, cursorKey: undefined });
  const copy = path.join(source, 'copy');
  t.is(await backup(dataDir, copy, {}, terminal), ExitStatus.Ok);
  t.is(await exportDirectory(dataDir, `${copy}.jsonl`, { bucket: [] }, terminal), ExitStatus.Ok);
  t.deepEqual(
    [dataDir, copy].map((one) => findCluster(one)!.format),
    [7, 7],
  );
  t.is(await readVersion(copy), '1');
});
