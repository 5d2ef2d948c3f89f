/**
 * `npm run bench -- overload`: measures the capacity for a kind of transaction with `ringlet bench`, and
 * then offers multiples of that rate. Each step has its own process and cluster.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Command, Option } from 'commander';
import type { PhaseReport } from '../../lib/benchmarking/run/measurement.ts';
import type { TimelineResults } from '../../lib/benchmarking/run/timeline/results.ts';
import { formatLatency } from '../../lib/terminal/latencies.ts';
import { integer, JSON_DESCRIPTION } from '../../lib/terminal/options.ts';
import { createOutput, formatCount } from '../../lib/terminal/output.ts';
import { positive, runCommand } from '../harness/command.ts';
import { buildPackage, OWN_CHECKOUT } from '../harness/package.ts';
import { runProgram } from '../harness/run-program.ts';
import { createRoot } from '../stages/comparison.ts';
import type { StepPeaks, StepSetup } from './workload.ts';

interface OverloadArguments {
  readonly workloads: readonly StepSetup['workload'][];
  readonly loads: readonly number[];
  readonly duration: number;
  readonly capacityClients: number;
  readonly memoryBudget?: string;
  readonly checkout?: string;
  readonly smoke?: boolean;
  readonly json?: boolean;
}

const WORKLOADS = ['transfers', 'bookings'];
/** The warm-up and the recovery each take this long, unless the duration is shorter. */
const SIDE_PHASE_SECONDS = 10;
const RECOVERY_LOAD = 0.5;

const HEAD = [
  ...['load', 'ok/s', 'share', 'rejected', 'failed', 'p50 ms', 'p99 ms', 'peak MiB', 'calls'],
  ...['then p50', 'then p99', 'then err'],
];

const help = `
"ok/s" counts the operations that succeed while the load lasts, and "share"
compares them with the capacity. "rejected" counts RINGLET_OVERLOADED, and
"failed" all other errors. Nothing is retried. Latencies are those of successes,
from the time when they were due. "calls" is the peak of the unfinished calls.

The load then pauses for as long as it has lasted. The "then" columns show the
same cluster afterward, at half of its capacity for up to ${SIDE_PHASE_SECONDS} seconds.`;

/** Runs `ringlet bench` once. Without a load, it measures the capacity in a closed loop. */
async function runStep(
  given: OverloadArguments,
  workload: StepSetup['workload'],
  { load, capacity }: { load: number | null; capacity: number },
  signal: AbortSignal,
) {
  const { smoke, duration, capacityClients, memoryBudget, checkout = OWN_CHECKOUT } = given;
  const seconds = Math.min(duration, SIDE_PHASE_SECONDS);
  const rateAt = (factor: number) => Math.max(1, Math.round(factor * capacity));
  const step: StepSetup = { workload, memoryFile: path.join(createRoot('overload'), 'memory') };
  const events = [
    `0s rate ${rateAt(load ?? 0)}`,
    `${duration}s rate 0`,
    `${2 * duration}s rate ${rateAt(RECOVERY_LOAD)}`,
  ];
  const parameters = [
    ...['bench', '--json', '--workload', path.join(import.meta.dirname, 'workload.ts')],
    ...['--records', smoke ? 100 : 10_000, '--warmup', `${seconds}s`],
    ...['--duration', `${load ? 2 * duration + seconds : duration}s`],
    ...(memoryBudget === undefined ? [] : ['--memory-budget', memoryBudget]),
    ...(load
      ? ['--target', rateAt(RECOVERY_LOAD), ...events.flatMap((event) => ['--at', event])]
      : ['--clients', capacityClients]),
  ];
  const main = path.resolve(checkout, smoke ? 'lib/cli/main.ts' : 'dist/lib/cli/main.js');
  const env = { OVERLOAD_STEP: JSON.stringify(step) };
  const { stdout, stderr } = await runProgram(main, parameters.map(String), { env, signal });
  // The exit status does not decide, because a run in which every operation fails is a result too.
  if (!fs.existsSync(step.memoryFile) || stdout === '')
    throw new Error(`\`ringlet bench\` failed:\n${stderr}`);
  const run = JSON.parse(stdout) as PhaseReport & { timeline?: TimelineResults };
  const phases: readonly PhaseReport[] = run.timeline?.phases ?? [run];
  const { opsPerSecond, errors, errorsByCode, p50, p99 } = phases[0]!;
  const last = phases.at(-1)!;
  const rejected = errorsByCode.RINGLET_OVERLOADED ?? 0;
  return {
    ...{ workload, load, opsPerSecond, share: load ? opsPerSecond / capacity : 1, p50, p99 },
    ...{ rejected, failed: errors - rejected, errorsByCode, notStarted: run.notStarted },
    ...(JSON.parse(fs.readFileSync(step.memoryFile, 'utf8')) as StepPeaks),
    recovery: { errors: last.errors, p50: last.p50, p99: last.p99 },
  };
}

async function runOverload(given: OverloadArguments, signal: AbortSignal): Promise<void> {
  const output = createOutput(given.json === true);
  const print = (cells: string[]) => output.say(cells.map((cell) => cell.padStart(9)).join(' '));
  if (!given.smoke && given.checkout === undefined) await buildPackage(signal);
  const rows = [];
  for (const workload of given.workloads) {
    output.say(`\n${workload}`);
    print(HEAD);
    let capacity = 0;
    for (const load of [null, ...given.loads]) {
      const row = await runStep(given, workload, { load, capacity }, signal);
      const { p50, p99, errors } = row.recovery;
      if (load === null) capacity = row.opsPerSecond;
      rows.push(row);
      print([
        load ? `${load}×` : 'capacity',
        formatCount(row.opsPerSecond),
        `${Math.round(100 * row.share)}%`,
        ...[row.rejected, row.failed].map(formatCount),
        ...[row.p50, row.p99].map(formatLatency),
        ...[row.peakMiB, row.peakCallCount].map(formatCount),
        ...(load ? [formatLatency(p50), formatLatency(p99), formatCount(errors)] : []),
      ]);
    }
  }
  output.result({ rows });
}

const factors = (list: string) => list.split(',').map(positive(100));

await runCommand((signal) =>
  new Command('npm run bench -- overload')
    .description('Measure transactions that arrive faster than the cluster can commit them.')
    .addOption(
      new Option('--workloads <names...>', 'workloads to run')
        .choices(WORKLOADS)
        .default(WORKLOADS),
    )
    .option('--loads <list>', 'comma-separated multiples of the capacity', factors, [0.5, 2, 5])
    .option('--duration <seconds>', 'length of each step', positive(3600), 60)
    .option('--capacity-clients <count>', 'concurrency of the capacity run', integer(1, 65_536), 64)
    .option('--memory-budget <size>', 'memory budget of the cluster, such as 384MiB')
    .option('--checkout <dir>', 'measure another built checkout instead of this one')
    .addOption(
      new Option(
        '--smoke',
        'run briefly from the sources, only to check that the benchmark works',
      ).implies({ duration: 0.3, loads: [2], capacityClients: 4 }),
    )
    .option('--json', JSON_DESCRIPTION)
    .addHelpText('after', help)
    .action((given: OverloadArguments) => runOverload(given, signal)),
);
