/**
 * Tests which runs `simulate` executes, which failures it detects, and that they are reproducible.
 */
import test from 'ava';
import { string } from '../../lib/core/base/codecs.ts';
import { isRingletError } from '../../lib/core/errors.ts';
import { faultKinds } from '../../lib/simulator/model-host/plan/plan.ts';
import { describeFailure, simulate } from '../../lib/simulator/model-host/simulate.ts';
import type {
  SimulatedSession,
  SimulateFailure,
  SimulateOptions,
  SimulateScope,
} from '../../lib/simulator/model-host/simulate-options.ts';
import type { SimulatedCluster } from '../../lib/simulator/model-host/simulated-cluster.ts';

type Phase = SimulateFailure['phase'];

const ignored = () => {};

/** Puts and reads at random, and ignores errors. */
async function keepBusy({ sessions }: SimulateScope): Promise<void> {
  const run = async ({ bucket, random, sleep }: SimulatedSession) => {
    const texts = bucket('b', { codec: string });
    for (let count = 0; count < 8; count++) {
      await sleep(random.int(60));
      const key = random.pick(['x', 'y']);
      if (random.chance(0.5)) await texts.put(key, `${random.uint32()}`).catch(ignored);
      else await texts.get(key).catch(ignored);
    }
  };
  await Promise.all(sessions.map(run));
}

test('simulate() runs the requested range of seeds with the requested number of sessions', async (t) => {
  const seen: [number, string][] = [];
  const report = await simulate({
    seeds: 4,
    from: 10,
    sessions: 2,
    workload: (cluster, { seed, sessions }) => {
      seen.push([seed, cluster.nodeIds.join('')]);
      return sessions.length;
    },
    check: (_, count) => {
      t.is(count, 2);
    },
  });
  t.deepEqual(
    seen,
    [10, 11, 12, 13].map((seed) => [seed, 'abcde']),
  );
  t.is(report.seeds, 4);
  t.deepEqual(report.failures, []);
});

test('simulate() injects only the requested kinds of faults', async (t) => {
  const run = async (faults: SimulateOptions['faults']) => {
    const given = faults === undefined ? {} : { faults };
    const workload: SimulateOptions['workload'] = (_, scope) => keepBusy(scope);
    const report = await simulate({ seeds: 4, faultsPerSecond: 30, ...given, workload });
    t.deepEqual(report.failures, []);
    return Object.keys(report.faults).sort();
  };
  t.deepEqual(await run([]), []);
  t.deepEqual(await run(['crash', 'partition']), ['crash', 'partition']);
  t.true((await run(undefined)).length > faultKinds.length / 3);
});

test('simulate() reports an error with the phase that threw it: workload, check or node', async (t) => {
  const broken = () => {
    throw new Error('broken');
  };
  const never = () => new Promise<void>(ignored);
  const cases: readonly (readonly [Phase, RegExp, Pick<SimulateOptions, 'workload' | 'check'>])[] =
    [
      ['workload', /broken/, { workload: broken }],
      ['workload', /did not settle within|outside the simulation/, { workload: never }],
      ['check', /broken/, { workload: ignored, check: broken }],
      ['check', /outside the simulation/, { workload: ignored, check: never }],
      [
        'node',
        /broken/,
        {
          workload: async (cluster) => {
            const { store } = cluster.world.cell(cluster.world.nodes[0]!);
            store.commit = broken;
            await cluster.sleep(100);
          },
        },
      ],
    ];
  for (const [phase, message, run] of cases) {
    const options = { seeds: 3, nodes: 1, limitMs: 60_000, faults: [], ...run };
    const { failures, seeds } = await simulate(options);
    t.is(seeds, 1, 'the run stops at the first failing seed');
    t.is(failures[0]?.phase, phase);
    t.regex(String(failures[0]?.error), message);
    t.true(failures[0]?.isReproducible);
  }
});

test('a failing seed fails at the same step when it is rerun alone [slow]', async (t) => {
  const options: SimulateOptions<number> = {
    seeds: 6,
    stopAtFirst: false,
    workload: async (_, scope) => {
      await keepBusy(scope);
      return scope.seed;
    },
    check: ({ step }, seed) => {
      if (seed % 3 === 2) throw new Error(`after ${step} steps`);
    },
  };
  const { failures, seeds } = await simulate(options);
  t.is(seeds, 6);
  t.is(failures.length, 2);
  for (const failure of failures.slice(0, 1)) {
    const lines: string[] = [];
    const { seed: from } = failure;
    const trace = (line: string) => lines.push(line);
    const again = await simulate({ ...options, from, seeds: 1, trace });
    t.deepEqual(again.failures, [failure]);
    t.true(lines.length > 100);
    const text = describeFailure(failure);
    t.regex(text, new RegExp(`FAIL  check  seed=${from}  step=${failure.step}`));
    t.regex(text, new RegExp(`from: ${from}, seeds: 1`));
  }
});

test('simulate() reports the failure of a nondeterministic workload as not reproducible', async (t) => {
  let count = 0;
  const { failures } = await simulate({
    seeds: 1,
    workload: async (cluster) => {
      count++;
      const bucket = cluster.bucket('b', { codec: string });
      await bucket.put('k', `${count}`).catch(ignored);
      throw new Error('broken');
    },
  });
  t.false(failures[0]?.isReproducible);
  t.regex(describeFailure(failures[0]!), /Not reproducible/);
});

test('the oracle detects a lost write even if the workload never reads it', async (t) => {
  const workload: SimulateOptions['workload'] = async (cluster) => {
    // W=3 ensures that no replica write is still in flight when the nodes are wiped.
    await cluster.client(0).bucket('b', { codec: string }).put('k', 'v', { w: 3 });
    // The nodes are wiped directly, because the fault model allows only one replica to be lost.
    for (const id of cluster.nodeIds) cluster.node(id).wipe();
  };
  const options = { seeds: 1, nodes: 3, faults: [], workload };
  const { failures } = await simulate(options);
  t.is(failures[0]?.phase, 'oracle');
  t.regex(String(failures[0]?.error), /I1 lost write: b\/k/);
  t.true(failures[0]!.story.length > 0);
  t.deepEqual((await simulate({ ...options, oracle: false })).failures, []);
});

test('the oracle reports no false violation for any bucket configuration or for repeated values [slow]', async (t) => {
  const run = async ({ bucket, random, sleep }: SimulatedSession) => {
    const buckets = [
      bucket('plain', { codec: string }),
      bucket('latest', { codec: string, lastWriterWins: true }),
      bucket('wide', { codec: string, replication: { n: 5, r: 3, w: 3 } }),
      bucket('weak', { codec: string, replication: { n: 3, r: 1, w: 1 } }),
    ];
    for (let count = 0; count < 12; count++) {
      await sleep(random.int(60));
      const own = random.pick(buckets);
      const value = random.pick(['same', 'other']);
      const request = random.pick([
        () => own.put('k', value),
        () => own.put('k', value, { w: 1 }),
        () => own.get('k', { fanout: 'all' }),
        () => own.update('k', () => value),
        () => own.delete('k'),
      ]);
      await request().catch((error: unknown) => {
        if (!isRingletError(error)) throw error;
      });
    }
  };
  const { failures } = await simulate({
    seeds: 8,
    workload: async (_, { sessions }) => {
      await Promise.all(sessions.map(run));
    },
  });
  t.deepEqual(failures.map(describeFailure), []);
});

test('a permanently lost node is removed from the ring even if the fault phase ends at that moment [slow]', async (t) => {
  const { failures, faults } = await simulate({
    seeds: 16,
    faults: ['remove', 'pause'],
    faultsPerSecond: 60,
    workload: (cluster) => cluster.sleep(60),
    check: async (cluster) => {
      // Gossip takes some time.
      await cluster.run(30_000);
      const { ring, nodes } = cluster.world;
      t.deepEqual(
        ring.members.map(({ address }) => address),
        nodes,
      );
    },
  });
  t.deepEqual(failures.map(describeFailure), []);
  t.true(faults.remove! > 0);
});

test('a simulated cluster can be forked while faults are being injected [slow]', async (t) => {
  const forks: SimulatedCluster[] = [];
  const { failures } = await simulate({
    seeds: 3,
    faultsPerSecond: 20,
    workload: async (cluster, scope) => {
      const work = keepBusy(scope);
      await cluster.sleep(150);
      const fork = cluster.fork();
      t.is(fork.fingerprint, cluster.fingerprint);
      forks.push(fork);
      await work;
    },
    check: (cluster) => {
      t.is(cluster.fork().fingerprint, cluster.fingerprint);
    },
  });
  t.deepEqual(failures.map(describeFailure), []);
  t.is(forks.length, 3);
  for (const fork of forks) {
    // The fork has no workload, but its faults remain active.
    await fork.run(200);
    fork.healFaults();
    await fork.runUntilQuiet();
  }
});

test('advancing the virtual time of a fork does not advance the original cluster [slow]', async (t) => {
  const { failures, simulatedMs } = await simulate({
    seeds: 3,
    workload: async (cluster) => {
      const beforeMs = cluster.nowMs;
      const fork = cluster.fork();
      await fork.settle(fork.bucket('b', { codec: string }).put('k', 'v'));
      await fork.run(5000);
      t.is(cluster.nowMs, beforeMs);
      t.true(fork.nowMs >= beforeMs + 5000);
    },
  });
  t.deepEqual(failures.map(describeFailure), []);
  t.true(simulatedMs < 3 * 5000);
});

test('simulate() rejects invalid and unknown options', async (t) => {
  const workload = ignored;
  const code = 'RINGLET_OPTION_INVALID';
  await t.throwsAsync(simulate({ seeds: 0, workload }), { code });
  await t.throwsAsync(simulate({ seeds: 1, sessions: 0, workload }), { code });
  await t.throwsAsync(simulate({ seeds: 1, nodes: 65, workload }), { code });
  const wrong = [
    undefined,
    { seeds: 1 },
    { seeds: 1, workload, check: 5 },
    { seeds: 1, workload, trace: 5 },
  ];
  for (const options of wrong) await t.throwsAsync(simulate(options as never), { code });
  const unknown = { seeds: 1, workload, node: 3 };
  await t.throwsAsync(simulate(unknown), { code: 'RINGLET_OPTION_UNKNOWN' });
});
