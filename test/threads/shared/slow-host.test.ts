/** Tests other processes while the host of a shared directory does not listen yet, or does not respond. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Cluster, type RingletError } from '../../../lib/index.ts';
import { findSharing } from '../../../workers/storage/directory/directory-lock.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const lockModule = new URL('../../../workers/storage/directory/directory-lock.ts', import.meta.url)
  .href;

/** Starts a process that locks a new directory for sharing, and never listens. */
async function lockWithoutListening(t: ExecutionContext, platform = process.platform) {
  const dataDir = fs.realpathSync(temporaryFolder(t));
  const program = `
    const { lockDirectory } = await import(${JSON.stringify(lockModule)});
    const directory = ${JSON.stringify(dataDir)};
    // The first lock loads SQLite's binary for the real platform.
    lockDirectory(directory).close();
    Object.defineProperty(process, 'platform', { value: '${platform}' });
    lockDirectory(directory, { sharing: 'yes' });
    process.stdin.resume();
    console.log('locked');`;
  const args = ['--no-warnings', '--input-type=module', '--eval', program];
  const child = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  t.teardown(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  return dataDir;
}

test('a host on Windows, which has no process fingerprint, records that it shares the directory', async (t) => {
  t.is(findSharing(await lockWithoutListening(t, 'win32')), 'yes');
});

for (const host of [true, false]) {
  test(`with host: ${host}, the wait for a host that never listens ends after controlTimeoutMs [slow]`, async (t) => {
    const dataDir = await lockWithoutListening(t);
    const timeouts = { requestTimeoutMs: 100, controlTimeoutMs: 200 };
    await t.throwsAsync(Cluster.open({ ...sharedOptions, ...timeouts, dataDir, host }), {
      code: 'RINGLET_DATADIR_LOCKED',
      message: /shares it but has not accepted a connection within 200 ms/,
    });
  });
}

test('stats(), repair() and backup() fail if the host stays suspended [slow]', async (t) => {
  t.timeout(60_000, 'A call is still waiting for the suspended host.');
  const folder = temporaryFolder(t);
  const dataDir = path.join(folder, 'data');
  const host = await SharedProcess.start(t, { dataDir });
  const options = { ...sharedOptions, dataDir, host: false, controlTimeoutMs: 2000 };
  await using cluster = await Cluster.open(options);
  await host.suspend();
  const calls = [cluster.repair(), cluster.backup(path.join(folder, 'copy'))];
  const silent = { code: 'RINGLET_TIMEOUT', message: /host process/ };
  const [stats] = await Promise.all(
    [cluster.stats(), ...calls].map((call) => t.throwsAsync<RingletError>(call, silent)),
  );
  t.true(stats!.definite);
  host.process.kill('SIGCONT');
});

test('an export ends by its timeout or its signal while the host is suspended [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  const options = { ...sharedOptions, dataDir, host: false, controlTimeoutMs: 3_600_000 };
  await using cluster = await Cluster.open(options);
  await host.suspend();
  await t.throwsAsync(cluster.export({ timeoutMs: 100 }).next(), { code: 'RINGLET_TIMEOUT' });
  const signal = AbortSignal.timeout(100);
  await t.throwsAsync(cluster.export({ signal }).next(), { code: 'RINGLET_ABORTED' });
  host.process.kill('SIGCONT');
});
