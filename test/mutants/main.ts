/**
 * The mutation test command. It runs the simulator against every mutant, and prints which checker
 * detected it and after how many seeds. It exits with status 1 if a mutant survives, if only an
 * unexpected checker detects it, or if the unmodified code violates an invariant.
 */
import { Command, Option } from 'commander';
import { formatTable } from '../../lib/terminal/output.ts';
import { gallery } from './gallery.ts';
import { huntMutants, huntSound, type Outcome } from './hunt.ts';
import { saveSeeds } from './known-seeds.ts';
import type { Mutant } from './mutant.ts';

type Detector = 'simulator' | 'tests';

const help = `
Exit status:
  0    every mutant was detected by one of its expected checkers
  1    a mutant survived or was detected only by another checker, the unmodified
       code violated an invariant, or the arguments are invalid`;

const command = new Command('npm run verify -- mutants')
  .description(
    'Run mutation tests: inject known bugs one at a time, and check that the simulator detects each.',
  )
  .argument('[ids...]', 'IDs of mutants in test/mutants/gallery.ts (default: all)')
  .addOption(
    new Option('--only <detector>', 'run only the mutants with this detector').choices([
      'simulator',
      'tests',
    ]),
  )
  .option('--assume-tests-pass', 'do not rerun the named tests on the unmodified code')
  .option('--save-seeds', 'save the seeds that detected the mutants, to try them first next time')
  .option('--json', 'print the result as one JSON object')
  .addHelpText('after', help)
  .parse();
const options = command.opts<{
  only?: Detector;
  assumeTestsPass?: true;
  saveSeeds?: true;
  json?: true;
}>();

const mutants = chooseMutants(command.args).filter(
  (mutant) => options.only === undefined || detectorOf(mutant) === options.only,
);
if (mutants.length === 0) command.error('None of these mutants matches --only.');

const outcomes = await huntMutants(mutants, (outcome) => {
  const { mutant, found } = outcome;
  if (!options.json)
    console.error(`${mutant.id}: ${found?.message ?? 'survived (no checker detected the bug)'}`);
});
const findings = await huntSound(
  outcomes.filter(({ mutant }) => !options.assumeTestsPass || mutant.test === undefined),
);
if (options.saveSeeds) {
  const seeds = outcomes
    .filter(({ isCaught }) => isCaught)
    .map(({ mutant, found }) => [mutant.id, found?.seed ?? 1]);
  saveSeeds(Object.fromEntries(seeds));
}

if (options.json) {
  console.log(JSON.stringify({ mutants: outcomes.map(toJson), findingsInSoundCode: findings }));
} else {
  const head = ['mutant', 'seeds', 'checker', 'step', 'seconds'];
  const lines = formatTable([head, ...outcomes.map(toRow)]);
  const bugs = ['bug', ...outcomes.map(({ mutant }) => mutant.bug)];
  for (const [index, line] of lines.entries()) console.log(`${line}  ${bugs[index]}`);
  for (const found of findings)
    console.log(`Violation in the unmodified code: ${JSON.stringify(found)}`);
}
const isGood = findings.length === 0 && outcomes.every(({ isCaught }) => isCaught);
process.exitCode = isGood ? 0 : 1;

/** Returns the mutants with the given IDs, or all mutants if no ID is given. */
function chooseMutants(names: readonly string[]): readonly Mutant[] {
  for (const name of names) {
    if (!gallery.some(({ id }) => id === name))
      command.error(`Unknown mutant '${name}'. Use an ID from test/mutants/gallery.ts.`);
  }
  return names.length === 0 ? gallery : gallery.filter(({ id }) => names.includes(id));
}

/** The simulator and its scenarios use virtual time, whereas tests may depend on real time. */
function detectorOf({ test, powerCuts }: Mutant): Detector {
  return test === undefined && powerCuts === undefined ? 'simulator' : 'tests';
}

function toRow({ mutant, seedCount, found, isCaught, wallMs }: Outcome): string[] {
  const remark = isCaught ? '' : ` (expected ${mutant.checkers.join(', ')})`;
  return [
    mutant.id,
    String(seedCount),
    found === null ? 'SURVIVED' : `${found.checker}${remark}`,
    String(found?.step ?? ''),
    (wallMs / 1000).toFixed(1),
  ];
}

function toJson({ mutant, seedCount, found, isCaught, wallMs }: Outcome): object {
  const { id, bug, checkers } = mutant;
  return { id, bug, checkers, seedCount, found, isCaught, wallMs: Math.round(wallMs) };
}
