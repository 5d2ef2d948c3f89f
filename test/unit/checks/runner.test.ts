/** The runner starts real processes, and never reports a failed, hung or skipped job as passed. */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { isRunning, statusOf } from '../../../workers/system/processes.ts';
import { sweepShards } from '../../checks/commands.ts';
import type { Job } from '../../checks/jobs.ts';
import { logFileOf, readLines } from '../../checks/results.ts';
import type { Outcome } from '../../checks/run-job.ts';
import { runJobs } from '../../checks/scheduler.ts';
import { projectFolder } from '../../helpers/project/project-files.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { batchCommand, type TestSelection } from '../../together/batch.ts';

const linuxTest = needing('Linux', process.platform === 'linux', test);
const FOREVER = 'setInterval(() => {}, 1000)';

function job(name: string, code: string, fields: Partial<Job> = {}): Job {
  const defaults = { env: {}, limitSeconds: 600, needs: [], lock: undefined, isExclusive: false };
  return { name, checks: [name], argv: ['node', '-e', code], ...defaults, ...fields };
}

async function run(directory: string, jobs: Job[], signal = new AbortController().signal) {
  const outcomes: Record<string, Outcome & { log: string }> = {};
  await runJobs(jobs, { concurrency: 3, directory, signal }, (outcome) => {
    outcomes[outcome.job.name] = { ...outcome, log: fs.readFileSync(outcome.logFile, 'utf8') };
  });
  return outcomes;
}

test('a job fails if it exits with an error, cannot start, hangs or needs a failed job', async (t) => {
  const outcomes = await run(quickFolder(t), [
    job('blocked', '', { needs: ['error'] }),
    job('error', 'process.exit(3)'),
    job('missing', '', { argv: ['no-such-program'] }),
    job('hung', `process.on('SIGTERM', () => process.exit(0)); ${FOREVER}`, { limitSeconds: 1 }),
    job('skipped', 'console.log("skipped: it needs root")'),
    job('passed', ''),
  ]);
  for (const name of ['blocked', 'error', 'missing', 'hung'])
    t.is(outcomes[name]!.status, 'failed', name);
  t.regex(outcomes.hung!.log, /did not finish within/);
  t.like(outcomes, {
    skipped: { status: 'skipped', skipReasons: ['it needs root'] },
    passed: { status: 'passed' },
  });
});

test('a job waits for the holder of its lock, and for an exclusive job', async (t) => {
  // The second job cannot start, so it would finish first if it did not wait.
  for (const [first, second] of [
    [{ lock: 'ports' }, { lock: 'ports' }],
    [{ isExclusive: true }, {}],
  ] as const) {
    const jobs = [
      job('first', '', first),
      job('second', '', { ...second, argv: ['no-such-program'] }),
    ];
    t.deepEqual(Object.keys(await run(quickFolder(t), jobs)), ['first', 'second']);
  }
});

linuxTest(
  'an interruption kills the detached processes of a job, and reports no outcome',
  async (t) => {
    const directory = quickFolder(t);
    const child = JSON.stringify(
      `process.on('SIGTERM', () => {}); console.log(String(process.pid)); ${FOREVER}`,
    );
    const code = `child_process.spawn(process.execPath, ['-e', ${child}], { detached: true, stdio: 'inherit' })`;
    const controller = new AbortController();
    const running = run(directory, [job('daemon', code)], controller.signal);
    const pid = await askUntil(() => Number(readLines(logFileOf(directory, 'daemon')).at(-1)));
    controller.abort();
    t.deepEqual(await running, {});
    await askUntil(() => !isRunning(pid) || statusOf(pid)?.isZombie);
  },
);

test('a batch runs only the selected tests, and fails if a title matches none', async (t) => {
  const directory = quickFolder(t);
  const file = path.join(directory, 'sample.mjs');
  fs.writeFileSync(
    file,
    "import test from 'ava'; test('right', (t) => t.is(1, 1)); test('wrong', (t) => t.is(1, 2));",
  );
  const batch = (name: string, fields: Partial<TestSelection>) => {
    const { args, env } = batchCommand([{ name, file, ...fields }], { isIsolated: true });
    return job(name, '', { argv: ['node', ...args], env });
  };
  const { all, some, none } = await run(directory, [
    batch('all', {}),
    batch('some', { exceptTitles: ['wrong'] }),
    batch('none', { titles: ['renamed'] }),
  ]);
  t.deepEqual([all!.status, some!.status, none!.status], ['failed', 'passed', 'failed']);
  t.regex(some!.log, / › right/);
  t.regex(none!.log, /sample\.mjs: renamed/);
});

test('the coverage check needs every shard, and each condition in at least one of them', async (t) => {
  const directory = quickFolder(t);
  const write = (name: string, ...neverSeen: string[]) =>
    fs.writeFileSync(logFileOf(directory, name), JSON.stringify({ seeds: 100, neverSeen }));
  const check = async () =>
    (await run(directory, [job('check', '', { argv: ['node', 'test/checks/rare-conditions.ts'] })]))
      .check!.status;
  for (const name of sweepShards.slice(1)) write(name);
  t.is(await check(), 'failed');
  for (const name of sweepShards) write(name, 'rare');
  t.is(await check(), 'failed');
  write(sweepShards[7]!, 'other');
  t.is(await check(), 'passed');
});

/** Runs the runner's command with an empty directory as the PATH. */
function runWithoutPrograms(t: ExecutionContext, ...options: string[]) {
  const directory = quickFolder(t);
  const args = ['test/checks/main.ts', '--results', directory, ...options];
  const env = { PATH: directory, NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE };
  return spawnSync(process.execPath, args, { cwd: projectFolder, env, encoding: 'utf8' });
}

linuxTest('a missing program is listed once, and fails only a release', (t) => {
  const only = ['--only', 'threads/programs/page-jobs', 'test/threads/programs/page-keys.test.ts'];
  const { status, stdout, stderr } = runWithoutPrograms(t, ...only);
  t.is(status, 0, stdout + stderr);
  t.deepEqual(stdout.match(/^skipped: .*/gm), ['skipped: some tests need chromium']);
  t.is(runWithoutPrograms(t, '--tier', 'release', ...only).status, 1);
});

linuxTest(
  'a failed run exits with status 1, and prints the log and the command that repeats it',
  (t) => {
    const { status, stdout } = runWithoutPrograms(t, '--tier', 'ci', '--only', 'tour');
    t.is(status, 1);
    t.regex(stdout, /FAILED: tour.*could not start.*\.ci\/run --failed\n$/s);
    t.notRegex(stdout, /skipped/);
  },
);
