/** Other processes wait for a host that has locked a shared directory but does not listen yet. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import type { ExecutionContext } from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { findSharing } from '../../../workers/directory/directory-lock.ts';
import test from '../../helpers/runner/serial.ts';
import { sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const lockModule = new URL('../../../workers/directory/directory-lock.ts', import.meta.url).href;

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
