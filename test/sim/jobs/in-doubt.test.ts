/** Tests what becomes of a job that had reached a single replica when its process crashed. */
import test from 'ava';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { InDoubtFixture } from '../../helpers/cluster/in-doubt-fixture.ts';
import { listed, range, SimulatedProcess } from '../../helpers/jobs/simulated-process.ts';

/**
 * Crashes while new jobs are stored only on their coordinators, and starts a worker while the node
 * `c` is down. Returns the tasks that ran before and after the node's return, and the remaining jobs.
 */
async function workAcrossOutage(prepare: (fixture: InDoubtFixture) => void) {
  const fixture = new InDoubtFixture();
  const { cluster } = fixture;
  const openQueue = () => new JobQueue<number>(new SimulatedProcess(cluster), 'jobs');
  await cluster.settle(openQueue().add(0));
  await fixture.crashDuring('c', () => range(12).map((index) => openQueue().add(index + 1)));
  prepare(fixture);
  const tasks: number[] = [];
  const queue = openQueue();
  void queue.work((task) => void tasks.push(task));
  for (const _ of range(100)) await cluster.run(100);
  const before = tasks.splice(0);
  await fixture.heal();
  for (const _ of range(600)) await cluster.run(100);
  return { before, after: tasks, remaining: await cluster.settle(listed(queue.list())) };
}

test('an in-doubt job that the dispatcher has missed is discarded by a fence', async (t) => {
  const { before, after, remaining } = await workAcrossOutage(() => {});
  t.true(before.includes(0) && before.length < 13);
  t.deepEqual({ after, remaining }, { after: [], remaining: [] });
});

test('an in-doubt job runs if it appears because the dispatcher stored no fence', async (t) => {
  const { before, after, remaining } = await workAcrossOutage((fixture) => fixture.preventFences());
  t.deepEqual(remaining, []);
  t.not(after.length, 0);
  t.deepEqual(
    [...before, ...after].sort((a, b) => a - b),
    range(13),
  );
});
