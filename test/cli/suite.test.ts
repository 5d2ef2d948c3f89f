/** Tests the command of Ringlet's own suite with real threads and a few seeds. */
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { faultKinds } from '../../lib/simulator/model-host/plan/plan.ts';
import { runCommand } from '../helpers/command/command.ts';
import { requiredSometimes } from '../simulator/swarm/sometimes.ts';

const program = fileURLToPath(new URL('../simulator/sweep/main.ts', import.meta.url));
const runSuite: typeof runCommand = (args, options) => runCommand(args, { ...options, program });

/** Plans that are quick to run, with faults. */
const QUICK = [
  ...['--set', 'nodes=5', '--set', 'n=3', '--set', 'rounds=1', '--set', 'durationMs=1000'],
  ...['--set', 'operationsPerSecond=200', '--set', 'faults=loss,delay,crash'],
] as const;

test.serial(
  '--help describes the options, fault kinds, plan fields and output metrics',
  async (t) => {
    const { status, stdout, stderr } = await runSuite(['--help']);
    t.is(status, 0);
    t.is(stderr, '');
    for (const name of ['seeds', 'from', 'jobs', 'last-writer-wins', 'seed', 'trace', 'shrink']) {
      t.regex(stdout, new RegExp(`^ +--${name}\\b.* \\w`, 'm'), name);
    }
    for (const name of ['break-at-step', 'off', 'set', 'json', ...faultKinds, 'faultsPerSecond']) {
      t.true(stdout.includes(name), name);
    }
    t.regex(stdout, /messagesPerSecond +Simulated messages per second/);
  },
);

test.serial(
  'a seed sweep gives the same JSON result with any number of --jobs [slow]',
  async (t) => {
    const run = async (jobs: string) => {
      const args = ['--seeds', '5', '--from', '3', '--jobs', jobs, '--json', ...QUICK];
      const { status, stdout, stderr } = await runSuite(args);
      t.is(status, 0, stderr);
      const { wallSeconds, messagesPerSecond, ...result } = JSON.parse(stdout);
      t.true(messagesPerSecond > 0 && wallSeconds > 0);
      return result;
    };
    const sum = await run('1');
    t.like(sum, { seeds: 5, failures: 0, lostWrites: 0, failed: [] });
    t.true(sum.acknowledgedWrites > 0 && sum.reads > 0 && sum.messages > 0);
    t.true(sum.simulatedSeconds > 5);
    t.true(sum.faults.loss > 0 && sum.faults.crash > 0);
    t.true(requiredSometimes.every((id) => sum.sometimes[id] >= 0));
    t.true(sum.neverSeen.every((id: string) => requiredSometimes.includes(id)));
    t.deepEqual(await run('3'), sum);
  },
);

test.serial('a seed gives the same result with --seed as within a sweep', async (t) => {
  const args = ['--jobs', '1', '--json', ...QUICK];
  const swept = await runSuite(['--seeds', '1', '--from', '4', ...args]);
  const replayed = await runSuite(['--seed', '4', '--json', ...QUICK]);
  t.is(replayed.status, 0, replayed.stderr);
  const [inSweep, alone] = [JSON.parse(swept.stdout), JSON.parse(replayed.stdout)];
  t.like(alone, { plan: { seed: 4, nodes: 5, faults: ['loss', 'delay', 'crash'] }, failure: null });
  for (const name of ['fingerprint', 'messages', 'acknowledgedWrites', 'reads', 'faults']) {
    t.deepEqual(alone[name], inSweep[name], name);
  }
});

test.serial(
  'a seed sweep prints a short summary with fault counts and coverage [slow]',
  async (t) => {
    const { status, stdout } = await runSuite(['--seeds', '2', '--jobs', '1', ...QUICK]);
    t.is(status, 0);
    t.true(stdout.startsWith('seeds     0 to 1, on 1 thread\n'));
    t.regex(stdout, /^failures +0$/m);
    t.regex(stdout, /^messages\/s per core +[\d,]+$/m);
    t.regex(stdout, /^ {2}[a-z-]+ [\d,]+ {2}[a-z-]+ [\d,]+/m);
    t.regex(stdout, /^Coverage: \d+ rare conditions did not occur /m);
    t.regex(stdout, /\nEvery guarantee held: [^\n]+\n$/);
    t.true(stdout.split('\n').length < 30);
  },
);

test.serial(
  '--last-writer-wins shows lost writes where version vectors lose none [slow]',
  async (t) => {
    const args = ['--set', 'blindShare=0.5', '--set', 'keys=1', '--set', 'isWithinModel=true'];
    const { status, stdout, stderr } = await runSuite([
      ...['--seeds', '4', '--last-writer-wins', '--json', ...QUICK, ...args],
    ]);
    t.is(status, 0, stderr);
    const result = JSON.parse(stdout);
    t.like(result, { seeds: 4, failures: 0, lostWrites: 0 });
    t.true(result.lastWriterWins.acknowledgedWrites > 0);
    t.true(result.lastWriterWins.lostWrites > 0);
    t.true(result.lastWriterWins.faults['clock-skew'] > 0);
  },
);

test.serial(
  '--trace does not change the simulation, and its argument filters the events [slow]',
  async (t) => {
    const plain = await runSuite(['--seed', '5', ...QUICK]);
    const traced = await runSuite(['--seed', '5', '--trace', ...QUICK]);
    const filtered = await runSuite(['--seed', '5', '--trace', 'crash,dropped', ...QUICK]);
    const fingerprintOf = (text: string) => /^fingerprint ([0-9a-f]{16})$/m.exec(text)?.[1];
    t.truthy(fingerprintOf(plain.stdout));
    for (const { stdout } of [traced, filtered]) {
      t.is(fingerprintOf(stdout), fingerprintOf(plain.stdout));
    }
    const eventsOf = (text: string) => text.match(/^ *\d+ +\d+\.\d{3} {2}.*$/gm) ?? [];
    const all = eventsOf(traced.stdout);
    for (const what of ['client0 > ', 'ReplicaPut #', 'thread 0  turn', 'dropped: loss', 'crash']) {
      t.true(
        all.some((line) => line.includes(what)),
        what,
      );
    }
    t.deepEqual(
      eventsOf(filtered.stdout),
      all.filter((line) => /crash|dropped/i.test(line)),
    );
    t.is(eventsOf(plain.stdout).length, 0);
  },
);

test.serial('with --json a trace goes to stderr', async (t) => {
  const { stdout, stderr } = await runSuite([
    ...['--seed', '5', '--trace', 'crash', '--json', ...QUICK],
  ]);
  t.is(JSON.parse(stdout).plan.seed, 5);
  t.regex(stderr, /^ *\d+ +\d+\.\d{3} {2}.*crash/m);
});

test.serial(
  '--break-at-step stops before that step and prints the state of every node',
  async (t) => {
    const { status, stdout } = await runSuite([
      ...['--seed', '5', '--break-at-step', '200', ...QUICK],
    ]);
    t.is(status, 0);
    t.regex(stdout, /^State before step 200, at \d+\.\d{3} ms$/m);
    t.is(stdout.match(/^[a-e] +(up|down|paused|syncing)\b/gm)?.length, 5);
    t.regex(stdout, /^p\d+ b0\/k\d+$/m);
    t.regex(stdout, /^ {2}[a-e] {2}\{/m);
    t.regex(stdout, /^steps +199$/m);
    const late = await runSuite([...['--seed', '5', '--break-at-step', '1000000000', ...QUICK]]);
    t.regex(late.stdout, /^The simulation finished before it reached step 1000000000\.$/m);
  },
);

test.serial('--off disables the given kind of fault', async (t) => {
  const { stdout } = await runSuite(['--seed', '5', '--off', 'loss', '--json', ...QUICK]);
  const { plan, faults } = JSON.parse(stdout);
  t.deepEqual(plan.faults, ['delay', 'crash']);
  t.is(faults.loss, 0);
});

test.serial('--shrink reports that a passing seed has nothing to shrink', async (t) => {
  const { status, stdout } = await runSuite(['--seed', '5', '--shrink', ...QUICK]);
  t.is(status, 0);
  t.regex(stdout, /^The simulation passed, so there is nothing to shrink\.$/m);
});

test.serial('without --seeds or --seed, a short sweep runs [slow]', async (t) => {
  const tiny = ['--set', 'durationMs=50', '--off', 'all', '--jobs', '1'];
  const { status, stdout } = await runSuite(['--json', ...QUICK, ...tiny]);
  t.is(status, 0);
  t.like(JSON.parse(stdout), { seeds: 8, failures: 0 });
});

const badInput: [args: string[], message: RegExp][] = [
  [['--trace'], /--trace can only be used with --seed, /],
  [['--seed', 'x'], /--seed.*an integer from 0/],
  [['--seed', '-1'], /an integer from 0/],
  [['--seeds', '0'], /an integer from 1/],
  [['--seeds', '5', '--seed', '5'], /--seed or --seeds, not both/],
  [['--seeds', '5', '--jobs', '0'], /an integer from 1/],
  [['--seeds', '3', '--from', '9007199254740990'], /largest seed, 9007199254740991/],
  [['--seeds', '5', '--trace'], /--trace can only be used with --seed, /],
  [['--seeds', '5', '--break-at-step', '3'], /--break-at-step can only be used with --seed, /],
  [['--seeds', '5', '--shrink'], /--shrink can only be used with --seed, /],
  [['--seed', '5', '--jobs', '2'], /--jobs can only be used with --seeds, /],
  [['--seed', '5', '--from', '2'], /--from can only be used with --seeds, /],
  [['--seed', '5', '--last-writer-wins'], /--last-writer-wins can only be used with --seeds, /],
  [['--seed', '5', '--break-at-step', '0'], /an integer from 1/],
  [['--seed', '5', '--off', 'los'], /Unknown fault kind "los" in --off\. Did you mean `loss`\?/],
  [['--seed', '5', '--set', 'nodes=0'], /nodes: got 0.*RINGLET_OPTION_INVALID/],
  [['--seed', '5', '--set', 'nods=3'], /Did you mean `nodes`.*RINGLET_OPTION_UNKNOWN/],
  [['--seed', '5', '--set', 'nodes'], /expected name=value/],
  [['--seed', '5', '--set', 'keys=some'], /expected a number/],
  [
    ['--seed', '5', '--set', 'n=2', '--set', 'w=3'],
    /w=3 is greater than the replication factor n=2.*RINGLET_QUORUM_IMPOSSIBLE/,
  ],
  [['--sed', '5'], /Unknown option '--sed'\. Did you mean `--seed`\?/],
  [['--sead', '5'], /Unknown option '--sead'\. Did you mean `--seed`\?/],
];

for (const [args, message] of badInput) {
  test.serial(
    `invalid arguments exit with 2 and a one-line error: ${args.join(' ')} [slow]`,
    async (t) => {
      const { status, stdout, stderr } = await runSuite([...args]);
      t.is(status, 2);
      t.regex(stderr, message);
      t.regex(stderr, /^ringlet: [^\n]+\n$/, 'the error message is a single line');
      t.is(stdout, '');
    },
  );
}

test.serial('Ctrl-C stops a seed sweep and prints the partial results [slow]', async (t) => {
  const { status, stdout, stderr } = await runSuite(['--seeds', '1000000', ...QUICK], {
    signalAfter: { text: 'seeds', signal: 'SIGINT' },
  });
  t.is(status, 130);
  t.regex(stdout, /^failures +0$/m);
  t.is(stderr, 'ringlet: interrupted\n');
});

test.serial('Ctrl-C stops the replay of a seed immediately', async (t) => {
  const args = ['--seed', '5', ...QUICK, '--set', 'durationMs=3600000'];
  const { status, stdout } = await runSuite(args, {
    signalAfter: { text: 'seed', signal: 'SIGINT' },
  });
  // The signal ends the process directly, so there is no exit status. A shell would report 130.
  t.is(status, null);
  t.notRegex(stdout, /^fingerprint/m);
});
