/** The settings of `ringlet bench --compare`: their syntax, their checks, and the sides that they produce. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { Command, InvalidArgumentError } from 'commander';
import type { BenchArguments } from '../../../lib/benchmarking/options/arguments.ts';
import { settingText, sideArguments } from '../../../lib/benchmarking/options/compared-settings.ts';
import { sharesOf } from '../../../lib/benchmarking/plan/descriptions.ts';
import { checkSides } from '../../../lib/benchmarking/plan/side-checks.ts';
import { reproducingCommand } from '../../../lib/benchmarking/report/command.ts';
import { describeClients, describeRecords } from '../../../lib/benchmarking/report/conditions.ts';
import { createSessions } from '../../../lib/benchmarking/run/session.ts';
import { withRingletTargets } from '../../../lib/benchmarking/targets/ringlet.ts';
import { parseComparison as parseWith } from '../../../lib/cli/bench-compare.ts';
import { addBenchOptions } from '../../../lib/cli/bench-options.ts';
import { addClusterOptions } from '../../../lib/terminal/options.ts';
import { createOutput } from '../../../lib/terminal/output.ts';
import { planOf } from '../../helpers/load/bench-session.ts';
import '../../helpers/runner/same-cases.ts';
import { phaseJudge } from '../../../lib/benchmarking/verdicts/judge-phase.ts';

const createCommand = () => addClusterOptions(addBenchOptions(new Command().exitOverride()));
const parseComparison = parseWith.bind(null, createCommand().options);

function parseFlags(flags: string): BenchArguments {
  return createCommand().parse(flags.split(' '), { from: 'user' }).opts<BenchArguments>();
}

test('bench: the settings to compare are parsed with any common separator, and invalid ones are rejected', (t) => {
  const forms = [
    '3,1,1 13,2,2',
    ' 3/1/1  13/2/2 ',
    '3,1,1;13,2,2',
    '3, 1, 1; 13, 2, 2',
    '3,1,1, 13,2,2,',
  ];
  for (const form of forms) {
    t.deepEqual(parseComparison(form).map(settingText), ['3,1,1', '13,2,2'], form);
  }
  t.deepEqual(
    parseComparison('nodes=3 durability=normal,3,1,1 3,1,1,threads=2,nodes=9').map(settingText),
    ['nodes=3', '3,1,1,durability=normal', '3,1,1,nodes=9,threads=2'],
  );
  for (const form of ['nodes=0', 'node=3', 'nodes=3,nodes=9', 'durability=x', 'nodes=3 nodes=3']) {
    t.throws(() => parseComparison(form), undefined, form);
  }
  t.is(parseComparison('3,2,2', parseComparison('3,1,1')).length, 2);
  for (const form of ['3,1,1 3,2', '3,1,1,3,2', '3,1,1 to 3,2,2', '1,2,1', '1,1,2']) {
    t.throws(() => parseComparison(form), undefined, form);
  }
});

test('bench: a compared setting means the same as its flags', (t) => {
  for (const [text, flags] of [
    ['api=map,clients=8', '--api map --clients 8'],
    ['map,normal', '--api map --durability normal'],
    ['rate=500,arrivals=poisson', '--target 500 --arrivals poisson'],
    ['3,2,2,strict', '--replication 3,2,2 --strict'],
    ['nodes=9,6,2,2,local,zones=3', '--nodes 9 --replication 6,2,2,local --zones 3'],
    ['no-cache,--versioned', '--no-cache --versioned'],
    ['cache=off,memory-budget=1.5GiB', '--no-cache --memory-budget 1.5GiB'],
    ['P=dir/mix,p=a=1,p=b=2', '-P dir/mix -p a=1 -p b=2'],
    [
      'zones=us,eu,ap,zone-latency=5ms,us:eu=9ms,ap=90ms,3,1,1,strict',
      '--zones us,eu,ap --zone-latency 5ms,us:eu=9ms,ap=90ms --replication 3,1,1 --strict',
    ],
    ['default', '--api bucket'],
  ] as const) {
    const [setting] = parseComparison(text);
    t.deepEqual(sideArguments(parseFlags('--api bucket'), setting!), parseFlags(flags), text);
  }
});

test('bench: the error for an invalid compared setting says how to correct it', (t) => {
  for (const [text, message] of [
    ['client=3', /Did you mean clients\?/],
    ['clients', /Give --clients a value/],
    ['clients=0', /integer from 1 to 65536/],
    ['rate=100,200', /200\. To compare several values, write "rate=100 rate=200"/],
    ['nodes=3,6,12', /12\. To compare several values, write "nodes=3 nodes=6 nodes=12"/],
    ['nodes=0,3,2,2', /Expected an integer/],
    ['cache=maybe', /true, false/],
    ['duration=5s', /--duration applies to all sides/],
    ['workload=workloada', /P=workloada/],
    ['rate=5 target=5', /given twice/],
  ] as const) {
    t.throws(() => parseComparison(text), { message }, text);
  }
});

const fragments =
  '3,1,1 local nodes=3 zones=us eu zone-latency=5ms eu=9ms rate=7 map sloppy default p=a/b = - 2 __proto__=1';
const fragment = fc.oneof(
  { arbitrary: fc.constantFrom(...fragments.split(' ')), weight: 9 },
  fc.string(),
);

testProp(
  'bench: any text is rejected as an invalid comparison, or survives formatting and parsing again',
  [fc.array(fc.tuple(fc.constantFrom(',', ',', ' ', '/', ''), fragment), { maxLength: 4 })],
  (t, pairs) => {
    let texts: string[];
    try {
      texts = parseComparison(pairs.flat().slice(1).join('')).map(settingText);
    } catch (error) {
      t.true(error instanceof InvalidArgumentError);
      t.notRegex(String(error), /Cannot read prop|is not (iterable|a function)/);
      return;
    }
    t.deepEqual(parseComparison(texts.join(' ')).map(settingText), texts);
  },
  { numRuns: 1000 },
);

test('bench: sides that cannot be compared are rejected before a cluster opens', async (t) => {
  for (const [flags, message] of [
    ['default rate=5', /Only some settings/],
    ['poisson uniform', /--arrivals needs --target/],
    ['cache no-cache --zones 3', /bypass the cache/],
    ['bucket map --versioned', /only to buckets/],
    ['bucket 3,1,1,map', /always reads and writes a majority/],
    ['sloppy strict --api map', /always strict/],
    ['cache no-cache --node-capacity 50', /turns the read cache off/],
    ['clients=1 clients=2 --against sqlite', /same workload and load/],
    ['default p=operationcount=5', /different lengths/],
    ['default p=recordcount=5 --records 9', /--records overrides/],
  ] as const) {
    const given = parseFlags(`--compare ${flags}`);
    await t.throwsAsync(async () => checkSides(await planOf(given), given), { message }, flags);
  }
});

test('bench: each side runs with its own settings, and the printed command repeats them', async (t) => {
  const given = parseFlags(
    '--nodes 3 --threads 0 --durability memory --memory-budget 300MiB --zones 2 --zone-latency 1ms,zone-2=2ms --target 9 --compare rate=5,clients=2,map,records=7,zones=3,location=zone-2,P=workloadc strict,no-cache,memory-budget=200MiB',
  );
  const plan = await planOf(given);
  t.deepEqual([...sharesOf(plan).keys()], ['READ', 'UPDATE']);
  t.regex(
    describeClients(plan),
    /^open loop at 5 or 9 ops.*, at most 2 operations or any number of operations in flight/,
  );
  t.regex(describeRecords(plan), /^7 or 10,000 in a map or bucket/);
  const { signal } = new AbortController();
  const terminal = { output: createOutput(true), signal, memoryBudget: given.memoryBudget };
  await withRingletTargets(plan, given, terminal, async (targets) => {
    t.like(createSessions(plan, targets, 1, signal, phaseJudge), [
      { clients: 2, plan: { api: 'map', targetPerSecond: 5 } },
      { clients: 64, plan: { api: 'bucket', targetPerSecond: 9 } },
    ]);
    const configs = targets.map(({ ringlet }) => ringlet!.config);
    t.like(configs, [
      {
        location: 'zone-2',
        replication: { strict: false },
        limits: { memoryBytesMax: 300 * 2 ** 20 },
      },
      {
        location: null,
        readCache: false,
        replication: { strict: true },
        limits: { memoryBytesMax: 200 * 2 ** 20 },
      },
    ]);
    const command = reproducingCommand(plan, given, configs[0]!).slice(3).join(' ');
    t.deepEqual(parseFlags(command.replaceAll('"', '')), {
      ...given,
      seed: configs[0]!.seed,
      out: 'report.html',
    });
  });
});
