/** The REPL's commands for job queues, and the queue discovery and summaries that they use. */

import path from 'node:path';
import test from 'ava';
import { JobQueue } from '../../lib/adapters/jobs.ts';
import { Cluster, string } from '../../lib/index.ts';
import { findQueues } from '../../lib/jobs/find-queues.ts';
import { summarizeQueue } from '../../lib/jobs/queue-summary.ts';
import { runCommand } from '../helpers/command/command.ts';
import { openRepl } from '../helpers/command/repl-target.ts';
import { openAllStates, PROBLEM } from '../helpers/jobs/all-states.ts';
import { askUntil } from '../helpers/runner/ask-until.ts';
import { sharedOptions } from '../helpers/shared/shared-process.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';
import { shareQueueName } from '../helpers/store/shared-queue-name.ts';

test.serial('the REPL shows and changes jobs, also from another process', async (t) => {
  const dataDir = path.join(quickFolder(t), 'data');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const shell = openRepl({ queues: cluster });
  const run = async (line: string) => (await shell(line)).join('\n');
  const refuses = (line: string, message: RegExp) => t.throwsAsync(run(line), { message });
  t.is(await run('jobs'), '(no queue has jobs or workers)');
  const queue = await openAllStates(cluster);

  t.regex(await run('jobs'), /^mails( +1){7} +\d+ s +\d+ s$/m);
  const all = await run('jobs mails');
  t.regex(all, /^delayed {2}due in 3 h, priority 5, key ann$/m);
  t.regex(all, /^ +progress: \{"percent":40\}$/m);
  t.regex(all, /^ +result: 7$/m);
  t.regex(
    await run('jobs mails failed'),
    /^failed .*1 attempt\n.*\n +error: .*\\u001b\[2J long.*…$/,
  );
  t.regex(await run('job mails failed'), /^error +<img src=x> \\u001b\[2J\n +(long )+end$/m);

  await refuses('jobs mail', /Did you mean `mails`\?/);
  await refuses('jobs ""', /no queue "".* which include mails/);
  await refuses('jobs mails ded', /Unknown job state "ded"\. Use one of waiting, /);
  await refuses('job mails nobody', /has no job "nobody"/);
  await refuses('job-remove mails waiting state=dead', /^Invalid arguments\. Usage: job-remove /);
  await refuses('job-retry mails state=running', /delayed, failed, dead\.$/);
  await refuses('job-cancel mails dead', /all dead jobs, use `state=dead`/);

  t.is(await run('job-pause mails'), 'queue mails paused');
  t.regex(await run('jobs'), /^mails is paused/m);
  t.is(await run('job-resume mails'), 'queue mails resumed');
  t.false(await queue.isPaused());
  await refuses('job-pause', /Usage: job-pause QUEUE/);

  await queue.add('', { id: 'welcome ann' });
  await queue.add('', { id: 'state=dead' });
  t.regex(await run('jobs mails waiting'), /^"state=dead" .*^"welcome ann" /ms);
  t.is(await run('job-remove mails "state=dead"'), '1 job removed');
  t.regex(
    await run(`job-cancel mails 'welcome ann' nobody`),
    /^1 job canceled\nCannot cancel job "nobody": /,
  );

  const input = 'jobs\njob mails failed\njob-retry mails state=dead\n';
  const { status, stdout } = await runCommand(['start', '--data', dataDir, '--json'], { input });
  t.is(status, 0);
  t.like(JSON.parse(stdout).commands, [
    { result: [{ name: 'mails', dead: 2, workers: 1, cutStates: [] }] },
    { result: { state: 'failed', problem: PROBLEM } },
    { result: { count: 2 } },
  ]);
  t.like(await queue.stats(), { waiting: 3, dead: 0 });
});

test.serial('other maps are not mistaken for queues, and a queue summary is bounded', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, threads: 1, durability: 'memory' });
  const job = { task: 1, state: 'waiting', dueMs: 0, attempts: 0 };
  await cluster.map('plain').set('a', job);
  await cluster.map('plain: dead').set('a', job);
  await cluster.map('orders', { indexes: { line: 'line' } }).set('a', { line: 1 });
  await cluster.map('former', { indexes: { due: 'dueMs' } }).set('a', job);
  const buried = new JobQueue(cluster, 'buried');
  for (const id of ['a', 'b', 'c', 'd']) await buried.add(id.repeat(1000), { id });
  await buried.cancel({ state: 'waiting' });
  const idle = new JobQueue(cluster, 'idle');
  void idle.work(() => {});
  await askUntil(async () => (await idle.stats()).workers === 1);
  t.deepEqual(await findQueues(cluster), ['buried', 'former', 'idle']);
  await t.throwsAsync(openRepl({ queues: cluster })('job-remove plain a'), {
    message: /no queue/,
  });
  t.deepEqual(await cluster.map('plain').indexNames(), []);

  const look = (countMax: number, bytesMax: number, prefix = '') =>
    summarizeQueue(
      cluster,
      'buried',
      { states: ['waiting', 'dead'], listedMax: 2, prefix },
      { countMax, bytesMax },
    );
  t.like(await look(4, 1e6), { stats: { dead: 4 }, cutStates: [], jobs: { length: 2 } });
  t.like(await look(3, 1e6), { stats: { dead: 3 }, cutStates: ['dead'] });
  await buried.retry({ state: 'dead' });
  const cutStates = ['waiting', 'delayed', 'running', 'failed'];
  t.like(await look(3, 1e6), { stats: { waiting: 3 }, cutStates, jobs: { length: 2 } });
  t.like(await look(9, 1500), { stats: { waiting: 2 }, cutStates });
  // An earlier release could write an item that is no job to a queue's map.
  await shareQueueName(cluster, 'buried', () =>
    cluster.map('buried', { codec: string }).set('d by hand', '"no job"'),
  );
  const found = await look(3, 1e6, 'd');
  t.like(found, { stats: { waiting: 1 }, jobs: [{ task: `"${'d'.repeat(199)}…` }] });
  t.deepEqual(found.cutStates, []);
});
