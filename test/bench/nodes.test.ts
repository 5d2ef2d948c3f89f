/** The node count benchmark runs on small clusters. */
import test from 'ava';
import { figureLabels } from '../../bench/nodes/catalog.ts';
import { createCheckout, fail } from './scripts.ts';

test.serial(
  'the node count benchmark measures every figure, and reports a failed step',
  async (t) => {
    const broken = createCheckout('store.get = async () => undefined');
    const options = ['--sizes', '3,6', '--scale', '0.01', '--checkout', broken, '--json'];
    const { code, stdout, stderr } = await fail('run.ts', 'nodes', ...options);
    const { sides } = JSON.parse(stdout);
    const [small, large] = sides.Ringlet;
    for (const name of Object.keys(figureLabels)) t.true(Number.isFinite(large[name]), name);
    t.like(large, { nodes: 6, nodesWithData: 6, setRatio: large.setMicros / small.setMicros });

    t.is(code, 1);
    t.true(stderr.includes(`${broken} with 6 nodes exited with 1 in the step "requests"`), stderr);
    t.like(sides[broken][1], { nodesWithData: 6, getMicros: undefined });
  },
);
