/**
 * Tests an application's merge function in the deterministic simulator. The simulator runs the
 * workload once per seed while it drops messages and crashes nodes. A failing seed fails in the
 * same way on every run and every machine. See `docs/simulator.md`.
 *
 * Run it with `npx node examples/merge.ts`.
 * It uses `node:test`, but `simulate` works with any test runner.
 */
import assert from 'node:assert/strict';
import test from 'node:test';
import { describeFailure, json, simulate } from '../lib/simulator.ts'; // In your application, import from 'ringlet/simulator'.

/** Maps each task's name to whether the task is done. */
type Tasks = Readonly<Record<string, boolean>>;

/** The function under test. It keeps every task, and a task is done if any sibling says so. */
function mergeTasks(siblings: readonly Tasks[]): Tasks {
  const merged: Record<string, boolean> = {};
  for (const [task, isDone] of siblings.flatMap(Object.entries)) merged[task] ||= isDone;
  return merged;
}

test('no task is lost, and completed tasks stay completed', async () => {
  const options = { codec: json<Tasks>(), resolve: mergeTasks };
  const { failures } = await simulate({
    seeds: 5, // Allow about one second per seed. More seeds find more bugs.
    sessions: 3,
    // Three users edit one list concurrently. Returns the tasks whose completion was acknowledged.
    workload: async (_cluster, { sessions }) => {
      const done: string[] = [];
      const use = async ({ index, random, bucket, sleep }: (typeof sessions)[number]) => {
        const lists = bucket('lists', options);
        const task = `task ${index}`;
        try {
          await lists.update('home', (tasks) => ({ ...tasks, [task]: false }));
          await sleep(random.int(100)); // Milliseconds of simulated time.
          await lists.update('home', (tasks) => ({ ...tasks, [task]: true }));
          done.push(task);
        } catch {
          // Requests can fail when nodes crash. An unacknowledged write has no guarantee to check.
        }
      };
      await Promise.all(sessions.map(use));
      return done;
    },
    check: async (cluster, done) => {
      const { value = {} } = await cluster.bucket('lists', options).get('home');
      for (const task of done) assert.equal(value[task], true, task);
    },
  });
  assert.deepEqual(failures.map(describeFailure), []);
});
