/**
 * Dynamo §6, figure 6: nodes out of balance over a day. This runs `ringlet paper fig6` with fewer
 * requests.
 */
import test from 'ava';
import type { ExperimentReport } from '../../lib/benchmarking/paper/experiment.ts';
import { fig6 } from '../../lib/benchmarking/paper/fig6.ts';

interface Balance {
  readonly outOfBalance: number;
  readonly maxOverMean: number;
}

interface Result {
  readonly policy: string;
  readonly steward: string;
  readonly high: Balance;
  readonly low: Balance;
  readonly exchanges: number;
  readonly extraTraffic: number;
}

let report: ExperimentReport;
let results: readonly Result[];

test.before(async () => {
  const options = { seed: 6, signal: new AbortController().signal, onProgress: () => {} };
  report = await fig6(options, 40_000);
  results = (report.result as { policies: Result[] }).policies;
});

function resultOf(policy: string, steward: string): Result {
  return results.find((result) => result.policy === policy && result.steward === steward)!;
}

test('"the imbalance ratio decreases with increasing load"', (t) => {
  for (const policy of ['first in list', 'random']) {
    const { high, low } = resultOf(policy, 'off');
    t.true(high.outOfBalance > 0.05);
    t.true(low.outOfBalance > high.outOfBalance + 0.05);
  }
});

test('claim: with the defaults, at most 1% of the nodes are out of balance at high and at low load', (t) => {
  const { high, low, extraTraffic } = resultOf('two choices, R of N', 'auto');
  for (const { outOfBalance, maxOverMean } of [high, low]) {
    t.true(outOfBalance <= 0.01 && maxOverMean <= 1.1, `${outOfBalance} ${maxOverMean}`);
  }
  t.true(extraTraffic <= 0.01);
  t.deepEqual(report.deviations, []);
});

test('claim: rebalancing reduces load imbalance, but load-aware routing reduces it more with fewer moves', (t) => {
  const [still, moved] = ['off', 'auto'].map((steward) => resultOf('random', steward));
  const chosen = resultOf('two choices, R of N', 'auto');
  t.true(moved!.high.outOfBalance < still!.high.outOfBalance);
  t.true(moved!.low.outOfBalance < still!.low.outOfBalance);
  t.true(chosen.low.maxOverMean < moved!.low.maxOverMean);
  t.true(chosen.exchanges < moved!.exchanges / 5);
  t.deepEqual(results.length, 12);
});
