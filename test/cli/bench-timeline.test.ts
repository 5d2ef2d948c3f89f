/** `ringlet bench --at` on real clusters: lost writes, coordinated omission and invalid timelines. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { readTimeline } from '../../lib/benchmarking/plan/events.ts';
import type { PhaseReport } from '../../lib/benchmarking/run/measurement.ts';
import type { TimelineResults } from '../../lib/benchmarking/run/timeline/results.ts';
import { checkEvents } from '../../lib/benchmarking/run/timeline/validation.ts';
import { Cluster } from '../../lib/index.ts';
import { replTargetOf } from '../../lib/local-cluster/repl/cluster-target.ts';
import { runCommand } from '../helpers/command/command.ts';
import { planOf } from '../helpers/load/bench-session.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

async function bench(options: readonly string[], events: readonly string[]) {
  const { status, stdout, stderr } = await runCommand([
    ...['bench', '--json', '--threads', '1', '--records', '200', '--warmup', '0'],
    ...options,
    ...events.flatMap((event) => ['--at', event]),
  ]);
  if (stdout === '') throw new Error(stderr);
  return { status, ...(JSON.parse(stdout) as PhaseReport & { timeline: TimelineResults }) };
}

for (const [name, options] of Object.entries({
  'a last-writer-wins bucket': [],
  'a versioned bucket': ['--versioned'],
  'a map': ['--api', 'map'],
})) {
  test.serial(`a wiped node loses writes of ${name} with N=1, but not with N=3`, async (t) => {
    const common = [...options, '--duration', '1'];
    // This run only reads, because a fast machine could otherwise rewrite every lost record.
    const single = await bench(
      [...common, '-P', 'workloadc', '--replication', '1,1,1'],
      ['0s wipe b'],
    );
    t.is(single.status, 1);
    t.true(single.timeline.loss!.lostWrites > 0);

    const replicated = await bench([...common, '-P', 'workloada'], ['0s wipe b']);
    t.like(replicated.timeline, {
      recovery: ['restart b'],
      convergence: { isConverged: true },
      loss: { lostWrites: 0, checkedRecords: 200 },
    });
    t.is(replicated.status, 0);
  });
}

test.serial('with --no-load, the loss check covers the records of an earlier run', async (t) => {
  const data = path.join(temporaryFolder(t), 'data');
  const common = ['--data', data, '--replication', '1,1,1', '-P', 'workloadc', '--duration', '0.2'];
  await bench(common, ['0s heal']);
  const intact = await bench([...common, '--no-load'], ['0s heal']);
  t.like(intact, { status: 0, timeline: { loss: { lostWrites: 0, checkedRecords: 200 } } });
  const wiped = await bench([...common, '--no-load'], ['0s wipe b']);
  t.is(wiped.status, 1);
  t.true(wiped.timeline.loss!.missingRecords > 0);
});

test.serial('a pause of all nodes appears in the p99 of a rate-limited run', async (t) => {
  // With one client, only one of the 300 operations is in flight during the pause. The p99 therefore
  // shows the pause only if the latencies include the time that operations waited to start.
  const { p99, timeline } = await bench(
    [
      ...['--nodes', '3', '--durability', 'memory', '--clients', '1', '--target', '100'],
      ...['--duration', '3', '-p', 'readproportion=0', '-p', 'updateproportion=1'],
    ],
    ['a', 'b', 'c'].flatMap((id) => [`0.2s freeze ${id}`, `1.2s thaw ${id}`]),
  );
  const pauseSeconds = timeline.events[3]!.startedSeconds! - timeline.events[2]!.finishedSeconds!;
  t.true(p99 > pauseSeconds * 800, `p99 is ${p99} ms after a pause of ${pauseSeconds} s`);
  t.true(timeline.series.some((point) => (point.p99 ?? 0) > pauseSeconds * 800));
});

test.serial('bench rejects an invalid fault timeline without changing the cluster', async (t) => {
  await using cluster = await Cluster.open({ nodes: 4, threads: 1, durability: 'memory' });
  const check = async (...at: string[]) => {
    const events = (await planOf({ at, duration: 10 })).events!;
    await checkEvents(
      events,
      replTargetOf(cluster, { kind: 'bucket', name: 'usertable' }),
      'memory',
    );
  };
  await check('1 join f', '2 weight f 2', '3 partition a,f|b', '4 kill f', '5 remove f');
  for (const [message, ...at] of [
    [/^--at "1 kil b": .*no command `kil`.*kill/, '1 kil b'],
    [/no command `get`/, '1 get key'],
    [/Usage: kill NODE/, '1 kill'],
    [/Invalid delay "soon"/, '1 slow-disk b soon'],
    [/has no disks to slow down/, '1 slow-disk b 200ms'],
    [/the run ends at 10 s/, '10 heal'],
    [/no node "f" at that time/, '2 join f', '1 kill f'],
    [/no node "x"/, '1 partition a|x'],
    [/appears twice/, '1 partition a|a,b'],
    [/already in use/, '1 join a'],
    [/loss/, '1 link a b loss=2'],
    [/Node b is down/, '1 kill b', '2 freeze b'],
    [/Node b is running/, '1 remove b'],
    [/no ring change to pause/, '1 pause'],
    [/never committed/, '1 plan', '2 join f'],
  ] as const) {
    await t.throwsAsync(check(...at), { name: 'InputError', message });
  }
  t.deepEqual(cluster.nodeIds, ['a', 'b', 'c', 'd']);
  t.is(cluster.transition(), null);
});

test.serial('bench resets any slow disks at the end of a fault timeline', async (t) => {
  const events = ['0s slow-disk a 20ms', '0s slow-disk b 20ms', '0s slow-disk a 0'];
  t.like(await bench(['--duration', '1'], events), {
    status: 0,
    timeline: { recovery: ['slow-disk b 0'], loss: { lostWrites: 0 } },
  });
});

test.serial(
  'a fault timeline is validated against the zones that exist at each event',
  async (t) => {
    await using cluster = await Cluster.open({
      nodes: 6,
      zones: 3,
      threads: 1,
      durability: 'memory',
    });
    const check = async (at: readonly string[], kind: 'bucket' | 'map' = 'bucket') =>
      checkEvents(
        (await readTimeline({ at }))!,
        replTargetOf(cluster, { kind, name: 't' }),
        'memory',
      );
    await check(['1 join g,h rack=zone-4', '2 weight zone-4 2', '3 kill g,h', '4 remove zone-4']);
    await check([
      '1 replace zone-1 g,h',
      '2 link zone-1 h loss=1',
      '2 block g h',
      '3 quorum r=1 w=1',
    ]);
    for (const [message, ...at] of [
      [/"zone-4" at that time.*zone-1, zone-2, zone-3/, '1 kill a,zone-4', '2 join g rack=zone-4'],
      [/node g would be in rack "zone2"/, '1 join g rack=zone2'],
      [/"zone-1" at that time/, '1 rack zone-1 zone-2', '2 isolate zone-1'],
      [/Node g is running/, '1 kill zone-1', '2 join g', '3 remove zone-1'],
      [/Node d appears twice/, '1 partition zone-1|d'],
      [/^--at "1 quorum w=4"/, '1 quorum w=4'],
      [/sets no quorum/, '1 quorum'],
    ] as const) {
      await t.throwsAsync(check(at), { name: 'InputError', message });
    }
    await t.throwsAsync(check(['1 quorum r=1'], 'map'), { message: /majority.*--api bucket/ });
  },
);

test.serial('bench removes zone-wide faults at the end of a fault timeline', async (t) => {
  const events = ['0s isolate zone-1', '0s freeze zone-1', '0s kill a'];
  const options = ['--nodes', '6', '--zones', '3', '--duration', '1', '-P', 'workloadc'];
  t.like(await bench(options, events), {
    status: 0,
    timeline: { recovery: ['heal', 'thaw d', 'restart a'], loss: { lostWrites: 0 } },
  });
});

test.serial('a `quorum` event changes the quorums of the running workload', async (t) => {
  const options = ['--nodes', '3', '--replication', '3,1,1', '--duration', '2', '-P', 'workloadc'];
  const local = await bench(
    [...options, '--zones', '3', '--location', 'zone-1'],
    ['0s quorum local=true', '0s kill b'],
  );
  t.is(local.errors, 0);
  t.true((await bench(options, ['0s quorum r=3', '0s kill b'])).errors > 0);
});

test.serial("a `quorum` event can turn the cluster's local quorums off", async (t) => {
  const cluster = ['--nodes', '3', '--zones', '3', '--replication', '3,1,1,local'];
  const options = [...cluster, '--duration', '1', '-P', 'workloadc'];
  t.like(await bench(options, ['0s quorum local=false']), { status: 0, errors: 0 });
});

test.serial(
  'the command line in a benchmark report includes the local quorum setting',
  async (t) => {
    const file = path.join(temporaryFolder(t), 'report.html');
    const cluster = ['--nodes', '3', '--zones', '3', '--replication', '3,1,1,local'];
    await bench([...cluster, '--duration', '1', '-P', 'workloadc', '--out', file], ['0s heal']);
    const report = fs.readFileSync(file, 'utf8');
    t.true(report.includes('3,1,1,local'));
    t.regex(report, /<h1>No acknowledged writes were lost, no operations failed, and the p99/);
  },
);
