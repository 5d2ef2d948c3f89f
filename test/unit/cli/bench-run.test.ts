/** The length of a `ringlet bench` run, and its behavior on stores that are very fast or stall. */

import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import type { BenchArguments } from '../../../lib/benchmarking/options/arguments.ts';
import { noticesOf } from '../../../lib/benchmarking/verdicts/notices.ts';
import { StoreError } from '../../../lib/benchmarking/workloads/store-error.ts';
import { CoreWorkload } from '../../../lib/benchmarking/workloads/ycsb/core-workload.ts';
import { createOutput } from '../../../lib/terminal/output.ts';
import { withCluster } from '../../../lib/terminal/with-cluster.ts';
import { planOf, runOf, sessionOf, storeOf } from '../../helpers/load/bench-session.ts';

test.serial(
  'bench: flags override workload properties, and a run is timed unless the user sets an operation count',
  async (t) => {
    const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-plan-'));
    t.teardown(() => fs.rmSync(directory, { recursive: true }));
    const file = path.join(directory, 'workload');
    fs.writeFileSync(file, 'recordcount=50\noperationcount=70\nmaxexecutiontime=9\n');
    const timed = Number.POSITIVE_INFINITY;
    const cases: [Partial<BenchArguments>, (number | null)[], string][] = [
      [{}, [10_000, timed, 10, 5], '--records 10000 --warmup 5s --duration 10s'],
      [
        { properties: ['workloada'], api: 'map' },
        [10_000, timed, 10, 5],
        '-P workloada --records 10000 --warmup 5s --duration 10s --api map',
      ],
      [
        { property: ['operationcount=0', 'maxexecutiontime=2'] },
        [10_000, timed, 2, 5],
        '--records 10000 --warmup 5s --duration 2s',
      ],
      [
        { property: ['operationcount=8'], warmup: 1 },
        [10_000, 8, null, 1],
        '-p operationcount=8 --records 10000 --warmup 1s',
      ],
      [
        { properties: [file] },
        [50, 70, 9, 0],
        '-p recordcount=50 -p operationcount=70 -p maxexecutiontime=9',
      ],
      [
        { properties: [file], records: 6, duration: 3, warmup: 0 },
        [6, timed, 3, 0],
        '--records 6 --warmup 0s --duration 3s',
      ],
    ];
    for (const [given, expected, command] of cases) {
      const { workload, warmupSeconds, workloadOptions } = await planOf(given);
      const { recordCount, operationCount, secondsMax } = workload;
      t.deepEqual([recordCount, operationCount, secondsMax, warmupSeconds], expected, command);
      t.is(workloadOptions.join(' '), command);
    }
  },
);

test.serial('bench: the warm-up does not use up the operations of a counted run', async (t) => {
  const session = await sessionOf({ property: ['operationcount=30'], warmup: 0.02 });
  await session.warmUp();
  t.not(session.warmup, null);
  t.is((await session.measure()).report().operations, 30);
});

test.serial(
  'bench: a timed Zipfian run with inserts stays skewed and uses the new records',
  async (t) => {
    const property = ['insertproportion=0.5', 'readproportion=0.5', 'updateproportion=0'];
    const plan = await planOf({ properties: ['workloada'], property, records: 100 });
    const source = new CoreWorkload(plan.workload, 1);
    const reads = new Map<number, number>();
    for (let index = 0; index < 4000; index++) {
      const operation = source.drawOperation();
      if (operation.kind === 'INSERT') source.finishInsert(operation);
      else reads.set(operation.record, (reads.get(operation.record) ?? 0) + 1);
    }
    t.true(Math.max(...reads.keys()) > 1000);
    t.true(Math.max(...reads.values()) > 20);
  },
);

for (const [loop, rate] of [
  ['a closed', {}],
  ['an open', { target: 1e9 }],
] as const) {
  test.serial(
    `bench: ${loop} loop yields to the event loop even if operations need no I/O`,
    async (t) => {
      const given = { property: ['operationcount=1000000'], ...rate };
      const interrupt = new AbortController();
      setImmediate(() => interrupt.abort());
      const { operations } = await runOf(given, storeOf(), interrupt.signal);
      t.true(operations < 1_000_000);
    },
  );
}

test.serial('bench: a client waits after an error instead of spinning', async (t) => {
  const given = { duration: 0.1, clients: 1 };
  const store = storeOf(() => Promise.reject(new StoreError('DOWN', 'The store is down.')));
  const run = await runOf(given, store);
  t.true(run.operations <= 20, `${run.operations} operations`);
  t.is(run.errorsByCode.DOWN ?? 0, run.operations);
});

test.serial(
  'bench: an open loop counts the operations that were due but never started',
  async (t) => {
    const given = { duration: 0.05, target: 1e9 };
    const run = await runOf(given, storeOf());
    t.true(run.notStarted > 0);
    t.is(run.operations + run.notStarted, 50_000_000);
  },
);

test.serial(
  'bench: an interrupted run keeps its results even if the store has stalled [slow]',
  async (t) => {
    const given = { clients: 1, duration: 3600 };
    const interrupt = new AbortController();
    let count = 0;
    const store = storeOf(async () => {
      if (++count <= 5) return;
      interrupt.abort();
      await new Promise(() => {});
    });
    const run = await runOf(given, store, interrupt.signal);
    t.is(run.operations, 5);
  },
);

test.serial('bench: the cluster stays open for the partial results after Ctrl-C', async (t) => {
  const interrupt = new AbortController();
  const { signal } = interrupt;
  const terminal = { output: createOutput(true), signal, interruptGraceMs: 60_000 };
  const result = await withCluster(
    { durability: 'memory', threads: 0 },
    terminal,
    async (cluster) => {
      interrupt.abort();
      await cluster.map('results').set('key', 'partial');
      return cluster.map('results').get('key');
    },
  );
  t.is(result, 'partial');
});

test.serial('bench: notices mark runs that are too short or interrupted', (t) => {
  const run = { seconds: 10, operations: 5000 };
  const codesOf = (own: typeof run, warmupSeconds: number, isInterrupted: boolean) =>
    noticesOf({ warmupSeconds, isSimulated: false, requests: null }, own, isInterrupted).map(
      ({ code }) => code,
    );
  t.deepEqual(codesOf(run, 5, false), []);
  t.deepEqual(codesOf({ ...run, seconds: 60 }, 0, false), []);
  t.deepEqual(codesOf(run, 0, false), ['too-short']);
  t.deepEqual(codesOf({ ...run, operations: 999 }, 5, false), ['too-short']);
  t.deepEqual(codesOf({ ...run, seconds: 2 }, 5, true), ['interrupted', 'too-short']);
});
