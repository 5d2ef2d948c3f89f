/** `ringlet sim --workload` finds five ordinary bugs, shrinks them, and names their lines. */
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { bugOf, filesOf, run, wordsOf } from '../helpers/command/search.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

const fileOf = (t: ExecutionContext, name: string, text: string) => filesOf(t, { [name]: text });

const bugs = {
  retry: [
    'verify',
    /repeated accounts.update\(.*retry.mts:\d+ after an attempt whose outcome was unknown/,
  ],
  'get-and-set': ['verify', /read views .*set.mts:15 and overwrote it at .*set.mts:16/],
  resolver: ['verify', /returned 2 siblings.*resolver/],
  lease: ['error', /lease.mts:\d+ with a TTL, which expired/],
  'stale-read': ['error', /missed the write of .*: R was 1, and (node|the network)/],
} as const;

for (const [name, [kind, observation]] of Object.entries(bugs)) {
  test.serial(`the bug "${name}" is found, shrunk and repeated, and its fix passes`, async (t) => {
    const out = path.join(temporaryFolder(t), 'failure.timeline');
    const { status, failure } = await run([
      'sim',
      '--workload',
      bugOf(name),
      '--seeds',
      '50',
      '--out',
      out,
    ]);
    t.like({ status, failure }, { status: 1, failure: { kind, isReproducible: true } });
    t.true(
      failure.events.length <= 4 && failure.clients < 4 && failure.seconds < 10,
      JSON.stringify(failure),
    );
    t.regex(failure.story.observations.join('\n'), observation);
    const [again, benchmark] = await Promise.all([
      run(wordsOf(failure.command)),
      run([...wordsOf(failure.benchCommand), '--simulated']),
    ]);
    t.like(again.failure, { fingerprint: failure.fingerprint, story: failure.story, tried: 0 });
    t.true(
      `${benchmark.stderr} ${benchmark.violations}`.includes(failure.message),
      'a benchmark is the same run',
    );
    t.like(await run(['sim', '--workload', bugOf(name), '--seeds', '4'], { FIXED: '1' }), {
      status: 0,
      seeds: 4,
      failure: null,
    });
  });
}

test.serial('deletes, TTLs, clear and drop are not mistaken for lost writes', async (t) => {
  const module = fileOf(
    t,
    'churn.mts',
    `import { string } from 'ringlet';
    const on = (act) => ({ run: ({ cluster, random }) => act(cluster, 'k' + random.int(6), random) });
    export default { operations: {
      set: on((cluster, key, random) => cluster.map('m').set(key, 1, { ttlMs: random.pick([50, 1e6]) })),
      remove: on((cluster, key, random) => random.chance(0.8) ? cluster.map('m').delete(key) : cluster.map('m')[random.pick(['clear', 'drop'])]()),
      put: on((cluster, key, random) => cluster.bucket('b', { codec: string, replication: { strict: true } }).set(key, 'v', { ttlMs: random.pick([50, 1e6]) })),
      get: on((cluster, key) => cluster.bucket('b', { codec: string, replication: { strict: true } }).get(key)),
      erase: on((cluster, key) => cluster.bucket('b', { replication: { strict: true } }).delete(key)),
      last: on((cluster, key) => cluster.bucket('l', { codec: string, lastWriterWins: true }).put(key, 'v')),
    } };`,
  );
  t.like(await run(['sim', '--workload', module, '--seeds', '4', '--zones', '3']), {
    status: 0,
    failure: null,
  });
});

test.serial(
  'invalid input is no failure of a seed, and --out replaces no other file',
  async (t) => {
    const module = (text: string) => ['--workload', fileOf(t, 'app.mts', text)];
    const valid = 'export default { operations: { a: { run() {} } } };';
    const cases: [string[], RegExp][] = [
      [
        module(
          'export default { setup() { throw new Error("no"); }, operations: { a: { run() {} } } };',
        ),
        /setup\(\) failed at .*app.mts:1: no/,
      ],
      [
        module(
          'import fs from "node:fs/promises"; export default { operations: { a: { run: () => fs.utimes("missing", 0, 0) } } };',
        ),
        /real I\/O/,
      ],
      [[...module(valid), '--at', '1s kill z'], /no node "z"/],
      [[...module(valid), '--at', '0s chaos', '--at', '1s chaos'], /has not ended yet/],
      [[...module(valid), '--out', fileOf(t, 'own.txt', 'text')], /the file exists/],
    ];
    for (const [words, message] of cases) {
      const { status, stderr } = await run(['sim', '--seeds', '1', ...words]);
      t.is(status, 2, stderr);
      t.regex(stderr, message);
    }
  },
);

test.serial('the story says that a callback with a side effect has run twice', async (t) => {
  const module = fileOf(
    t,
    'mail.mts',
    `export default { operations: { pay: { run({ cluster }) {
      let isSent = false;
      return cluster.transaction(async (tx) => {
        const totals = tx.map(cluster.map('totals'));
        await totals.set('all', ((await totals.get('all')) ?? 0) + 1);
        if (isSent) throw new Error('a mail was sent twice');
        isSent = true;
      });
    } } } };`,
  );
  const { failure } = await run(['sim', '--workload', module, '--seeds', '1', '--duration', '2s']);
  t.true(failure.isReproducible);
  t.regex(
    failure.story.observations.at(-1),
    /cluster.transaction\(…\) at .*mail.mts:\d, which ran its callback 2 times/,
  );
});

test.serial(
  'the reads of maps keep their guarantees, although the module checks nothing',
  async (t) => {
    const words = ['sim', '--workload', bugOf('every-read'), '--seeds', '6'];
    t.like(await run(words, { RINGLET_NODE_OPTIONS: process.env.NODE_OPTIONS ?? '' }), {
      status: 0,
      failure: null,
    });
  },
);

test.serial('the module is an argument or an option, but exactly one of them', async (t) => {
  for (const [words, message] of [
    [[], /Name the module to test, as in `ringlet sim app\.mts`/],
    [['a.mts', '--workload', 'b.mts'], /either as an argument or with --workload/],
    [['missing.mts'], /missing\.mts/],
    [['a.mts', '--seed', '1', '--jobs', '2'], /--jobs can only be used with --seeds/],
  ] as const) {
    const { status, stderr } = await run(['sim', ...words]);
    t.is(status, 2);
    t.regex(stderr, message);
  }
});
