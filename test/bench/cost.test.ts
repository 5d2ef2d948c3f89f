/** The cost benchmark runs briefly, and detects wrong results. */
import fs from 'node:fs';
import test from 'ava';
import { caseNames } from '../../bench/cost/cases.ts';
import type { Row } from '../../bench/harness/measurement.ts';
import { pageFile } from '../../bench/harness/page.ts';
import { createCheckout, fail, run } from './scripts.ts';

test.serial('the cost benchmark measures every case', async (t) => {
  const options = ['--scale', '0.002', '--trials', '1', '--json'];
  const { rows } = JSON.parse(await run('cost/main.ts', ...caseNames, ...options));
  const rowOf = (name: string, store: string) =>
    rows.find((row: Row) => row.name === name && row.settings.store === store);
  for (const name of caseNames) {
    for (const metric of ['coldCpuRatio', 'cpuRatio'])
      t.true(rowOf(name, 'Ringlet')[metric].median > 0, `${name} ${metric}`);
  }
  for (const name of ['web-shared', 'job-1'])
    t.true(rowOf(name, 'floor').cpuRatio.median > 0, name);
});

test.serial(
  'without a name, the benchmark runs the cases of the published CPU time table',
  async (t) => {
    const measured = (await run('run.ts', '--scale', '0.002')).match(/^\S+(?=, Ringlet +\d)/gm);
    const published = fs.readFileSync(pageFile, 'utf8').match(/(?<=× \| \d+ \| `)[\w-]+/g);
    t.deepEqual([...measured!], [...published!]);
  },
);

const smokeTest = ['--scale', '0.002', '--trials', '1', '--no-floor', '--json'];

test.serial(
  'the cost benchmark compares another checkout, and counts its messages, writes and fsyncs',
  async (t) => {
    // This checkout repeats each update's write, and so needs more steps than the original.
    const checkout = createCheckout(`
    const update = store.update.bind(store);
    store.update = async (key, change) => {
      const value = await update(key, change);
      await store.set(key, value);
      return value;
    }`);
    const options = ['--checkout', checkout, '--steps', ...smokeTest];
    const { rows } = JSON.parse(
      await run('cost/main.ts', 'web-full', '--in-flight', '1', ...options),
    );
    const [sqlite, other, own] = rows;
    t.deepEqual(
      [sqlite, other, own].map(({ settings }) => settings.store),
      ['SQLite', checkout, 'Ringlet'],
    );
    t.is(sqlite.cpuRatio.median, 1);
    // A write needs a turn, a message in each direction, and a write and an fsync on two replicas.
    const perWrite = { nodeTurns: 1, postMessages: 2, fileWrites: 2, fsyncs: 2 };
    for (const [step, count] of Object.entries(perWrite)) {
      // A request makes three writes, two of which are updates.
      t.true(own[step].median >= 3 * count, step);
      t.true(other[step].median >= 5 * count, step);
    }
  },
);

test.serial('a store that returns wrong results fails the cost benchmark', async (t) => {
  const checkout = createCheckout('store.get = async () => undefined');
  const error = await fail('cost/main.ts', 'web-normal', '--checkout', checkout, ...smokeTest);
  t.is(error.code, 1);
  t.regex(
    JSON.parse(error.stdout).failures[0],
    /The response to a web request is .* for undefined/,
  );
});

test.serial('a queue that loses a job fails the cost benchmark', async (t) => {
  const checkout = createCheckout(`
    const add = store.work && store.add.bind(store);
    let count = 0;
    if (add) store.add = async (task) => (++count === 7 ? 'lost' : add(task))`);
  const { stdout } = await fail('cost/main.ts', 'job-1', '--checkout', checkout, ...smokeTest);
  t.regex(JSON.parse(stdout).failures[0], /The number of unfinished jobs is 4 instead of 5/);
});
