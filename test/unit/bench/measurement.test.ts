/** The percentiles and the throughput of benchmark rounds, and the retries of the load phase. */
import test from 'ava';
import { figuresOf } from '../../../lib/benchmarking/engine/comparison/figures.ts';
import { closedLoopLoad, openLoopLoad } from '../../../lib/benchmarking/engine/run/full-load.ts';
import { Measurement } from '../../../lib/benchmarking/engine/run/measurement.ts';
import { StoreError } from '../../../lib/benchmarking/engine/targets/store.ts';
import { sessionOf, storeOf } from '../../helpers/load/bench-session.ts';

test('a stall in one of 21 short rounds appears in the p99 of a comparison', async (t) => {
  const total = new Measurement();
  for (let number = 0; number < 21; number++) {
    const round = new Measurement();
    const sample = {
      kind: 'READ',
      latencyMs: number === 7 ? 2 : 1,
      errorCode: null,
      result: undefined,
    };
    for (let count = 0; count < 10; count++) round.record(sample);
    total.merge(round);
  }
  const { plan, target } = await sessionOf({});
  const [figures] = figuresOf(plan, [{ side: target, run: total.report(), rounds: total.parts }]);
  t.like(figures!.byOperation.READ, { p50: { median: 1 }, p99: { median: 2 }, p999: null });
});

test('a side whose operations all fail has no latency, and is not reported as faster', async (t) => {
  const { plan, target } = await sessionOf({ target: 100 });
  const sides = [null, 'DOWN'].map((errorCode) => {
    const [total, round] = [new Measurement(), new Measurement()];
    round.record({ kind: 'READ', latencyMs: errorCode ? 1 : 2, errorCode, result: undefined });
    for (let number = 0; number < 9; number++) total.merge(round);
    return { side: target, run: total.report(), rounds: total.parts };
  });
  t.like(figuresOf(plan, sides), [{ p50: { median: 2 } }, { p50: null, difference: null }]);
});

test('a constant latency does not lower the throughput of an open loop, but a backlog does', (t) => {
  const secondsWith = (latencyMsOf: (index: number) => number) => {
    const load = openLoopLoad(100, 100);
    for (let index = 0; index < 100; index++) load.onFinished!(index, latencyMsOf(index));
    return load.secondsFor(100);
  };
  t.is(
    secondsWith(() => 200),
    1,
  );
  t.is(
    secondsWith((index) => 200 + 10 * index),
    2,
    'the target serves half of the offered rate',
  );
});

test('a short closed loop reports exactly the rate of a saturated queue', (t) => {
  const load = closedLoopLoad(4);
  for (let client = 0; client < 4; client++) load.onReady!(client, 0);
  for (let index = 0; index < 10; index++) load.onReady!(index % 4, 100 * (index + 1));
  t.is(load.secondsFor(10), 1);
});

test('a throttled request is retried in the load phase, and is an error in the measured run', async (t) => {
  let count = 0;
  const store = storeOf(async () => {
    if (count++ % 2 === 0) throw new StoreError('Throttled', 'Slow down.', { isRetryable: true });
  });
  const session = await sessionOf(
    { records: 2, clients: 1, property: ['operationcount=2'] },
    store,
  );
  await session.prepare();
  t.like(session.load, { operations: 2, errors: 0 });
  t.like((await session.measure()).report(), { operations: 2, errors: 1 });
});

test('an open loop does not mistake a mix of fast and slow operations for a growing backlog', (t) => {
  const load = openLoopLoad(200, 40);
  // A quarter of the first half goes to a distant zone, and half of the second.
  for (let index = 0; index < 40; index++)
    load.onFinished!(index, index % (index < 20 ? 4 : 2) === 0 ? 200 : 10);
  t.is(load.secondsFor(40), 0.2);
});
