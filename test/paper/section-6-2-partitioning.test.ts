/**
 * Dynamo §6.2, Ensuring Uniform Load distribution: figure 8. This runs `ringlet paper fig8` with
 * fewer rings.
 */
import test from 'ava';
import type { ExperimentReport } from '../../lib/benchmarking/paper/experiment.ts';
import { fig8 } from '../../lib/benchmarking/paper/fig8.ts';

interface Point {
  readonly metadata: number;
  readonly efficiency: number;
  readonly paper: number | null;
}

let report: ExperimentReport;
let curves: ReadonlyMap<number | string, readonly Point[]>;

test.before(async () => {
  const options = { seed: 8, signal: new AbortController().signal, onProgress: () => {} };
  report = await fig8(options, 10);
  const { strategies } = report.result as {
    strategies: { strategy: number | string; points: Point[] }[];
  };
  curves = new Map(strategies.map(({ strategy, points }) => [strategy, points]));
});

function efficienciesOf(strategy: number | string): number[] {
  return curves.get(strategy)!.map(({ efficiency }) => efficiency);
}

test("the load balancing efficiency of each partitioning strategy is within 0.03 of the paper's figure 8", (t) => {
  for (const strategy of [1, 2, 3]) {
    for (const { metadata, efficiency, paper } of curves.get(strategy)!) {
      const what = `strategy ${strategy} at ${metadata}: ${efficiency}, ${paper}`;
      t.true(Math.abs(efficiency - paper!) <= 0.03, what);
    }
  }
  t.deepEqual(report.deviations, []);
});

test('"strategy 3 achieves the best load balancing efficiency and strategy 2 has the worst"', (t) => {
  const [first, second, third] = [1, 2, 3].map(efficienciesOf);
  for (const [index, efficiency] of third!.entries()) {
    t.true(efficiency > first![index]!);
    // With few tokens strategies 1 and 2 are equal.
    t.true(first![index]! > second![index]! - 0.005);
  }
  t.true(first!.at(-1)! - second!.at(-1)! > 0.1);
});

test('claim: partitioning strategies 1 and 3 balance the load better as their metadata grows', (t) => {
  for (const strategy of [1, 3]) {
    const efficiencies = efficienciesOf(strategy);
    t.deepEqual(efficiencies, efficiencies.toSorted());
  }
});

test("Ringlet's partition placement balances better than the paper's strategy 3, given enough partitions", (t) => {
  const own = efficienciesOf('ringlet');
  for (const [index, efficiency] of efficienciesOf(3).entries()) {
    if (index >= 2) t.true(own[index]! > efficiency);
  }
  t.true(curves.get('ringlet')!.every(({ paper }) => paper === null));
});
