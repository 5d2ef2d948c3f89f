/**
 * Dynamo §4.8.1, Ring Membership: how quickly all nodes learn of a change. This runs `ringlet paper
 * convergence` with fewer runs.
 */
import test from 'ava';
import { convergence } from '../../lib/benchmarking/paper/convergence.ts';

interface Times {
  readonly count: number;
  readonly gossipMs: number;
  readonly pushMs: number;
}

test('gossip: "each node contacts a peer chosen at random every second", and a change reaches all nodes in a few rounds', async (t) => {
  const shares: number[] = [];
  const { signal } = new AbortController();
  const options = { seed: 1, signal, onProgress: (share: number) => void shares.push(share) };
  const report = await convergence(options, {
    simulated: [
      [5, 3],
      [20, 3],
    ],
    onThreads: [[5, 1]],
  });
  const { nodes, inForce, threads } = report.result as Record<string, readonly Times[]>;
  t.deepEqual(
    [nodes, inForce, threads].map((times) => times!.map(({ count }) => count)),
    [[5, 20], [5, 20], [5]],
  );
  for (const { gossipMs, pushMs } of nodes!) {
    // Twice the delay of a link: to the steward, and from there to all nodes.
    t.is(pushMs, 10);
    t.true(gossipMs > 500, String(gossipMs));
  }
  for (const [index, { gossipMs, pushMs }] of inForce!.entries()) {
    t.true(gossipMs > nodes![index]!.gossipMs && pushMs > nodes![index]!.pushMs);
  }
  t.true(threads![0]!.pushMs >= 5);
  t.deepEqual(report.deviations, []);
  t.is(shares.length, 14);
  t.is(shares.at(-1), 1);
  t.is(report.table.length, 3);
  t.deepEqual(report.table[2]!.slice(-2), ['-', '-']);
  t.deepEqual(
    report.chart.series.map(({ points }) => points.length),
    [2, 2, 1, 1],
  );
});
