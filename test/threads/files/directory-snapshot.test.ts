/** The snapshot of a directory that is in use has one state, whatever happens while it is copied. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { backup } from '../../../lib/cli/backup.ts';
import { Cluster } from '../../../lib/index.ts';
import { createOutput } from '../../../lib/terminal/output.ts';
import { backUpSnapshot } from '../../../workers/storage/backup/snapshot/snapshot-backup.ts';
import { PAUSE_MS_MAX, requestPause } from '../../../workers/storage/wal/pause-request.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const { signal } = new AbortController();
const terminal = { output: { ...createOutput(false), say() {}, remark() {} }, signal };

function open(dataDir: string, nodes?: number): Promise<Cluster> {
  return Cluster.open({ dataDir, threads: 0, requestTimeoutMs: 60_000, ...(nodes && { nodes }) });
}

/** Runs `work` each time before a file of this name is copied. */
function beforeCopying(t: ExecutionContext, file: string, work: () => Promise<unknown>): void {
  const { copyFile } = fs.promises;
  t.teardown(() => void Object.assign(fs.promises, { copyFile }));
  fs.promises.copyFile = async (source, ...rest) => {
    if (source === file) await work();
    return copyFile(source, ...rest);
  };
}

function prepare(t: ExecutionContext) {
  const [dataDir, target] = [fs.realpathSync(quickFolder(t)), quickFolder(t)];
  const keys = Array.from({ length: 50 }, (_, index) => `${index}`);
  let version = 0;
  const write = (cluster: Cluster) => {
    version++;
    return cluster.map('items').setMany(keys.map((key) => [key, `version ${version}`] as const));
  };
  const check = async () => {
    await using restored = await open(target);
    const values = await listOf(restored.map('items').values());
    t.deepEqual(values, Array(keys.length).fill(`version ${version}`));
  };
  return { dataDir, target, write, check };
}

const changes: Record<string, (cluster: Cluster) => Promise<unknown>> = {
  'only writes': async () => {},
  'restarts a node': (cluster) => cluster.node('a').restart(),
  'loses a node': (cluster) => cluster.node('a').kill(),
  'adds a node': (cluster) => cluster.plan().join('f').commit(),
};

for (const [name, change] of Object.entries(changes)) {
  test(`a snapshot is consistent if the application ${name} during the copy`, async (t) => {
    const { dataDir, target, write, check } = prepare(t);
    await using cluster = await open(dataDir, 5);
    await write(cluster);
    let changed: Promise<unknown> | undefined;
    beforeCopying(t, path.join(dataDir, 'e.db'), () => {
      changed ??= change(cluster).then(() => write(cluster));
      return changed;
    });
    t.truthy(await backUpSnapshot(dataDir, target, { signal }));
    t.truthy(changed);
    t.notRegex(fs.readdirSync(path.join(dataDir, 'marks')).join(), /follower|pause/);
    await check();
  });
}

test('a snapshot detects an application that opens and closes the directory during the copy', async (t) => {
  const { dataDir, target, write, check } = prepare(t);
  const runSession = async () => {
    await using cluster = await open(dataDir, 5);
    await write(cluster);
  };
  await runSession();
  let session: Promise<void> | undefined;
  beforeCopying(t, path.join(dataDir, 'e.db'), () => (session ??= runSession()));
  t.truthy(await backUpSnapshot(dataDir, target, { signal }));
  await check();
});

test('a snapshot fails and leaves nothing behind if there is no consistent cut', async (t) => {
  const { dataDir, target } = prepare(t);
  await (await open(dataDir, 3)).close();
  const file = path.join(dataDir, 'c.db');
  let seconds = 1;
  beforeCopying(t, file, () => fs.promises.utimes(file, 0, seconds++));
  await t.throwsAsync(backUpSnapshot(dataDir, target, { signal }), {
    code: 'RINGLET_DATADIR_LOCKED',
    message: /Cannot take a consistent snapshot/,
  });
  t.deepEqual(fs.readdirSync(target), []);
});

for (const state of ['running', 'down', 'deleted']) {
  test(`a locked directory is backed up if a node with a corrupt log is ${state}`, async (t) => {
    const { dataDir, target, write, check } = prepare(t);
    await using cluster = await open(dataDir, 3);
    for (const _ of [1, 2]) await write(cluster);
    await cluster.repair();
    if (state !== 'running') await cluster.node('a').kill();
    const log = path.join(dataDir, 'a.db-log0');
    {
      await using file = await fs.promises.open(log, 'r+');
      await file.write('?', fs.readFileSync(log).indexOf('version 1'));
    }
    if (state === 'deleted') fs.rmSync(path.join(dataDir, 'a.db'));
    beforeCopying(t, path.join(dataDir, 'a.db'), () => write(cluster));
    t.is(await backup(dataDir, target, {}, terminal), 0);
    await check();
  });
}

test('the nodes pause on request, and resume although it is never withdrawn', async (t) => {
  const { dataDir, write } = prepare(t);
  await using cluster = await open(dataDir, 3);
  requestPause([path.join(dataDir, 'marks')]);
  let longestMs = 0;
  for (const endMs = performance.now() + PAUSE_MS_MAX; performance.now() < endMs; ) {
    const startMs = performance.now();
    await write(cluster);
    longestMs = Math.max(longestMs, performance.now() - startMs);
  }
  t.true(longestMs >= PAUSE_MS_MAX / 2);
});

test('a torn backup cannot be turned into an intact one by taking its snapshot', async (t) => {
  const { dataDir, target, write } = prepare(t);
  await using cluster = await open(dataDir, 3);
  const earlier = await cluster.backup(quickFolder(t));
  await write(cluster);
  const torn = await cluster.backup(quickFolder(t));
  for (const name of ['a.db', 'marks/a.mark'])
    fs.copyFileSync(path.join(earlier.path, name), path.join(torn.path, name));
  await t.throwsAsync(backUpSnapshot(torn.path, target, { signal }), { message: /mixes files/ });
});
