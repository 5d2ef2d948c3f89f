/** Every check belongs to a tier, and the tables of tiers and areas match the project's files. */
import fs from 'node:fs';
import test from 'ava';
import { areas } from '../../checks/areas.ts';
import { listChecks, testChecks } from '../../checks/catalog.ts';
import { startsWithAny, words } from '../../checks/check.ts';
import { totalSecondsOf } from '../../checks/durations.ts';
import { planJobs } from '../../checks/jobs.ts';
import { programs } from '../../checks/programs.ts';
import { areaOf, ROTATION_ROUNDS, selectRotating } from '../../checks/selection.ts';
import { featureFiles, slowFiles, smokeTests } from '../../checks/test-tiers.ts';
import { suites } from '../../faults/suites.ts';
import { projectFolder, readText } from '../../helpers/project/project-files.ts';
import { gallery } from '../../mutants/gallery.ts';
import { isSelected } from '../../together/batch.ts';

const checks = await listChecks(1);
const namesOf = (some: readonly { name: string }[]) => some.map(({ name }) => name);
const names = namesOf(checks);
const inTier = (wanted: string) => checks.filter(({ tier }) => tier === wanted);
const files = fs
  .globSync(['*', '.ci/*', '{actors,bench,docs,examples,lib,test,workers}/**/*.*'], {
    cwd: projectFolder,
    exclude: (name) => name.endsWith('node_modules'),
  })
  .map((file) => file.replaceAll('\\', '/'));

/** Returns the names of the checks that a change affects, whether or not they fit into the budget. */
function affectedBy(...changed: string[]): string[] {
  // No check is in the rotation of two consecutive rounds.
  const selections = [1, 2].map((round) => selectRotating(checks, changed, round));
  return [...new Set(selections.flatMap((one) => namesOf([...one.affected, ...one.overBudget])))];
}

test('every test file belongs to a tier', (t) => {
  t.throws(() => testChecks('test/elsewhere/new.test.ts', []), { message: /belongs to no tier/ });
  const covered = new Set(
    checks.flatMap((check) => (check.kind === 'tests' ? check.tests.file : [])),
  );
  // The tests in these directories belong to sample applications, which other checks run.
  const samples = ['test/package/consumer/', 'examples/'];
  const own = files.filter(
    (file) => /\.test\.[cm]?[jt]s$/.test(file) && !startsWithAny(file, samples),
  );
  t.deepEqual(
    own.filter((file) => !covered.has(file)),
    [],
  );
});

test('each test of a file belongs to exactly one of its checks', (t) => {
  const parts = testChecks('test/cli/try.test.ts', []);
  const [slow, smoke] = parts.flatMap(({ tests }) => tests.titles ?? []);
  const tiersOf = (title: string) =>
    parts
      .filter(({ name, tests }) => isSelected({ name, ...tests }, title))
      .map(({ tier }) => tier);
  t.deepEqual(['other', `other ${slow}`, `${smoke}`, `${smoke} ${slow}`].map(tiersOf), [
    ['ci'],
    ['rotating'],
    ['quick'],
    ['rotating'],
  ]);
});

test('every mutant belongs to a tier', (t) => {
  t.deepEqual(
    names.filter((name) => name.startsWith('mutant:')).sort(),
    gallery.map(({ id }) => `mutant:${id}`).sort(),
  );
});

test('every fault suite and every other program of `npm run verify` belongs to a tier', (t) => {
  t.deepEqual(
    files
      .filter(
        (file) => file.startsWith('test/faults/') && /^export const suite\b/m.test(readText(file)),
      )
      .sort(),
    suites.map(([, , file]) => file.replace('.', 'test/faults')).sort(),
  );
  const lines = planJobs(checks).map(({ argv }) => `${argv.join(' ')} `);
  const unused = [...programs].filter(
    ([, { program }]) => !lines.some((line) => line.startsWith(`node ${program.join(' ')} `)),
  );
  t.deepEqual(unused, []);
});

test('each check has a unique name, and is in exactly one job', (t) => {
  t.deepEqual(
    planJobs(checks)
      .flatMap((job) => job.checks)
      .sort(),
    [...new Set(names)].sort(),
  );
});

test('the commands that need all cores run alone', (t) => {
  t.deepEqual(namesOf(planJobs(checks).filter(({ isExclusive }) => isExclusive)), [
    'npm-test',
    'released:all-programs',
  ]);
});

test('the tables name only existing files and checks', (t) => {
  const listed = [...featureFiles, ...slowFiles, ...smokeTests.map(([name]) => name)];
  t.deepEqual(
    listed.filter((name) => !names.includes(name)),
    [],
  );
  const unmatched = (prefixes: string, all: string[]) =>
    words(prefixes).filter((prefix) => !all.some((name) => name.startsWith(prefix)));
  t.deepEqual(
    Object.values(areas).flatMap((area) => [
      ...unmatched(area.paths, files),
      ...unmatched(area.checks, names),
    ]),
    [],
  );
});

test('every source file is in an area, and every rotating check belongs to some source file', (t) => {
  const sources = files.filter((file) =>
    /^(actors|bench|examples|lib|workers|test\/simulator)\/|^build/.test(file),
  );
  t.deepEqual(
    sources.filter((file) => areaOf(file) === undefined),
    [],
  );
  t.deepEqual(namesOf(selectRotating(checks, sources, 1).unaffected), []);
});

test('a source file affects its area, its mutants and their tests, but no other area', (t) => {
  const {
    id,
    changes,
    test: detector,
  } = gallery.find(
    ({ changes, test }) =>
      changes[0]!.file.startsWith('workers/storage/backup/') &&
      test?.file.startsWith('test/threads/'),
  )!;
  const affected = affectedBy(changes[0]!.file);
  t.true(affected.includes('restore-kills') && affected.includes(`mutant:${id}`));
  t.true(affected.some((name) => detector!.file === `test/${name.split(':')[0]}.test.ts`));
  t.false(affected.includes('disk-faults'));
});

test('a test file, a page or a fault suite affects only its own checks', (t) => {
  t.deepEqual(affectedBy('test/bench/blog.test.ts'), ['bench/blog']);
  t.deepEqual(affectedBy('README.md').sort(), ['cli/documents', 'cli/documents:README.md']);
  t.deepEqual(affectedBy('test/faults/zones/workload.ts'), ['zone-kills']);
});

test('a file in no area or an unknown base affects every check, and changed tests come first', (t) => {
  t.deepEqual(selectRotating(checks, null, 1).unaffected, []);
  const { unaffected, overBudget } = selectRotating(
    checks,
    ['package-lock.json', 'test/bench/cost.test.ts'],
    1,
  );
  t.deepEqual(unaffected, []);
  t.true(overBudget.length > 0);
  t.false(namesOf(overBudget).includes('bench/cost'));
});

test('the rotation selects every rotating check once', (t) => {
  const shares = Array.from(
    { length: ROTATION_ROUNDS },
    (_, round) => selectRotating(checks, [], round).rotation,
  );
  t.deepEqual(namesOf(shares.flat()).sort(), namesOf(inTier('rotating')).sort());
});

test('each tier stays within its CPU time, even if every file changes', (t) => {
  const minutesOf = (changed: string[]) => {
    const { rotation, affected } = selectRotating(checks, changed, 1);
    return totalSecondsOf([...inTier('ci'), ...rotation, ...affected]) / 60;
  };
  const advice = 'Measure new checks with --save-durations, or move checks to a later tier.';
  t.true(totalSecondsOf(inTier('quick')) / 60 < 4.5, advice);
  t.true(minutesOf(files.filter((file) => file.startsWith('lib/maps/api/'))) < 55, advice);
  t.true(minutesOf(files) < 90, advice);
});
