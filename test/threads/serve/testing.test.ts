/**
 * `ringlet/testing` in `node:test`. `npm run verify -- package` tries it in Jest and Vitest too, which are
 * too large to be installed here.
 */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { writeRunConfig } from '../../../lib/testing/try/trial/run-config.ts';

/** Kills a process that hangs. The limit includes startup, which is slow on a busy machine. */
const END_MS_MAX = 120_000;

const entry = new URL('../../../lib/testing/setup/testing.ts', import.meta.url).href;

test('ringlet/testing starts a server for node:test, and resets its data and faults between tests', async (t) => {
  const TMPDIR = fs.mkdtempSync(path.join(os.tmpdir(), 'testing-'));
  t.teardown(() => fs.rmSync(TMPDIR, { recursive: true, force: true }));
  const program = fileURLToPath(new URL('../../helpers/serve/node-tests.ts', import.meta.url));
  // If the server is missing, the SDK must not look for credentials elsewhere.
  const keys = { AWS_ACCESS_KEY_ID: 'real', AWS_SECRET_ACCESS_KEY: 'real' };
  const settings = { AWS_EC2_METADATA_DISABLED: 'true', AWS_PROFILE: 'production', ...keys };
  const env = { ...process.env, TMPDIR, ...settings };
  const args = ['--import', entry, '--test', '--test-reporter=tap', program];
  const { stdout } = await promisify(execFile)(process.execPath, args, { env });
  t.regex(stdout, /^# pass 10$/m);
  t.deepEqual(fs.readdirSync(TMPDIR), [], 'no files are left behind');
});

test('ringlet/testing allows a test to close the server [slow]', async (t) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'testing-'));
  t.teardown(() => fs.rmSync(folder, { recursive: true, force: true }));
  const program = path.join(folder, 'closing.test.mjs');
  fs.writeFileSync(
    program,
    `import test from 'node:test';
    import { server } from ${JSON.stringify(entry)};
    test('one', () => server.close());`,
  );
  const args = ['--import', entry, '--test', '--test-reporter=tap', program];
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: END_MS_MAX });
  t.regex(stdout, /^# pass 1$/m);
});

test('ringlet/testing rejects calls after close(), and replaces a REDIS_URL that is already set [slow]', async (t) => {
  const program = `
    import { server } from ${JSON.stringify(entry)};
    console.log(process.env.REDIS_URL === server.redisUrl);
    await Promise.allSettled([server.clear(), server.close()]);
    console.log(await server.reset().catch(({ code }) => code));`;
  const args = ['--input-type=module', '--eval', program];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, {
    timeout: END_MS_MAX,
    env: { ...process.env, REDIS_URL: 'redis://127.0.0.1:1' },
  });
  t.is(stdout, 'true\nRINGLET_CLOSED\n');
  t.is(stderr, '');
});

test('the server is reset even if its report for ringlet try cannot be written [slow]', async (t) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'testing-'));
  t.teardown(() => fs.rmSync(folder, { recursive: true, force: true }));
  const trial = { faults: [], except: [] } as never;
  const variables = writeRunConfig(folder, { faults: {}, seed: 1, trial, files: null, test: null });
  const program = `
    import fs from 'node:fs';
    import { server } from ${JSON.stringify(entry)};
    fs.rmSync(${JSON.stringify(folder)}, { recursive: true });
    await server.reset();
    await server.reset();`;
  const args = ['--input-type=module', '--eval', program];
  const { stderr } = await promisify(execFile)(process.execPath, args, {
    timeout: END_MS_MAX,
    env: { ...process.env, ...variables },
  });
  t.regex(stderr, /\[RINGLET_REPORT_INCOMPLETE\].*report for `ringlet try` is incomplete: ENOENT/);
});
