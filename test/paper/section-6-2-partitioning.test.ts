/** Dynamo §6.2, Ensuring Uniform Load distribution: figure 8. As `ringlet paper fig8`, with fewer rings. */
import test from 'ava';
import type { ExperimentReport } from '../../lib/paper/experiment.ts';
import { fig8 } from '../../lib/paper/fig8.ts';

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

test('efficiencies are those of the figure', (t) => {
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

test('claim: metadata grows, and strategies 1 and 3 divide the load more evenly', (t) => {
  for (const strategy of [1, 3]) {
    const efficiencies = efficienciesOf(strategy);
    t.deepEqual(efficiencies, efficiencies.toSorted());
  }
});

test('the placement of clusters is more even still, once there are enough partitions', (t) => {
  const own = efficienciesOf('ringlet');
  for (const [index, efficiency] of efficienciesOf(3).entries()) {
    if (index >= 2) t.true(own[index]! > efficiency);
  }
  t.true(curves.get('ringlet')!.every(({ paper }) => paper === null));
});
