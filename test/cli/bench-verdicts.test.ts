/** The verdicts of `ringlet bench` on simulated nodes with a known capacity. */
import fs from 'node:fs';
import test from 'ava';
import type { TimelinePhase } from '../../lib/benchmarking/run/timeline/phases.ts';
import { runCommand } from '../helpers/command/command.ts';
import { at, filesOf, run } from '../helpers/command/search.ts';

/** One node that serves exactly 100 reads per second. */
const NODE = '-P workloadc --records 50 --nodes 1 --replication 1,1,1 --node-capacity 100';

const wordsOf = (options: string, events: string[]) => [
  'bench',
  '--simulated',
  ...options.split(' '),
  ...at(...events),
];
const simulate = (options: string, ...events: string[]) => run(wordsOf(options, events));

test.serial(
  'the headline of a schedule names only a rate that the store has completed',
  async (t) => {
    const headlineOf = async (event: string) =>
      (await runCommand(wordsOf(`${NODE} --duration 40s`, [event]))).stdout
        .trim()
        .split('\n')
        .at(-1)!;
    t.regex(await headlineOf('0s rate 75 over 20s'), /^The store kept up with up to 75 ops/);
    t.regex(await headlineOf('0s rate 120 over 40s'), /^The store fell behind at 10[0-3] ops/);
    t.regex(
      await headlineOf('0s rate 130'),
      /^The store fell behind at 130 ops\/s, of which it completed 10[0-3]/,
    );
  },
);

test.serial('a spike that saturates a node is not blamed on the client', async (t) => {
  const spike = await simulate(`${NODE} --target 20 --duration 60s`, '10s rate 300', '15s rate 20');
  t.like(spike, { bottleneck: null, fellBehind: { atSeconds: 10, offeredPerSecond: 300 } });
});

test.serial(
  'late operations are reported apart from errors, and count toward --max-errors',
  async (t) => {
    const options =
      '--records 100 --nodes 3 --no-cache --target 500 --warmup 0 --duration 12s --max-errors 35%';
    const { status, errors, late, operations, notices } = await simulate(
      options,
      '0.5s freeze b,c',
      '9.5s thaw b,c',
    );
    t.true(errors < 0.35 * operations && late > operations / 5, `${errors} errors, ${late} late`);
    t.is(status, 1);
    t.true(notices.some(({ code }: { code: string }) => code === 'late'));
  },
);

test.serial(
  'a phase that misses the SLO is named, and fails the run with --every-phase',
  async (t) => {
    const options = '-P workloada --records 100 --target 50 --duration 40s --slo p95<20ms';
    const events = ['10s slow-disk a,b,c,d,e 100ms', '11s slow-disk a,b,c,d,e 0'];
    const { status, stdout } = await runCommand(wordsOf(options, events));
    t.is(status, 0);
    t.regex(
      stdout,
      /The SLO was missed in the phase "10s slow-disk a,b,c,d,e 100ms" \(.*add --every-phase/,
    );
    const strict = await simulate(`${options} --every-phase`, ...events);
    t.like(strict, { status: 1, slo: { steps: [{ failures: ['phase'] }] } });
    t.regex(strict.command, / --every-phase/);
    t.regex((await simulate('--every-phase')).stderr, /--every-phase needs --slo/);
  },
);

test.serial('the last second has the offered rate, however long its operations take', async (t) => {
  const { timeline } = await simulate(
    '--records 50 --zones 3 --zone-latency 200ms --duration 3s',
    '0s rate 100',
  );
  t.like(timeline.series, Array(3).fill({ offeredPerSecond: 100 }));
});

test.serial('one large value does not limit the other requests of a replay', async (t) => {
  const rows = Array.from(
    { length: 1000 },
    (_, index) => `${index / 1000},set,key-${index % 100},100`,
  );
  const file = filesOf(t, {
    'trace.csv': ['time,operation,key,size', ...rows, '1,set,video,8000000'].join('\n'),
  });
  const replay = await run([...wordsOf('--zones 3 --zone-latency 100ms --requests', []), file]);
  t.like(replay, { operations: 1001, heldBack: 0 });
});

test.serial(
  'neither a partial outage nor a latency that rises near the end is a backlog',
  async (t) => {
    const load = '-P workloada --records 100 --warmup 0 --target 100 --duration 12s';
    const outage = await simulate(`${load} --strict --no-cache`, '2s freeze a,b');
    t.true(outage.errors > 100 && outage.fellBehind === null, JSON.stringify(outage.fellBehind));
    t.like(await simulate(load, '8s slow-disk a,b,c 1000ms'), { errors: 0, fellBehind: null });
  },
);

/** A log that writes one entry at a time, so slow disks lower its capacity. */
const LOG = `export default {
  setup: ({ cluster }) => ({ log: cluster.map('log'), last: Promise.resolve() }),
  operations: { append: { run: ({ state }) => (state.last = state.last.then(() => state.log.set('head', 1))) } },
};`;

test.serial('all outputs give the times, the rate and the event of a backlog', async (t) => {
  const file = filesOf(t, { 'log.mts': LOG });
  const report = `${file}.html`;
  const events = ['6s slow-disk a,b,c 50ms', '10s slow-disk a,b,c 0', '16s slow-disk a,b,c 100ms'];
  const words = [...wordsOf('--nodes 3 --target 50 --duration 20s', events), '--workload', file];
  const { backlogs, fellBehind, status, timeline } = await run(words);
  t.is(status, 0);
  t.is(backlogs.length, 2);
  t.deepEqual(fellBehind, backlogs[0]);
  t.deepEqual(
    timeline.phases.map((phase: TimelinePhase) => [phase.backlogs, phase.fellBehind]),
    [
      [[], null],
      [[backlogs[0]], backlogs[0]],
      [[], null],
      [[backlogs[1]], backlogs[1]],
    ],
  );
  const truths = [
    { atSeconds: 6, endSeconds: 10, rate: 1000 / 51, event: events[0] },
    { atSeconds: 16, endSeconds: 20, rate: 1000 / 101, event: events[2] },
  ];
  for (const [index, { rate, ...expected }] of truths.entries()) {
    t.like(backlogs[index], { ...expected, offeredPerSecond: 50 });
    t.true(Math.abs(backlogs[index].completedPerSecond / rate - 1) < 0.1);
  }
  const { stdout } = await runCommand([...words, '--out', report]);
  for (const text of [stdout, fs.readFileSync(report, 'utf8')]) {
    t.regex(
      text,
      /fell behind at 50 ops\/s, of which it completed (19|20), from 6 s to 10 s and in 1 later/,
    );
    t.regex(
      text,
      /fell behind after 16 s, at 50 ops\/s, and completed 10 ops\/s.*16s slow-disk a,b,c 100ms/,
    );
  }
  const slo = await run([...words, '--slo', 'p50<1h', '--max-errors', '50%']);
  t.like(slo, { status: 1, slo: { steps: [{ failures: ['rate'] }] } });
});

test.serial(
  'a freeze of all nodes is a backlog of the store for as long as it lasts',
  async (t) => {
    const load = '-P workloada --records 100 --warmup 0 --no-cache --target 100 --duration 18s';
    for (const endSeconds of [9, 15]) {
      const frozen = await simulate(load, '5s freeze a,b,c,d,e', `${endSeconds}s thaw a,b,c,d,e`);
      t.is(frozen.backlogs.length, 1);
      t.like(frozen, { bottleneck: null, fellBehind: { atSeconds: 5, endSeconds } });
    }
  },
);
