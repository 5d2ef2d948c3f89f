/** `ringlet bench --simulated`, and the verdicts and replays that virtual time lets a test check exactly. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { runCommand } from '../helpers/command/command.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

async function bench(options: string, ...words: string[]) {
  const { status, stdout, stderr } = await runCommand([
    ...`bench --json ${options}`.split(' '),
    ...words,
  ]);
  const result = JSON.parse(stdout || '{"notices":[]}');
  return {
    status,
    stderr,
    ...result,
    codes: result.notices.map(({ code }: { code: string }) => code),
  };
}

const simulate = (options: string, ...words: string[]) => bench(`--simulated ${options}`, ...words);
const at = (...events: string[]) => events.flatMap((event) => ['--at', event]);

function fileOf(t: ExecutionContext, name: string, text: string): string {
  const file = path.join(temporaryFolder(t), name);
  fs.writeFileSync(file, text);
  return file;
}

const ZONES = '-P workloada --records 50 --zones 3 --zone-latency 40ms';

test.serial(
  'the same command gives the same figures, also with faults and ring changes',
  async (t) => {
    const events = at(
      '1s kill b',
      '2s restart b',
      '2s wipe c',
      '3s restart c',
      '3s join x',
      '4s isolate zone-1',
    );
    const options = `${ZONES} --nodes 6 --target 100 --arrivals poisson --duration 6s`;
    const [first, second, other] = await Promise.all(
      ['', '', ' --seed 2'].map(async (seed) => ({
        ...(await simulate(options + seed, ...events)),
        environment: null,
      })),
    );
    t.like(first, {
      status: 0,
      cpuMicrosPerOperation: null,
      timeline: { loss: { lostWrites: 0 } },
    });
    t.regex(first.fingerprint, /^[0-9a-f]{16}$/);
    t.deepEqual(second, first);
    t.not(other.fingerprint, first.fingerprint);
  },
);

test.serial(
  'quorums show their latencies and stale reads, and the report states the model',
  async (t) => {
    const out = fileOf(t, 'report.html', '');
    const { comparison } = await simulate(
      `${ZONES} --target 200 --duration 5s`,
      '--compare',
      '3,1,1 3,2,2',
      '--out',
      out,
    );
    const [fast, safe] = comparison;
    t.true(fast.byOperation.UPDATE.p50.median >= 1 && fast.byOperation.UPDATE.p50.median < 3);
    t.true(safe.p50.median > 80 && safe.p50.median < 88);
    t.true(fast.consistency.staleShare > 0.02);
    t.is(safe.consistency.staleReads, 0);
    t.regex(fs.readFileSync(out, 'utf8'), /an fsync takes 1 ms.*2,000 replicas\/s/);
  },
);

test.serial('reads use the cache, and a closed loop says what limits it', async (t) => {
  const cached = await simulate('-P workloadc --records 20 --warmup 0.1s --duration 0.5s');
  t.true(cached.cache.share > 0.99 && Math.abs(cached.opsPerSecond - 10_000) < 200);
  t.is(cached.bottleneck, 'generator');
  t.is((await simulate(`${ZONES} --duration 2s`)).bottleneck, 'clients');
  t.is(
    (await simulate('-P workloada --records 500 --node-capacity 200 --duration 2s')).bottleneck,
    null,
  );
});

test.serial(
  "an open loop blames the client's window if the nodes have capacity to spare",
  async (t) => {
    const run = await simulate(
      '-P workloadc --no-cache --records 3000 --zones 3 --zone-latency 250ms --target 2500 --warmup 0 --duration 3s',
    );
    t.like(run, { bottleneck: 'window', errors: 0 });
    t.true(run.codes.includes('window-bound'));
  },
);

test.serial('an outage fails --max-errors, and is charged to the phase of its fault', async (t) => {
  const options = '--records 100 --nodes 3 --no-cache --target 80 --duration 12s --max-errors 10%';
  const { status, errors, timeline } = await simulate(
    options,
    ...at('0.5s freeze b,c', '9.5s thaw b,c'),
  );
  t.is(status, 1);
  t.like(timeline.phases, [
    { errors: 0 },
    { errors, operations: 720, opsPerSecond: 0 },
    { errors: 0 },
  ]);
});

test.serial(
  'a queue that outlasts operationTimeoutMs does not end the benchmark, but a hang does',
  async (t) => {
    const moduleOf = (waitMs: string) =>
      fileOf(
        t,
        'queue.mts',
        `let [count, freeMs] = [0, 0];
      export default { operationTimeoutMs: 2000, operations: { serve: { run() {
        freeMs = Math.max(freeMs, performance.now()) + 100;
        return new Promise((resolve) => setTimeout(resolve, ${waitMs}));
      } } } };`,
      );
    const options = '--target 50 --warmup 0 --duration 4s';
    const queued = await simulate(options, '--workload', moduleOf('freeMs - performance.now()'));
    t.like(queued, {
      status: 0,
      operations: 200,
      bottleneck: null,
      fellBehind: { offeredPerSecond: 50 },
    });
    const hung = await simulate(options, '--workload', moduleOf('++count === 20 ? 1e9 : 10'));
    t.regex(hung.stderr, /operation "serve" did not finish within 2000 ms/);
  },
);

test.serial('a simulated baseline detects a slowdown of a fifth', async (t) => {
  const baseline = fileOf(t, 'baseline.json', '');
  const run = (ms: number, ...words: string[]) => {
    const text = `export default { operations: { a: { run: ({ cluster }) => cluster.map('m').get('k')
      .then(() => new Promise((resolve) => setTimeout(resolve, ${ms} * (1 + Math.random())))) } } };`;
    return simulate(
      '--target 100 --duration 2s --fail-on-inconclusive',
      '--workload',
      fileOf(t, 'a.mts', text),
      ...words,
    );
  };
  t.is((await run(10, '--save-baseline', baseline)).status, 0);
  t.like(await run(10, '--baseline', baseline), { status: 0, baseline: { outcome: 'passed' } });
  t.like(await run(12, '--baseline', baseline), { status: 1, baseline: { outcome: 'failed' } });
  t.regex(
    (await run(10, '--baseline', baseline, '--seed', '2')).stderr,
    /simulated.seed was 1 and is now 2/,
  );
});

test.serial('an edit that only draws other keys passes a baseline check', async (t) => {
  const baseline = fileOf(t, 'baseline.json', '');
  const run = (drawCount: number, flag: string) => {
    const text = `export default {
      setup: ({ cluster }) => cluster.map('pages').setMany(Array.from({ length: 200 }, (_, id) => ['page-' + id, id])),
      operations: { read: { run({ cluster, random }) {
        for (let count = 0; count < ${drawCount}; count++) random.float();
        return cluster.map('pages').get('page-' + random.int(200));
      } } } };`;
    const options = '--node-capacity 100 --target 150 --duration 10s';
    return simulate(options, '--workload', fileOf(t, 'a.mts', text), flag, baseline);
  };
  await run(0, '--save-baseline');
  for (const drawCount of [1, 2, 3])
    t.is((await run(drawCount, '--baseline')).baseline.outcome, 'passed');
});

test.serial('a baseline from another version of the model is accepted with a notice', async (t) => {
  const file = fileOf(t, 'baseline.json', '');
  const run = (...words: string[]) =>
    simulate(
      '--records 20 --target 200 --warmup 0 --duration 1s',
      '--compare',
      '3,1,1 3,2,2',
      ...words,
    );
  await run('--save-baseline', file);
  t.false((await run('--baseline', file)).codes.includes('other-model'));
  const saved = JSON.parse(fs.readFileSync(file, 'utf8'));
  for (const { simulated } of [saved.settings, ...saved.settings.sides])
    Object.assign(simulated, { linkMs: 0.5, nodeCapacity: 1000, clientCapacity: undefined });
  fs.writeFileSync(file, JSON.stringify(saved));
  const { status, codes, notices } = await run('--baseline', file);
  t.is(status, 0);
  t.regex(notices[codes.indexOf('other-model')].message, /linkMs was 0.5 and is now 0.05/);
  t.regex((await run('--baseline', file, '--node-capacity', '1000')).stderr, /different settings/);
});

test.serial('a comparison says if its sides differ in something that is not modeled', async (t) => {
  const outputOf = async (settings: string) => {
    const options =
      'bench --simulated --records 20 --target 200 --warmup 0 --duration 1s --compare';
    return (await runCommand([...options.split(' '), settings])).stdout;
  };
  const text = `export default { operations: { a: { run: ({ cluster }) => cluster.map('m').set('k', 1) } } };`;
  const modules = ['a.mts', 'b.mts'].map((name) => `workload=${fileOf(t, name, text)}`);
  for (const [settings, difference] of [
    ['p=fieldlength=10 p=fieldlength=2000', 'the size of their records'],
    [modules.join(' '), 'the code of their modules'],
  ] as const) {
    const output = await outputOf(settings);
    t.true(output.includes(`The sides differ in ${difference}.`));
    t.true(output.includes(`cannot rank the sides, because they differ in ${difference}`));
    t.notRegex(output, /no clear/);
  }
  const output = await outputOf('default clients=1000');
  t.regex(output, /The sides show no clear difference/);
  t.notRegex(output, /not modeled|The sides differ in/);
});

test.serial("a module's clocks, timers and random numbers are virtual", async (t) => {
  const module = fileOf(
    t,
    'time.mts',
    `import { randomBytes, randomUUID } from 'node:crypto';
    import { setTimeout as sleep } from 'node:timers/promises';
    import { promisify } from 'node:util';
    const drawn = [Math.random(), randomUUID(), crypto.randomUUID(), randomBytes(4).toString('hex')];
    let ticks = 0;
    setInterval(() => ticks++, 1000);
    export default {
      async setup({ cluster }) {
        const map = cluster.map('m');
        await map.set('k', 1, { ttlMs: 30_000 });
        const [startMs, startNs] = [Date.now(), process.hrtime.bigint()];
        await sleep(20_000);
        await promisify(setTimeout)(20_000);
        await new Promise((resolve) => AbortSignal.timeout(20_000).addEventListener('abort', resolve));
        const times = [Date.now() - startMs, new Date() - startMs, Number(process.hrtime.bigint() - startNs) / 1e6];
        console.log(JSON.stringify({ drawn, ticks, times, value: await map.get('k') }));
        for (const endMs = Date.now() + 5; Date.now() < endMs; ) await map.get('k');
      },
      operations: { read: { run: ({ cluster }) => cluster.map('m').set('a', 1) } },
    };`,
  );
  const [first, second] = await Promise.all(
    [0, 1].map(() => simulate('--target 10 --duration 1s', '--workload', module)),
  );
  const seen = JSON.parse(first.stderr);
  t.deepEqual(seen, {
    drawn: JSON.parse(second.stderr).drawn,
    ticks: 60,
    times: [60_000, 60_000, 60_000],
  });
  t.like(second, { status: 0, fingerprint: first.fingerprint });
});

test.serial('a module that waits for real I/O gets an error that says so', async (t) => {
  const compile = 'WebAssembly.compile(Uint8Array.of(0, 97, 115, 109, 1, 0, 0, 0))';
  for (const [hook, message] of [
    [`setup: () => ${compile}, operations: { a: { run() {} } }`, /setup\(\) waited for real I\/O/],
    [
      `operations: { a: { run: async ({ cluster }) => await cluster.map('m').set(String((await ${compile}).length), 1) } }`,
      /waited for real I\/O/,
    ],
  ] as const) {
    const module = fileOf(t, 'io.mts', `export default { ${hook} };`);
    const { status, stderr } = await simulate('--target 10 --duration 1s', '--workload', module);
    t.is(status, 2);
    t.regex(stderr, message);
  }
});

/** 1,200 requests in 6 seconds, of which the fourth has half. Each of ten keys is read, written and deleted. */
function traceOf(t: ExecutionContext): string {
  const seconds = [120, 120, 120, 600, 120, 120].flatMap((count, second) =>
    Array(count).fill(second),
  );
  const rows = seconds.map(
    (second, index) =>
      `${second},${['get', 'set', 'delete'][Math.floor(index / 10) % 3]},k${index % 10},200`,
  );
  return fileOf(t, 'trace.csv', ['time,operation,key,size', ...rows].join('\n'));
}

test.serial(
  'a replay keeps the recorded times, loads only the keys that it needs, and ends with its file',
  async (t) => {
    const run = await simulate('--speed 2', '--requests', traceOf(t), ...at('1s kill b'));
    t.like(run, {
      ...{ status: 0, operations: 1200, errors: 0, notices: [], load: { operations: 10 } },
      byOperation: {
        READ: { operations: 400 },
        UPDATE: { operations: 400 },
        DELETE: { operations: 400 },
      },
      consistency: { staleReads: 0 },
      timeline: { durationSeconds: 3, loss: { checkedRecords: 10, lostWrites: 0 } },
    });
    t.deepEqual(
      run.timeline.series.map((point: { offeredPerSecond: number }) => point.offeredPerSecond),
      [240, 720, 240],
    );
    t.like(run.timeline.phases, [{ operations: 240 }, { operations: 960 }]);
    t.like(await simulate('--warmup 3s --duration 1s', '--requests', traceOf(t)), {
      operations: 600,
      warmup: { operations: 360 },
    });
  },
);

test.serial('a replay finds stale reads and lost writes', async (t) => {
  const trace = ['--requests', traceOf(t)];
  const stale = await simulate(
    '--zones 3 --zone-latency 200ms --replication 3,1,1 --max-stale 0%',
    ...trace,
  );
  t.regex(stale.violations[0], /of the reads were stale/);
  const rows = Array.from({ length: 100 }, (_, index) => `${index / 50},set,k${index}`);
  const writes = fileOf(t, 'writes.csv', ['time,operation,key', ...rows].join('\n'));
  const lost = await simulate(
    '--replication 1,1,1',
    '--requests',
    writes,
    ...at('1s wipe a', '1s restart a'),
  );
  t.true(lost.status === 1 && lost.timeline.loss.lostWrites > 0);
});

test.serial(
  'SQLite gets the same recorded requests and the same schedule as Ringlet',
  async (t) => {
    const options = '--durability memory --against sqlite';
    const replay = await bench(`${options} --speed 6`, '--requests', traceOf(t));
    const counts = { operations: 1200, errors: 0, consistency: { staleReads: 0 } };
    t.like(replay, { status: 0, comparison: [counts, { ...counts, label: 'SQLite' }] });
    const ramp = await bench(
      `${options} --records 20 --warmup 0 --duration 1s`,
      ...at('0s rate 100 over 0.5s'),
    );
    t.like(ramp, {
      status: 0,
      sides: [
        { errors: 0 },
        { label: 'SQLite', timeline: { loss: { checkedRecords: 20, lostWrites: 0 } } },
      ],
    });
    for (const { operations, notStarted } of ramp.sides) t.is(operations + notStarted, 75);
  },
);

test.serial('options that contradict a simulation or a replay are rejected', async (t) => {
  const trace = ['--requests', traceOf(t)];
  const cases: [string, string[], RegExp][] = [
    ['--simulated --against sqlite', [], /other stores run only in real time/],
    ['--simulated --threads 2', [], /neither files nor threads/],
    ['--simulated', at('1s backup copy'), /no files to back up/],
    ['--speed 2', [], /need --requests/],
    ['--target 5', trace, /Use --speed/],
    ['--speed 1', [...trace, ...at('1s rate 5')], /have their own rate/],
    [
      '--speed 10',
      [...trace, ...at('1s kill a')],
      /ends at 0.6 s. Move the event, or lower --speed/,
    ],
  ];
  const results = await Promise.all(cases.map(([options, words]) => bench(options, ...words)));
  for (const [index, { status, stderr }] of results.entries()) {
    t.is(status, 2);
    t.regex(stderr, cases[index]![2]);
  }
});
