/** Work that did not happen never counts as a valid benchmark result. */
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { createPlan } from '../../../lib/benchmarking/plan/plan.ts';
import { createSessions, type Session } from '../../../lib/benchmarking/run/session.ts';
import { openSqlite } from '../../../lib/benchmarking/targets/sqlite.ts';
import type { BenchStore } from '../../../lib/benchmarking/targets/store.ts';
import { phaseJudge } from '../../../lib/benchmarking/verdicts/judge-phase.ts';
import {
  checkLoadedRecords,
  invalidityOf,
  validityNoticesOf,
} from '../../../lib/benchmarking/verdicts/validity.ts';
import { complete } from '../../../lib/benchmarking/workloads/module/completion.ts';
import { loadWorkloadModules } from '../../../lib/benchmarking/workloads/module/load.ts';
import { StoreError } from '../../../lib/benchmarking/workloads/store-error.ts';
import { createOutput } from '../../../lib/terminal/output.ts';

async function sessionOf(
  t: ExecutionContext,
  changes: Partial<BenchStore>,
  isLoaded = false,
): Promise<Session> {
  const property = ['recordcount=40', 'operationcount=100', 'readproportion=0.2'];
  const plan = await createPlan(
    { properties: ['workloada'], property, load: true, durability: 'memory' },
    loadWorkloadModules,
    createOutput(true),
  );
  const sqlite = openSqlite('memory');
  t.teardown(() => sqlite.close());
  const target = { ...sqlite, isLoaded, store: { ...sqlite.store, ...changes } };
  return createSessions(plan, [target], 1, new AbortController().signal, phaseJudge)[0]!;
}

const fail = () => Promise.reject(new StoreError('OOM', 'out of memory'));

/** Returns a read that finds no record in `count` of every four calls. */
function missing(count: number): BenchStore['read'] {
  let calls = 0;
  return async () => (calls++ % 4 < count ? undefined : new Uint8Array(20));
}

for (const [title, changes, expected] of [
  ['no problem', {}, /^valid$/],
  ['a failed load', { insert: fail }, /failed to load 40 records/],
  ['only errors', { read: fail, update: fail }, /invalid: every operation failed \(OOM\)/],
  ['no successful update', { update: fail }, /invalid: the operation "update" failed every time/],
  [
    'mostly missing records',
    { read: missing(3) },
    /invalid: \d+ of \d+ reads found no record.*\.$/,
  ],
  ['some missing records', { read: missing(1) }, /^valid,not-found$/],
] as const) {
  test(`the validity check recognizes a run with ${title}`, async (t) => {
    const session = await sessionOf(t, changes);
    await session.prepare();
    await session.measure();
    const codes = validityNoticesOf(session).map(({ code }) => code);
    t.regex([invalidityOf(session) ?? 'valid', ...codes].join(), expected);
  });
}

test('--no-load is rejected if most of the expected records are missing', async (t) => {
  await checkLoadedRecords(await sessionOf(t, { read: missing(1) }, true));
  await t.throwsAsync(checkLoadedRecords(await sessionOf(t, { read: missing(3) }, true)), {
    message: /expects 40 records, but a sample of 32 found only 8/,
  });
});

test('an operation includes the iterators and promises that it returns', async (t) => {
  let count = 0;
  const request = () => setImmediate().then(() => count++);
  async function* scan() {
    yield request();
    yield request();
  }
  for (const run of [
    scan,
    async () => scan(),
    () => [null, scan()],
    () => [1, 2].map(request),
    function* () {
      yield request();
      yield request();
    },
  ]) {
    count = 0;
    await complete(run());
    t.is(count, 2, String(run));
  }
  await t.throwsAsync(complete(request), { message: /returned a function/ });
});
