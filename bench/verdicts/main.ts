/**
 * `npm run bench -- verdicts`: measures how often the baseline check is right. Runs are saved and
 * reused, so that other tolerances can be evaluated without measuring again.
 */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { Command } from 'commander';
import {
  compareWithBaseline,
  describeCheck,
} from '../../lib/benchmarking/engine/baseline/check.ts';
import { type Baseline, readBaseline } from '../../lib/benchmarking/engine/baseline/file.ts';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { integer } from '../../lib/terminal/options.ts';
import { formatTable } from '../../lib/terminal/output.ts';
import { readArguments } from '../harness/command.ts';
import type { Change } from './workload.ts';

const regressions: readonly Change[] = ['half-speed', 'stalls', 'slow-tail', 'errors'];
const FALSE_ALARM_SHARE_MAX = 1 / 20;

const given = readArguments<{ results: string; rounds: number; flags: string }>(
  new Command('npm run bench -- verdicts')
    .description(
      'Check that --baseline passes 19 of 20 unchanged runs, and fails every run with half the speed, a 400 ms stall every 2 s, 2.5 times the p99 or 5% errors. Use a quiet machine.',
    )
    .requiredOption('--results <directory>', 'save the runs here, and reuse those that exist')
    .option(
      '--rounds <count>',
      'rounds of four unchanged runs and four regressions',
      integer(1, 100),
      5,
    )
    .option('--flags <text>', 'options for ringlet bench', '--warmup 5s --duration 5s'),
);

function runOf(name: string, change: Change, baseline?: Baseline): Promise<Baseline> {
  const file = path.join(given.results, `${name}.json`);
  if (fs.existsSync(file)) return readBaseline(file);
  const args = [
    ...[path.join(import.meta.dirname, '../../lib/cli/main.ts'), 'bench'],
    ...['--workload', path.join(import.meta.dirname, 'workload.ts'), '--save-baseline', file],
    ...`--records 1000 --seed 1 ${given.flags}`.trim().split(/\s+/),
  ];
  const env = {
    ...process.env,
    RINGLET_VERDICTS_CHANGE: change,
    RINGLET_VERDICTS_P99_MS: String(baseline?.metrics.find((one) => one.name === 'p99')?.value),
  };
  execFileSync(process.execPath, args, { env });
  return readBaseline(file);
}

const baseline = await runOf('baseline', 'unchanged');
const checks: { change: Change; run: Baseline; outcome: string }[] = [];
for (let round = 0; round < given.rounds; round++) {
  for (const change of regressions.flatMap((one): Change[] => ['unchanged', one])) {
    const name = `${checks.length + 1}-${change}`;
    const run = await runOf(name, change, baseline);
    const check = compareWithBaseline(baseline, run.metrics);
    console.log(`${name}: ${describeCheck(check).headline}`);
    checks.push({ change, run, outcome: check.outcome });
  }
}

const countOf = (change: string, outcome: string): number =>
  checks.filter((one) => one.change === change && one.outcome === outcome).length;
const outcomes = ['passed', 'inconclusive', 'failed'];
const rows = ['unchanged', ...regressions].map((change) => [
  change,
  ...outcomes.map((outcome) => String(countOf(change, outcome))),
]);
console.log(`\n${formatTable([['change', ...outcomes], ...rows]).join('\n')}`);

const unchanged = checks.filter(({ change }) => change === 'unchanged').map(({ run }) => run);
const pairs = unchanged.flatMap((before) =>
  unchanged
    .filter((after) => after !== before)
    .map((after) => compareWithBaseline(before, after.metrics)),
);
console.log(
  `\nWith each unchanged run as the baseline of the others, ${pairs.filter(({ passed }) => !passed).length} of ${pairs.length} checks failed.`,
);

const isReliable =
  unchanged.length - countOf('unchanged', 'passed') <= FALSE_ALARM_SHARE_MAX * unchanged.length &&
  regressions.every((change) => countOf(change, 'failed') === given.rounds);
process.exitCode = isReliable ? ExitStatus.Ok : ExitStatus.Failed;
