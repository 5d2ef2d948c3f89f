/**
 * Trouble on one node at most doubles the p99 latency of an open-loop workload. The latencies are in
 * virtual time, so they consist only of waits for disks and timers.
 */
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { nodeAddress } from '../../lib/core/base/address.ts';
import { OpenLoop } from '../helpers/cluster/open-loop.ts';

const SEED = 1;
const a = nodeAddress(0);
const b = nodeAddress(1);

/** Measures the healthy cluster, and returns a function that compares a later phase with it. */
function open(t: ExecutionContext, kind: 'map' | 'bucket') {
  const load = new OpenLoop(kind, SEED);
  const healthyMs = load.measure(2000);
  const check = (phase: string, durationMs: number) => {
    const p99Ms = load.measure(durationMs);
    t.log(`${phase}: p99 of ${p99Ms.toFixed(1)} ms, healthy ${healthyMs.toFixed(1)} ms`);
    t.true(p99Ms <= 2 * healthyMs, `${phase}, seed ${SEED}`);
  };
  return { world: load.world, check };
}

for (const kind of ['map', 'bucket'] as const) {
  test(`a ${kind} avoids a slow disk, and uses it again after its recovery [slow]`, (t) => {
    const { world, check } = open(t, kind);
    world.slowDisk(a, 200);
    check('a slow disk', 15_000);
    world.slowDisk(a, 0);
    check('its recovery', 1500);
    // The quorums of many keys now need the node that has recovered.
    world.slowDisk(b, 1e9);
    check('a hung disk', 12_000);
  });

  test(`a ${kind} keeps its latency while a node is down and restarts [slow]`, (t) => {
    const { world, check } = open(t, kind);
    world.crash(a);
    check('a node is down', 2000);
    world.restart(a);
    check('its restart', 2000);

    world.crash(a);
    world.applyNetwork({
      type: 'rule',
      id: 'rejoin',
      rule: { targets: [a], kinds: ['PingReply'], verdict: { type: 'hold' } },
    });
    world.restart(a);
    check('a long rejoin check', 5000);
  });
}

test('a bucket avoids a node with slow links, and stores few hints for it [slow]', (t) => {
  const load = new OpenLoop('bucket', SEED);
  const { world } = load;
  const total = (name: 'hedgeCount' | 'fallbackCount') =>
    world.nodes.reduce((sum, node) => sum + world.node(node).counters[name], 0);
  for (const target of world.nodes.slice(1)) {
    world.applyNetwork({ type: 'set-link', source: a, target, settings: { latencyMs: 50 } });
  }
  load.measure(1000);
  const readCount = () => world.node(a).counters.getCount;
  const [reads, hedges, hints] = [readCount(), total('hedgeCount'), total('fallbackCount')];
  load.measure(1000);
  t.true(readCount() - reads < 20, 'clients choose other coordinators');
  t.true(total('hedgeCount') - hedges < 20, 'coordinators query other replicas');
  t.true(total('fallbackCount') - hints < 20, 'writes wait for its late acknowledgments');
});
