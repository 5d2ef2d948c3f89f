/** A command closes its cluster however it exits, and reports a failure to close. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { createOutput } from '../../lib/terminal/output.ts';
import { withCluster } from '../../lib/terminal/with-cluster.ts';
import { findOwner } from '../../workers/storage/directory/directory-lock.ts';
import { SharedProcess, sharedOptions } from '../helpers/shared/shared-process.ts';
import { neverIdle } from '../helpers/store/never-idle.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

test("failover: a CLI command that joined an application's cluster never becomes its host", async (t) => {
  const dataDir = path.join(quickFolder(t), 'data');
  const program = await SharedProcess.start(t, { dataDir });
  await program.call((cluster) => cluster.map('m').set('k', 1));
  const terminal = { output: createOutput(true), signal: new AbortController().signal };
  const command = withCluster({ ...sharedOptions, dataDir }, terminal, async (cluster) => {
    const map = cluster.map<number>('m');
    t.is(await map.get('k'), 1);
    await program.kill();
    await t.throwsAsync(map.get('k', { timeoutMs: 500 }), { code: 'RINGLET_UNAVAILABLE' });
    t.is(findOwner(dataDir), null);
    await map.get('k', { timeoutMs: 1 });
  });
  await t.throwsAsync(command, {
    code: 'RINGLET_UNAVAILABLE',
    message: /stopped before this command had finished/,
  });
  // If no application is running, the command hosts the cluster itself.
  const found = withCluster({ ...sharedOptions, dataDir }, terminal, (cluster) =>
    cluster.map<number>('m').get('k'),
  );
  t.is(await found, 1);
});

test('corruption that is detected on close fails a command, unless the command injected it', async (t) => {
  const dataDir = quickFolder(t);
  const terminal = { output: createOutput(true), signal: new AbortController().signal };
  const damage = (folder: string, hasInjectedCorruption: boolean) =>
    withCluster(
      {
        ...neverIdle,
        dataDir: path.join(dataDir, folder),
        nodes: 1,
        threads: 1,
        durability: 'normal',
      },
      terminal,
      async (cluster) => {
        const map = cluster.map<string>('m');
        const keys = Array.from({ length: 3000 }, (_, index) => `key ${index}`);
        await Promise.all(keys.map((key) => map.set(key, 'v'.repeat(2000))));
        // A node that runs background work would notice the damage before it closes.
        await cluster.node('a').pause();
        const file = path.join(cluster.dataDir, 'a.db');
        for (const name of [file, `${file}-wal`]) {
          if (fs.existsSync(name)) fs.writeFileSync(name, Buffer.alloc(fs.statSync(name).size, 7));
        }
        return 'done';
      },
      hasInjectedCorruption,
    );
  await t.throwsAsync(damage('by chance', false), { code: 'RINGLET_STORE_FAILED' });
  t.is(await damage('on purpose', true), 'done');
});

test('a failure to close does not hide the error of the command', async (t) => {
  const remarks: string[] = [];
  const output = { ...createOutput(true), remark: (line: string) => void remarks.push(line) };
  const terminal = { output, signal: new AbortController().signal };
  const result = withCluster({ nodes: 1, threads: 0 }, terminal, async (cluster) => {
    await cluster.close();
    cluster.close = () => Promise.reject(new Error('cannot close'));
    throw new Error('cannot work');
  });
  await t.throwsAsync(result, { message: 'cannot work' });
  t.deepEqual(remarks, ['ringlet: cannot close']);
});

test.serial('a temporary directory that cannot be removed does not fail the command', async (t) => {
  const terminal = { output: createOutput(true), signal: new AbortController().signal };
  const { rmSync } = fs;
  t.teardown(() => Object.assign(fs, { rmSync }));
  const result = withCluster({ nodes: 1, threads: 1 }, terminal, async ({ dataDir }) => {
    fs.rmSync = (file, options) => {
      if (!String(file).startsWith(dataDir)) return rmSync(file, options);
      throw Object.assign(new Error('EBUSY: resource busy or locked'), { code: 'EBUSY' });
    };
    return 'done';
  });
  t.is(await result, 'done');
});
