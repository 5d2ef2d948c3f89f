/** `ringlet bench`, on a store in memory. */

import test from 'ava';
import { bucketStore } from '../../../lib/benchmarking/targets/store.ts';
import {
  compare,
  describeDifference,
} from '../../../lib/benchmarking/verdicts/comparison-figures.ts';
import { SiblingStore } from '../../helpers/cluster/sibling-store.ts';
import { runOf, sessionOf } from '../../helpers/load/bench-session.ts';

test('bench: every YCSB operation type is executed, and reads of missing keys are counted', async (t) => {
  const property = ['read', 'update', 'insert', 'scan', 'readmodifywrite'].map(
    (kind) => `${kind}proportion=0.2`,
  );
  const store = new SiblingStore<Uint8Array>({ resolve: (siblings) => siblings[0]! });
  const session = await sessionOf({ records: 20, clients: 4, property }, bucketStore(store, true));
  await session.prepare();
  t.is(session.load!.operations, 20);
  t.is(store.versions.size, 20);
  const run = (await session.measure({ count: 400, secondsMax: null })).report();
  t.is(run.operations, 400);
  t.is(run.errors, 0);
  t.is(run.notFound, 0);
  t.is(store.versions.size, 20 + run.byOperation.INSERT!.operations);
  const kinds = Object.values(run.byOperation).map(({ operations }) => operations);
  t.is(
    kinds.reduce((a, b) => a + b),
    400,
  );

  const empty = new SiblingStore<Uint8Array>({ resolve: (siblings) => siblings[0]! });
  const reads = { property: ['updateproportion=0', 'operationcount=1000'] };
  t.is((await runOf(reads, bucketStore(empty))).notFound, 1000);
});

test('bench: a comparison reports a difference only if most rounds agree', (t) => {
  const rounds = (values: readonly number[]) =>
    values.map((opsPerSecond) => ({ ...summary, opsPerSecond, p50: opsPerSecond }));
  const summary = { operations: 9, errors: 0, mean: 1, p99: 1, p999: 1, max: 1 };
  const first = [10, 20, 10, 20, 10, 20, 10, 20, 10, 100];
  const wordsFor = (values: readonly number[], measure: 'opsPerSecond' | 'p50' = 'opsPerSecond') =>
    describeDifference(compare(rounds(values), rounds(first), measure), measure);
  const half = first.map((value) => value / 2);
  t.is(wordsFor(half), '50% lower throughput');
  t.is(wordsFor(half, 'p50'), '50% lower p50');
  t.is(wordsFor(first.map((value) => value * 3)), '3.0× higher throughput');
  t.is(wordsFor([99, 99, ...half.slice(2)]), '50% lower throughput');
  t.is(wordsFor([99, 99, 99, ...half.slice(3)]), 'no clear difference');
  t.is(wordsFor(first), 'no clear difference');
  t.is(wordsFor(first.map((value) => value * 1.004)), 'no clear difference');
  t.is(wordsFor([1]), '', 'runs with different numbers of rounds are not compared');
});
