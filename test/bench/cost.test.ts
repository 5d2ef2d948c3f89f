/** The cost benchmark runs briefly, and detects wrong results. */
import fs from 'node:fs';
import test from 'ava';
import { caseNames, cases } from '../../bench/cost/cases.ts';
import type { Row } from '../../bench/harness/measurement.ts';
import { pageFile } from '../../bench/harness/page.ts';
import { createCheckout, fail, run } from './scripts.ts';

test.serial('the cost benchmark measures every case', async (t) => {
  const options = ['--scale', '0.002', '--trials', '1', '--json'];
  const { rows } = JSON.parse(await run('cost/main.ts', ...caseNames, ...options));
  const rowOf = (name: string, store: string) =>
    rows.find((row: Row) => row.name === name && row.settings.store === store);
  for (const name of caseNames) {
    const metrics =
      cases[name].group === 'latency'
        ? ['opsPerSecond', 'p50Ms', 'p99Ms', 'p999Ms']
        : ['coldCpuRatio', 'cpuRatio'];
    for (const metric of metrics)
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
    store.update = async (key, change) => store.set(key, await update(key, change))`);
    const options = ['--checkout', checkout, '--steps', ...smokeTest];
    const { rows } = JSON.parse(await run('cost/main.ts', 'update', ...options));
    const [sqlite, other, own] = rows;
    t.deepEqual(
      [sqlite, other, own].map(({ settings }) => settings.store),
      ['SQLite', checkout, 'Ringlet'],
    );
    t.is(sqlite.cpuRatio.median, 1);
    // A write needs a turn, a message in each direction, and a write and an fsync on two replicas.
    const minimum = { nodeTurns: 1, postMessages: 2, fileWrites: 2, fsyncs: 2 };
    for (const [step, count] of Object.entries(minimum)) {
      t.true(own[step].median >= count, step);
      t.true(other[step].median >= 2 * count, step);
    }
  },
);

test.serial('a store that returns wrong results fails the cost benchmark', async (t) => {
  const checkout = createCheckout(`
    store.get = async () => undefined;
    store.entries = async function* () {}`);
  const names = ['web-normal', 'get-map', 'list', 'update'];
  const error = await fail('cost/main.ts', ...names, '--checkout', checkout, ...smokeTest);
  t.is(error.code, 1);
  const [web, get, list, update] = JSON.parse(error.stdout).failures;
  t.regex(web, /The response to a web request is .* for undefined/);
  t.regex(get, /A get did not return the value/);
  t.regex(list, /The number of orders is 0 instead of 100/);
  t.regex(update, /Counter 0 is 0 instead of [1-9]/);
});

test.serial('a queue that loses a job fails the cost benchmark', async (t) => {
  const checkout = createCheckout(`
    const add = store.work && store.add.bind(store);
    let count = 0;
    if (add) store.add = async (task) => (++count === 7 ? 'lost' : add(task))`);
  const { stdout } = await fail('cost/main.ts', 'job-1', '--checkout', checkout, ...smokeTest);
  t.regex(JSON.parse(stdout).failures[0], /The number of unfinished jobs is 4 instead of 5/);
});
