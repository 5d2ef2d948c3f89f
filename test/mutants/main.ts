/**
 * The mutation test command. It runs the simulator against every mutant, and prints which checker
 * detected it and after how many seeds. It exits with status 1 if a mutant survives, if only an
 * unexpected checker detects it, or if the unmodified code violates an invariant.
 */
import { availableParallelism } from 'node:os';
import { Command, InvalidArgumentError, Option } from 'commander';
import { suggestion } from '../../lib/core/base/suggestion.ts';
import { formatTable } from '../../lib/terminal/output.ts';
import { CpuMeter } from '../checks/cpu-time.ts';
import { gallery } from './gallery.ts';
import { huntMutants, huntSound, type Outcome, SEED_COUNT } from './hunt.ts';
import { invariantOf, type Mutant } from './mutant.ts';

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
  .argument('[ids...]', 'IDs of mutants in test/mutants/gallery/ (default: all)')
  .addOption(
    new Option('--only <detector>', 'run only the mutants with this detector').choices([
      'simulator',
      'tests',
    ]),
  )
  .option('--assume-tests-pass', 'do not rerun the named tests on the unmodified code')
  .option('--jobs <count>', 'the number of concurrent mutants', parseCount, availableParallelism())
  .option('--from <seed>', 'the first seed', parseCount, 1)
  .option('--seeds <count>', 'the number of seeds for each mutant', parseCount, SEED_COUNT)
  .option(
    '--rates',
    'run all seeds and count those that detect each mutant; skip the unmodified code',
  )
  .option('--json', 'print the result as one JSON object')
  .addHelpText('after', help)
  .parse();
const options = command.opts<{
  only?: Detector;
  assumeTestsPass?: true;
  jobs: number;
  from: number;
  seeds: number;
  rates?: true;
  json?: true;
}>();

const mutants = chooseMutants(command.args).filter(
  (mutant) => options.only === undefined || detectorOf(mutant) === options.only,
);
if (mutants.length === 0) command.error('None of these mutants matches --only.');

const { from: firstSeed, seeds: seedCount, rates: isExhaustive = false, jobs } = options;
const meter = new CpuMeter();
const outcomes = await huntMutants(
  mutants,
  { firstSeed, seedCount, isExhaustive, jobs },
  (outcome) => {
    meter.charge(`mutant:${outcome.mutant.id}`);
    const message =
      outcome.detections[0]?.message ?? 'survived (no expected checker detected the bug)';
    if (!options.json) console.error(`${outcome.mutant.id}: ${message}`);
  },
);
const findings = isExhaustive
  ? []
  : await huntSound(
      outcomes.filter(({ mutant }) => !options.assumeTestsPass || mutant.test === undefined),
      jobs,
    );

const detectedCount = outcomes.filter(({ detections }) => detections.length > 0).length;
if (options.json) {
  console.log(JSON.stringify({ mutants: outcomes.map(toJson), findingsInSoundCode: findings }));
} else {
  const head = ['mutant', 'seeds', 'checker', 'step', 'seconds'];
  const lines = formatTable([head, ...outcomes.map(toRow)]);
  const bugs = ['bug', ...outcomes.map(({ mutant }) => mutant.bug)];
  for (const [index, line] of lines.entries()) console.log(`${line}  ${bugs[index]}`);
  console.log(`Detected mutants: ${detectedCount} of ${outcomes.length}.`);
  for (const found of findings)
    console.log(`Violation in the unmodified code: ${JSON.stringify(found)}`);
}
const isGood = findings.length === 0 && detectedCount === outcomes.length;
process.exitCode = isGood ? 0 : 1;

function parseCount(text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError('Expected a positive integer.');
  return Number(text);
}

/** Returns the mutants with the given IDs, or all mutants if no ID is given. */
function chooseMutants(names: readonly string[]): readonly Mutant[] {
  for (const name of names) {
    if (!gallery.some(({ id }) => id === name))
      command.error(
        `Unknown mutant '${name}'. ${
          suggestion(
            name,
            gallery.map(({ id }) => id),
          ) || 'The IDs are in test/mutants/gallery/.'
        }`,
      );
  }
  return names.length === 0 ? gallery : gallery.filter(({ id }) => names.includes(id));
}

/** The simulator and its scenarios use virtual time, whereas tests may depend on real time. */
function detectorOf({ test, powerCuts }: Mutant): Detector {
  return test === undefined && powerCuts === undefined ? 'simulator' : 'tests';
}

function toRow({ mutant, seedCount, findings, detections, wallMs }: Outcome): string[] {
  const others = findings.filter((found) => !detections.includes(found));
  const names = new Set(others.map(({ checker }) => invariantOf(checker)));
  const remark = names.size === 0 ? '' : ` (unexpected: ${[...names].join(', ')})`;
  return [
    mutant.id,
    seedCount === 0 ? '' : `${detections.length} of ${seedCount}`,
    `${detections[0]?.checker ?? 'SURVIVED'}${remark}`,
    String(detections[0]?.step ?? ''),
    (wallMs / 1000).toFixed(1),
  ];
}

function toJson({ mutant, seedCount, findings, detections, wallMs }: Outcome): object {
  const { id, bug, checkers } = mutant;
  const detectionCount = detections.length;
  return { id, bug, checkers, seedCount, detectionCount, findings, wallMs: Math.round(wallMs) };
}
