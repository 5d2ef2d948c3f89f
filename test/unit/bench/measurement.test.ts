/** The percentiles and the throughput of benchmark rounds, and the retries of the load phase. */
import test from 'ava';
import { ClosedLoop } from '../../../lib/benchmarking/run/closed-loop.ts';
import { Measurement } from '../../../lib/benchmarking/run/measurement.ts';
import { figuresOf } from '../../../lib/benchmarking/verdicts/comparison-figures.ts';
import { StoreError } from '../../../lib/benchmarking/workloads/store-error.ts';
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

test('a short closed loop reports exactly the rate of a saturated queue', (t) => {
  const loop = new ClosedLoop(4, 10, Number.POSITIVE_INFINITY);
  for (let client = 0; client < 4; client++) loop.mayStart(client, 0, client);
  for (let index = 0; index < 10; index++) loop.mayStart(index % 4, 100 * (index + 1), 4 + index);
  const total = Object.assign(new Measurement(), { seconds: 1.5 });
  loop.finish(total, 10, null);
  t.is(total.seconds - total.drainSeconds, 1);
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
