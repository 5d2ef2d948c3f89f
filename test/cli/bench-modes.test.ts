/** Combined modes of `ringlet bench`, and its checks of stale reads, errors, capacity and baselines. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import { runCommand } from '../helpers/command/command.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

async function bench(options: string, ...words: string[]) {
  const defaults = 'bench --json --threads 1 --records 20 --warmup 0 --durability normal --seed 1';
  const { status, stdout, stderr } = await runCommand([
    ...`${defaults} ${options}`.split(' '),
    ...words,
  ]);
  return { status, stderr, ...JSON.parse(stdout || '{}') };
}

const DELAYED =
  '-P workloada --records 3 --nodes 3 --zones 3 --zone-latency 50ms --replication 3,1,1';

test.serial(
  'with delayed links, R=W=1 has stale reads and siblings, and a map has neither',
  async (t) => {
    const bucket = await bench(
      `${DELAYED} -p operationcount=3000 --clients 4 --versioned --max-stale 0%`,
    );
    t.true(bucket.consistency.stalenessMs.max > 0);
    t.true(bucket.consistency.siblingReads > 0);
    t.regex(bucket.violations[0], /of the reads were stale, but --max-stale allows 0%/);
    t.is(bucket.status, 1);
    const map = await bench(`${DELAYED} -p operationcount=200 --api map --max-stale 0%`);
    t.like(map, { status: 0, consistency: { staleReads: 0, siblingReads: 0 } });
  },
);

test.serial(
  'bench records the file system, and warns if it measures fsync on a RAM disk',
  async (t) => {
    const fileSystem = `0x${fs.statfsSync(os.tmpdir()).type.toString(16)}`;
    for (const durability of ['full', 'normal']) {
      const { environment, notices } = await bench(
        `-p operationcount=10 --durability ${durability}`,
      );
      t.is(environment.fileSystem, fileSystem);
      t.is(
        notices.some(({ code }: { code: string }) => code === 'ram-disk'),
        durability === 'full' && fileSystem === '0x1021994',
      );
    }
  },
);

test.serial('bench reports read cache hits, and reports none with --no-cache', async (t) => {
  const run = '-P workloadc -p operationcount=500 --clients 1';
  t.true((await bench(run)).cache.hits > 0);
  t.deepEqual((await bench(`${run} --no-cache`)).cache, { reads: 500, hits: 0, share: 0 });
});

test.serial(
  '--compare runs the fault timeline for each setting, and --max-errors fails the unavailable one',
  async (t) => {
    const { status, sides, violations } = await bench(
      '-P workloadc --nodes 3 --duration 2 --target 50 --max-errors 20% --compare 3,1,3 3,3,3 --at',
      '0s kill b',
    );
    t.like(sides, [{ label: 'N=3 R=1 W=3', errors: 0 }, { timeline: { loss: { lostWrites: 0 } } }]);
    t.regex(
      violations.join('\n'),
      /^N=3 R=3 W=3: .* of the operations failed, but --max-errors allows 20%\.$/,
    );
    t.is(status, 1);
  },
);

test.serial(
  "the operation counts of a timeline's phases add up, and a join reports its rebalancing time and bytes",
  async (t) => {
    const { operations, timeline, slo } = await bench(
      '--records 200 --duration 3 --target 50 --slo p50<1us --at',
      '1s join f',
    );
    const phases: { label: string; operations: number }[] = timeline.phases;
    t.regex(phases.map(({ label }) => label).join(), /^start,join f/);
    t.is(
      phases.reduce((sum, phase) => sum + phase.operations, 0),
      operations,
    );
    const [{ startedSeconds, finishedSeconds, bytesMoved }] = timeline.rebalancing;
    t.true(finishedSeconds >= startedSeconds);
    t.true(bytesMoved > 50_000, 'the new node receives about half of the 200 records of 1 KB');
    t.false(slo.met);
  },
);

test.serial('--slo with --target tests that rate twice for each compared store', async (t) => {
  const { status, sides } = await bench(
    '--slo p50<1us --target 100 --duration 0.2 --against sqlite',
  );
  const slo = { met: false, confirmed: true, steps: [{ targetPerSecond: 100 }, { passed: false }] };
  t.like(sides, [
    { label: 'Ringlet', slo },
    { label: 'SQLite', slo },
  ]);
  t.is(status, 1);
});

test.serial(
  'every step of an SLO search runs the fault timeline and checks for lost writes',
  async (t) => {
    const { slo } = await bench(
      '-P workloadc --replication 1,1,1 --node-capacity 20 --slo p50<1us --duration 0.5 --at',
      '0s wipe b',
    );
    for (const step of slo.steps)
      t.regex(step.timelineFailures.join(), /lost their latest acknowledged write/);
  },
);

test.serial(
  'a hot key loads only its replica nodes, and comparing node counts without --node-capacity prints a notice',
  async (t) => {
    const { opsPerSecond, nodeLoad } = await bench(
      '-P workloadc --records 1 --duration 1 --node-capacity 50',
    );
    t.true(opsPerSecond < 100, `three nodes serve 75 reads of two replicas, not ${opsPerSecond}`);
    t.true(nodeLoad.peakToMean > 1.5);
    const { notices } = await bench('-p operationcount=21 --compare nodes=3 nodes=4');
    t.is(notices.at(-1).code, 'no-capacity');
  },
);

test.serial(
  'a baseline check fails for a slower run, and rejects other settings before the run',
  async (t) => {
    const file = path.join(temporaryFolder(t), 'baseline.json');
    const run = '-P workloadc -p operationcount=500';
    t.is((await bench(`${run} --save-baseline`, file)).status, 0);
    const saved = JSON.parse(fs.readFileSync(file, 'utf8'));
    for (const [value, status] of [
      [0.01, 0],
      [1e12, 1],
    ]) {
      fs.writeFileSync(
        file,
        JSON.stringify({ ...saved, metrics: [{ ...saved.metrics[0], value }] }),
      );
      t.like(await bench(`${run} --baseline`, file), {
        status,
        baseline: { passed: status === 0 },
      });
    }
    const other = await bench(`${run} --no-cache --baseline`, file);
    t.is(other.status, 2);
    t.regex(other.stderr, /cache was true and is now false/);
  },
);

for (const [saved, other, difference] of [
  ['--memory-budget 256MiB', '', /memoryBudget was 268435456 and is now not set/],
  ['--slo p50<100s --target 20 --clients 64', '--slo p50<100s --target 20', /sloClients was 64/],
  [
    '--compare nodes=3 default --nodes 4',
    '--compare nodes=3 default --nodes 5',
    /sides\.1\.nodes was 4/,
  ],
] as const) {
  test.serial(`a baseline with ${saved} rejects a run without that setting`, async (t) => {
    const file = path.join(temporaryFolder(t), 'baseline.json');
    await bench(`--duration 0.5 ${saved} --save-baseline`, file);
    t.regex((await bench(`${other} --duration 0.5 --baseline`.trim(), file)).stderr, difference);
  });
}

test.serial(
  '--fail-on-inconclusive fails a check and a baseline with too few samples',
  async (t) => {
    const file = path.join(temporaryFolder(t), 'baseline.json');
    const run = '-P workloadc -p operationcount=1';
    t.like(await bench(`${run} --fail-on-inconclusive --save-baseline`, file), { status: 1 });
    t.false(fs.existsSync(file));
    const { stderr, ...saved } = await bench(`${run} --save-baseline`, file);
    t.regex(stderr, /too few samples/);
    // No machine is slower than this.
    fs.writeFileSync(
      file,
      JSON.stringify({ ...saved, metrics: [{ ...saved.metrics[0], value: 0.001 }] }),
    );
    for (const [flags, status] of [
      [run, 0],
      [`${run} --fail-on-inconclusive`, 1],
    ] as const) {
      const baseline = { outcome: 'inconclusive', passed: status === 0 };
      t.like(await bench(`${flags} --baseline`, file), { status, baseline });
    }
  },
);

test.serial(
  '--no-load rejects a directory without a cluster, and does not create it',
  async (t) => {
    const data = path.join(temporaryFolder(t), 'mistyped');
    const { status, stderr } = await bench('--no-load --data', data);
    t.is(status, 2);
    t.regex(stderr, /has no cluster/);
    t.false(fs.existsSync(data));
  },
);

test.serial(
  'with --max-stale 0%, the first stale read ends the SLO check of a setting',
  async (t) => {
    const { status, slo } = await bench(
      `${DELAYED} --slo p50<10s --target 500 --duration 3 --max-stale 0%`,
    );
    t.is(
      slo.steps.filter(({ failures }: { failures: string[] }) => failures.includes('stale')).length,
      1,
    );
    t.is(status, 1);
  },
);

test.serial('--compare warns if a setting cannot sustain the target rate', async (t) => {
  const { notices } = await bench(
    '--nodes 3 --node-capacity 50 --clients 500 --target 200 --duration 1 --compare 3,2,2 3,3,3',
  );
  t.true(notices.some(({ code }: { code: string }) => code === 'behind-schedule'));
});

test.serial(
  'a baseline of format 1 is repeated with uniform arrivals and no client location',
  async (t) => {
    const file = path.join(temporaryFolder(t), 'baseline.json');
    const run = '-p operationcount=20 --target 200 --node-capacity 1000 --zones 3';
    await bench(`${run} --arrivals uniform --location none --save-baseline`, file);
    const saved = JSON.parse(fs.readFileSync(file, 'utf8'));
    const settings = { ...saved.settings, arrivals: undefined };
    fs.writeFileSync(file, JSON.stringify({ ...saved, format: 1, settings }));
    t.deepEqual((await bench(`${run} --baseline`, file)).settings, saved.settings);
    const other = await bench(`${run} --arrivals poisson --baseline`, file);
    t.regex(other.stderr, /arrivals was "uniform" and is now "poisson"/);
    t.regex((await bench('--baseline', file)).stderr, /target was 200 and is now not set/);
  },
);

test.serial('a run whose reads find no record does not meet an SLO', async (t) => {
  const misses = '-P workloadc --records 1000 -p insertcount=1 -p requestdistribution=latest';
  const result = await bench(`${misses} --slo p50<5s --duration 0.5s`);
  t.like(result, { status: 1, slo: { met: false, confirmed: true } });
  t.regex(result.failure, /reads found no record/);
});

test.serial(
  'with two of four nodes down, sloppy quorums stay available and strict ones do not',
  async (t) => {
    const { sides } = await bench(
      '-P workloadc --nodes 4 --duration 1 --target 50 --compare 3,2,2,sloppy 3,2,2,strict --at',
      '0s kill a,b',
    );
    t.like(sides, [{ label: 'N=3 R=2 W=2 sloppy', errors: 0 }, { label: 'N=3 R=2 W=2 strict' }]);
    t.true(sides[1].errors > 0);
  },
);
