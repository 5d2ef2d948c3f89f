/** The comparison driver of `ringlet bench`, and the parts of `--against` that need no server. */

import test from 'ava';
import { ROUND_COUNT } from '../../../lib/benchmarking/modes/comparison.ts';
import { runComparison } from '../../../lib/benchmarking/modes/comparison-run.ts';
import { parseTargets } from '../../../lib/benchmarking/plan/addresses.ts';
import type { BenchPlan } from '../../../lib/benchmarking/plan/plan.ts';
import { createPlan } from '../../../lib/benchmarking/plan/plan.ts';
import { createSessions, failureOf } from '../../../lib/benchmarking/run/session.ts';
import { openSqlite } from '../../../lib/benchmarking/targets/sqlite.ts';
import type { Target } from '../../../lib/benchmarking/targets/target.ts';
import { WriteBatcher } from '../../../lib/benchmarking/targets/write-batcher.ts';
import type { SettingFigures } from '../../../lib/benchmarking/verdicts/comparison-figures.ts';
import { phaseJudge } from '../../../lib/benchmarking/verdicts/judge-phase.ts';
import { loadWorkloadModules } from '../../../lib/benchmarking/workloads/module/load.ts';
import { parseReply } from '../../../lib/benchmarking/workloads/redis-reply.ts';
import { StoreError } from '../../../lib/benchmarking/workloads/store-error.ts';
import { createOutput } from '../../../lib/terminal/output.ts';

const never = { signal: new AbortController().signal };

/** Returns a plan with two operations per round. */
function planOf(workload: string) {
  const property = ['recordcount=5', `operationcount=${2 * ROUND_COUNT}`];
  return createPlan(
    { properties: [workload], property, load: true, durability: 'memory', clients: 1 },
    loadWorkloadModules,
    createOutput(true),
  );
}

async function compareTargets(
  plan: BenchPlan,
  targets: Target[],
  seed: number,
  { signal } = never,
) {
  const sessions = createSessions(plan, targets, seed, signal, phaseJudge);
  const { json } = await runComparison(plan, sessions, createOutput(true));
  const { comparison, rounds } = json as { comparison: SettingFigures[]; rounds: number };
  return { settings: comparison, roundCount: rounds, failure: failureOf(sessions) };
}

/** Returns a target that calls `stop` during its eighth read, which is in the third measured round. */
function stopping(stop: () => void): Target {
  const target = openSqlite('memory');
  let readCount = 0;
  const read = (key: string) => {
    if (++readCount === 8) stop();
    return target.store.read(key);
  };
  return { ...target, label: 'B', isInProcess: false, store: { ...target.store, read } };
}

test('bench comparison: a failure or an interrupt keeps the rounds that all targets completed', async (t) => {
  const plan = await planOf('workloadc');
  for (const isInterrupt of [false, true]) {
    const controller = new AbortController();
    const { signal } = controller;
    const second = stopping(() => controller.abort(new Error('it is gone')));
    const targets = [openSqlite('memory'), isInterrupt ? second : { ...second, failed: signal }];
    const result = await compareTargets(plan, targets, 1, isInterrupt ? { signal } : never);
    t.like(result, {
      roundCount: 2,
      failure: isInterrupt ? null : 'B failed: it is gone.',
      settings: [
        { label: 'SQLite', operations: 4, notFound: 0 },
        { label: 'B', operations: 4, difference: null, cpuMicrosPerOperation: null },
      ],
    });
    t.not(result.settings[0]!.cpuMicrosPerOperation, null);
  }
});

test('bench comparison: a target that cannot load its records is not measured', async (t) => {
  const sqlite = openSqlite('memory');
  const insert = () => Promise.reject(new StoreError('OOM', 'out of memory'));
  const targets = [{ ...sqlite, store: { ...sqlite.store, insert } }];
  const result = await compareTargets(await planOf('workloadc'), targets, 1, never);
  t.deepEqual(result.settings, []);
  t.regex(result.failure!, /^SQLite failed to load 5 records \(OOM\)/);
});

test('bench comparison: writes that arrive during a commit are batched into the next commit', async (t) => {
  const batches: (readonly number[])[] = [];
  const later: Promise<unknown>[] = [];
  const batcher: WriteBatcher<number> = new WriteBatcher((writes) => {
    batches.push(writes);
    if (batches.length > 1) return;
    later.push(batcher.add(3), batcher.add(4));
    throw new Error('disk full');
  });
  const first = await Promise.allSettled([batcher.add(1), batcher.add(2)]);
  t.true(first.every(({ status }) => status === 'rejected'));
  await Promise.all(later);
  t.deepEqual(batches.map(String), ['1,2', '3,4']);
});

test('bench comparison: a Redis reply is parsed only when it is complete', (t) => {
  const bytes = Buffer.from('*4\r\n$-1\r\n:7\r\n+OK\r\n$4\r\na\r\nb\r\n');
  for (let length = 0; length < bytes.length; length++) {
    t.is(parseReply(bytes.subarray(0, length), 0), null);
  }
  const reply = [null, 7, 'OK', Buffer.from('a\r\nb')];
  t.deepEqual(parseReply(bytes, 0), { reply, end: bytes.length });
  t.throws(() => parseReply(Buffer.from('HTTP/1.1 400 Bad Request\r\n'), 0));
});

test('bench comparison: targets are validated without revealing their passwords', async (t) => {
  const plan = await planOf('workloade');
  t.like(parseTargets(['rediss://me:se%40cret@[::1]/3'], plan)[0], {
    label: 'Redis [::1]:6379/3',
    text: 'rediss://[::1]:6379/3',
    address: { host: '::1', isTls: true, username: 'me', password: 'se@cret', database: 3 },
  });
  for (const [texts, message] of [
    [['mysql'], /does not recognize "mysql"/],
    [['redis://:secret#@localhost'], /does not recognize the target/],
    [['redis://:secret%@localhost'], /Percent-encode/],
    [['redis://:secret@localhost/one'], /DATABASE is a number/],
    [['http://me:secret@localhost'], /without a path or credentials/],
    [['http://localhost'], /without scans/],
    [['sqlite', 'SQLite'], /twice/],
  ] as const) {
    t.notRegex(t.throws(() => parseTargets(texts, plan), { message }).message, /secret/);
  }
});
