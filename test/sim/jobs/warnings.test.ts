/** The warnings of background tasks that keep failing. These tests use virtual time. */
import test from 'ava';
import { bytes } from '../../../lib/core/base/codecs.ts';
import { FailureStreak } from '../../../lib/core/base/failure-streak.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { PLAIN_PREFIX } from '../../../lib/jobs/job.ts';
import { backgroundWarnings } from '../../../workers/system/background-warnings.ts';
import { SimulatedJobs } from '../../helpers/jobs/simulated-process.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';

test('a job worker warns about a long outage, but not about several short ones', async (t) => {
  const jobs = new SimulatedJobs<string>({ leaseMs: 2000 }, { requestTimeoutMs: 500 });
  const { process } = jobs.work(() => jobs.cluster.sleep(1000));
  const failingAfter = async (outageMs: number) => {
    await jobs.add('task');
    await jobs.run(500);
    await jobs.outage(outageMs);
    await jobs.run(4000);
    return [...process.failing, ...process.host.failing];
  };
  for (const outageMs of [4000, 4000]) t.deepEqual(await failingAfter(outageMs), []);
  t.deepEqual(await failingAfter(15_000), [
    'Renewing a worker\'s lease in the queue "jobs"',
    'Updating a job in the queue "jobs"',
  ]);
});

test('a job worker warns if its requests keep failing after every reconnect', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const { process } = jobs.work();
  process.onRequest = (request) => {
    if ((request as { type: string }).type === 'next')
      throw new RingletError('RINGLET_VALUE_TYPE', 'The request cannot be encoded');
  };
  await jobs.run(13_000);
  t.deepEqual([...process.failing], ['Calling the dispatcher in the queue "jobs"']);
});

test('a job worker does not warn about lost connections if it completes jobs between them', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const { process } = jobs.work();
  for (let round = 0; round < 5; round++) {
    await jobs.add('task');
    await jobs.run(3000);
    process.reconnect();
  }
  t.deepEqual([...process.failing], []);
});

test('a job dispatcher warns if it cannot read its queue', async (t) => {
  const jobs = new SimulatedJobs<string>();
  const raw = jobs.cluster.map('jobs', { codec: bytes });
  await jobs.add('task');
  await jobs.settle(raw.removeIndex('line'));
  await jobs.settle(raw.set(`${PLAIN_PREFIX}0`, Uint8Array.of(0)));
  const { process } = jobs.work();
  await jobs.run(13_000);
  t.deepEqual([...process.host.failing], ['Reading jobs in the queue "jobs"']);
});

test('a background failure warning includes its cause, and is repeated at most once a minute', async (t) => {
  let nowMs = 0;
  const warn = backgroundWarnings(() => nowMs);
  const cause = new Error('The disk is full.');
  const repeated = nextWarning(/Sorting mail has been failing for [1-9]/);
  for (nowMs of [0, 59_000, 60_000]) warn('Sorting mail', nowMs, cause);
  const [warning] = await repeated;
  t.like(warning, { code: 'RINGLET_BACKGROUND_FAILING', cause });
  t.regex(warning.message, /for 60 s.* The disk is full/);
});

test('a watch that is interrupted only rarely causes no warning', (t) => {
  const durations: number[] = [];
  const host = { nowMs: 0, onKeepsFailing: (_: string, ms: number) => durations.push(ms) };
  const failures = new FailureStreak(host, 'Watching');
  for (const lifetimeMs of [3_600_000, 3_600_000, 3_600_000, 20_000, 20_000]) {
    host.nowMs += lifetimeMs;
    failures.addInterruption(new Error('The host has exited.'));
  }
  t.deepEqual(durations, [40_000]);
});

test('drain() returns if the remaining jobs are lost with their replicas', async (t) => {
  const jobs = new SimulatedJobs<string>({}, { nodes: 1 });
  await jobs.add('task');
  const drained = jobs.queue.drain();
  await jobs.run(500);
  jobs.cluster.node('a').wipe();
  jobs.cluster.heal();
  await t.notThrowsAsync(jobs.settle(drained));
});
