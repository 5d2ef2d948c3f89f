/** A run's plan follows the changes in a real git repository, and the results of earlier runs. */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Checkout } from '../../checks/checkout.ts';
import { commandChecks, sweepShards } from '../../checks/commands.ts';
import { mergeDurations } from '../../checks/durations.ts';
import { type PlanOptions, planRun } from '../../checks/plan.ts';
import { Results, type Status } from '../../checks/results.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

function openRepository(t: ExecutionContext) {
  const [directory, resultsDirectory] = [quickFolder(t), quickFolder(t)];
  const settings = ['user.name=test', 'user.email=test@example.com', 'commit.gpgsign=false'];
  const git = (...args: string[]) =>
    execFileSync('git', [...settings.flatMap((one) => ['-c', one]), ...args], {
      cwd: directory,
      encoding: 'utf8',
      stdio: 'pipe',
    }).trim();
  const write = (file: string, text = file) => {
    fs.mkdirSync(path.dirname(path.join(directory, file)), { recursive: true });
    fs.writeFileSync(path.join(directory, file), text);
  };
  const commit = () => git('add', '.') + git('commit', '-m', 'change');
  git('init');
  write('.ci/round.json', '{ "number": 1, "base": "unknown" }');
  write('old');
  commit();
  const checkout = new Checkout(directory);
  const checks = commandChecks(1);
  const readFingerprints = () => {
    const fingerprints = checkout.fingerprintsOf(checkout.treeHash()!);
    return new Map(checks.map((check) => [check.name, fingerprints.of(check)]));
  };
  const record = (status: Status, ...names: string[]) => {
    const current = readFingerprints();
    new Results(resultsDirectory).add(
      names.map((name) => ({ name, status, fingerprint: current.get(name)!, cpuSeconds: 1 })),
    );
  };
  const plan = (options: PlanOptions) => {
    const results = new Results(resultsDirectory);
    const state = { checks, checkout, results, fingerprints: readFingerprints() };
    return Object.values(planRun(options, state).included)
      .flat()
      .map(({ name }) => name);
  };
  return { checkout, resultsDirectory, git, write, commit, record, plan };
}

test('the changes and the tree hash are the same before and after a commit', (t) => {
  const { checkout, git, write, commit } = openRepository(t);
  t.is(checkout.changesSince(checkout.round.base), null);
  const { number, base } = checkout.advanceRound();
  t.is(number, 2);
  git('mv', 'old', 'moved');
  write('new file');
  const expected = ['.ci/round.json', 'moved', 'new file', 'old'];
  const tree = checkout.treeHash();
  t.deepEqual(checkout.changesSince(base)!.sort(), expected);
  t.regex(git('status', '--short'), /\?\? "?new file/);
  commit();
  t.deepEqual(checkout.changesSince(base), expected);
  t.is(git('rev-parse', 'HEAD^{tree}'), tree!);
});

test('a round determines the seeds', (t) => {
  const killsOf = (round: number) => commandChecks(round).find(({ name }) => name === 'kills');
  t.deepEqual(killsOf(1), killsOf(1));
  t.notDeepEqual(killsOf(1), killsOf(2));
});

test('a release resumes, even after a torn write, and starts over if the source changes', (t) => {
  const { resultsDirectory, write, record, plan } = openRepository(t);
  const all = plan({ tier: 'release' });
  record('passed', 'tour', 'pack', 'redis');
  fs.appendFileSync(
    path.join(resultsDirectory, 'results.jsonl'),
    '\n{"name":"soak","status":"passed"',
  );
  record('passed', 'kills');
  record('failed', 'redis');
  record('skipped', 'disk-faults');
  const remaining = plan({ tier: 'release' });
  t.deepEqual(
    all.filter((name) => !remaining.includes(name)),
    ['tour', 'kills'],
  );
  write('lib/fix.ts');
  t.deepEqual(plan({ tier: 'release' }), all);
});

test('a result stays valid until a file that its check can read changes', (t) => {
  const { write, record, plan } = openRepository(t);
  write('test/faults/main.ts', "import '../helpers/near.ts';\n// See docs/page.md.");
  write('test/helpers/near.ts', "exec('node $project/test/helpers/far.ts');");
  write('test/helpers/far.ts');
  const names = ['npm-test', 'kills', sweepShards[0]!];
  const repeatedAfter = (file: string, text = 'changed') => {
    record('passed', ...names);
    write(file, text);
    const remaining = plan({ tier: 'release' });
    return names.filter((name) => remaining.includes(name)).length;
  };
  const files = [
    'docs/page.md',
    'test/unit/other.test.ts',
    'test/helpers/far.ts',
    'test/data/a.db',
  ];
  t.deepEqual(
    [...files, 'actors/node.ts', 'package.json'].map((file) => repeatedAfter(file)),
    [1, 1, 2, 2, 3, 3],
  );
  repeatedAfter('test/helpers/far.ts', "fs.globSync('docs/*', { cwd: projectFolder });");
  t.is(repeatedAfter('docs/page.md', 'changed again'), 2);
});

test('--failed repeats the failures after a fix, with the checks that they need', (t) => {
  const { write, record, plan } = openRepository(t);
  record('failed', 'soak', 'kills');
  record('passed', 'kills', 'pack');
  record('unfinished', 'tour');
  record('skipped', 'disk-faults');
  write('fix');
  t.deepEqual(plan({ tier: 'ci', failed: true }), ['tour', 'soak', 'pack']);
  t.deepEqual(plan({ tier: 'release', failed: true }), ['disk-faults', 'soak', 'pack']);
});

test('--only accepts names and prefixes, and rejects a name that matches nothing', (t) => {
  const { record, plan } = openRepository(t);
  t.deepEqual(plan({ tier: 'quick', only: ['pack', 'dam'] }), [
    'pack',
    'damage:short',
    'damage:more',
  ]);
  t.throws(() => plan({ tier: 'quick', only: ['pack', 'kils'] }), { message: /"kils".*kills/ });
  t.throws(() => plan({ tier: 'quick', only: [''] }), { message: /needs the name/ });
  record('passed', ...sweepShards.slice(1));
  t.deepEqual(plan({ tier: 'release', only: ['rare'] }), ['rare-conditions', sweepShards[0]]);
});

test('new durations are converted to the speed of the earlier machine', (t) => {
  const earlier = { a: 100, b: 200, kept: 7, removed: 1 };
  const names = ['a', 'b', 'kept', 'new', 'unmeasured'];
  t.deepEqual(mergeDurations(names, earlier, { a: 50, b: 50, new: 2 }), {
    a: 150,
    b: 150,
    kept: 7,
    new: 6,
  });
  t.throws(() => mergeDurations(names, earlier, { new: 2 }), { message: /Too few/ });
});
