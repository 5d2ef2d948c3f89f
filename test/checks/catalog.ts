/**
 * Lists all checks. It finds test files, pages and mutants on disk, so that a new one cannot be missed.
 *
 * Invariant: the checks of a test file together select all of its tests.
 */
import fs from 'node:fs';
import { codeBlocks, documents } from '../helpers/docs/markdown.ts';
import { projectFolder, readText } from '../helpers/project/project-files.ts';
import type { Mutant, NamedTest } from '../mutants/mutant.ts';
import type { Check, MutantCheck, TestCheck } from './check.ts';
import { commandChecks } from './commands.ts';
import { smokeTests, tierOfFile } from './test-tiers.ts';

const SLOW = '[slow]';

/** Matches the source of files with slow tests, which may come from a shared suite. */
const hasSlowTests = /\[slow\]['"`]|['"`]\[slow\]|\/(store-contract|open-suite)\.ts'/;

/**
 * Matches the source of files that cannot share a process. Changed environment variables and per-test
 * hooks would affect the tests of other files, and counts of timers and threads would include theirs.
 * `SyncedFiles` watches all files of a process. `runOverload` lowers the process's priority, which
 * only root could raise again. Coverage counters must start before the source is loaded. The real host in
 * virtual time would take over the timers of the clusters that other files have opened.
 */
const needsOwnProcess =
  /\bprocess\.env\.\w+ = |\btest\.(before|after)Each|\bgetActiveResourcesInfo\(|\bstartPreciseCoverage\b|\/(synced-files|power-losses|load\/overload|run-host-seed)\.ts/;

const usesMounts = /\/(containers|mounted-disk|partitioned-disk|(shared|disks)\/suite)\.ts'/;

export async function listChecks(round: number): Promise<Check[]> {
  const mutants: Mutant[] = [];
  const mutantChecks: MutantCheck[] = [];
  for (const file of findFiles('test/mutants/gallery/*.ts')) {
    const exported: Record<string, Mutant[]> = await import(`../../${file}`);
    const own = Object.entries(exported).flatMap(([key, list]) =>
      key.endsWith('Mutants') ? list : [],
    );
    if (own.length === 0) throw new Error(`${file} exports no array whose name ends in "Mutants".`);
    mutants.push(...own);
    mutantChecks.push(...own.map((mutant) => mutantCheck(mutant, file)));
  }
  const tests = findFiles('test/**/*.test.ts').flatMap((file) => testChecks(file, mutants));
  return [...commandChecks(round), ...tests, ...mutantChecks];
}

function findFiles(pattern: string): string[] {
  return fs
    .globSync(pattern, { cwd: projectFolder, exclude: (name) => name.endsWith('node_modules') })
    .map((file) => file.replaceAll('\\', '/'))
    .sort();
}

/** Returns the name of a test file's check, or the prefix of those in a directory. */
export function nameOfPath(file: string): string {
  return file.replaceAll('\\', '/').replace(/^(\.\/)?test\/|\.test\.ts$/g, '');
}

function mutantCheck({ id, changes, test, scenario }: Mutant, definition: string): MutantCheck {
  const inputs = [definition, ...changes.map(({ file }) => file)];
  if (test !== undefined) inputs.push(test.file);
  if (scenario !== undefined) inputs.push(`test/scenario/${scenario}.txt`);
  return { kind: 'mutant', name: `mutant:${id}`, tier: 'rotating', id, inputs };
}

function isSlow({ file, title }: NamedTest): boolean {
  return `${title}\n${readText(file)}`
    .split('\n')
    .some((line) => line.includes(title) && line.includes(SLOW));
}

/**
 * Divides a file into checks: `NAME:smoke`, `NAME:slow`, one for each page that it runs, and `NAME`
 * with all other tests.
 * @throws {Error} if the file belongs to no tier
 */
export function testChecks(file: string, mutants: readonly Mutant[]): TestCheck[] {
  const name = nameOfPath(file);
  const detected = mutants.filter(({ test }) => test?.file === file);
  const tier = tierOfFile(name, detected.filter(({ test }) => !isSlow(test!)).length);
  if (tier === null) {
    throw new Error(`${file} belongs to no tier. Add its directory to test/checks/test-tiers.ts.`);
  }
  const source = readText(file);
  // A test that detects a mutant is known to cover the mutated source files.
  const covered = detected.flatMap(({ changes }) => changes);
  const runsPages = name === 'cli/documents';
  const whole: TestCheck = {
    kind: 'tests',
    name,
    tier,
    tests: { file },
    inputs: [file, ...covered.map((change) => change.file), ...(runsPages ? documents : [])],
    isIsolated: runsPages || needsOwnProcess.test(source),
    lock: runsPages ? 'ports' : usesMounts.test(source) ? 'mounts' : undefined,
  };

  const parts: TestCheck[] = [];
  const exceptTitles: string[] = [];
  const addPart = (suffix: string, titles: string[], fields: Partial<TestCheck>): void => {
    const tests = { file, titles, exceptTitles: [...exceptTitles] };
    parts.push({ ...whole, name: `${name}:${suffix}`, tests, ...fields });
    exceptTitles.push(...titles);
  };
  if (tier !== 'rotating' && hasSlowTests.test(source))
    addPart('slow', [SLOW], { tier: 'rotating' });
  const smokeTitles = smokeTests.flatMap(([own, ...titles]) => (own === name ? titles : []));
  if (smokeTitles.length > 0) addPart('smoke', smokeTitles, { tier: 'quick' });
  for (const page of runsPages ? documents : []) {
    if (codeBlocks(readText(page)).length === 0) continue;
    addPart(page, [` in ${page} run`], { inputs: [file, page], page });
  }
  return [{ ...whole, tests: { file, exceptTitles } }, ...parts];
}
