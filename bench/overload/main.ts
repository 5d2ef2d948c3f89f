/**
 * `npm run bench -- overload`: measures the capacity for a kind of transaction with `ringlet bench`, and
 * then offers multiples of that rate. Each step has its own process and cluster.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { Command, Option } from 'commander';
import type { PhaseReport } from '../../lib/benchmarking/engine/run/measurement.ts';
import { formatLatency } from '../../lib/terminal/latencies.ts';
import { integer, JSON_DESCRIPTION } from '../../lib/terminal/options.ts';
import { createOutput, formatCount } from '../../lib/terminal/output.ts';
import { positive, runCommand } from '../harness/command.ts';
import { buildPackage, OWN_CHECKOUT } from '../harness/package.ts';
import { createRoot } from '../stages/comparison.ts';
import type { Aftermath, StepSetup } from './workload.ts';

interface OverloadArguments {
  readonly workloads: readonly StepSetup['workload'][];
  readonly loads: readonly number[];
  readonly duration: number;
  readonly clients: number;
  readonly capacityClients: number;
  readonly checkout?: string;
  readonly smoke?: boolean;
  readonly json?: boolean;
}

const WORKLOADS = ['transfers', 'bookings'];
/** The warm-up and the recovery each take this long, unless the duration is shorter. */
const SIDE_PHASE_SECONDS = 10;
const RECOVERY_LOAD = 0.5;

const HEAD = [
  ...['load', 'ok/s', 'share', 'rejected', 'failed', 'unsent', 'p50 ms', 'p99 ms', 'peak MiB'],
  ...['then p50', 'then p99', 'then err'],
];

const help = `
"ok/s" counts the successful operations, including the time that the queue needs
to drain, and "share" compares them with the capacity. "rejected" counts
RINGLET_OVERLOADED, and "failed" all other errors. Nothing is retried. "unsent"
operations were due but never started, because all clients or their thread were
busy. Latencies are those of successes, from the time when they were due.

The "then" columns show the same cluster at half of its capacity, for up to
${SIDE_PHASE_SECONDS} seconds after the queue has drained.`;

/** Runs `ringlet bench` once. Without a load, it measures the capacity in a closed loop. */
async function runStep(
  given: OverloadArguments,
  workload: StepSetup['workload'],
  { load, capacity }: { load: number | null; capacity: number },
  signal: AbortSignal,
) {
  const { smoke, duration, clients, capacityClients, checkout = OWN_CHECKOUT } = given;
  const seconds = Math.min(duration, SIDE_PHASE_SECONDS);
  const rateAt = (factor: number) => Math.max(1, Math.round(factor * capacity));
  const step: StepSetup = {
    workload,
    warmUp: { seconds, clients: capacityClients, targetPerSecond: null },
    recovery: { seconds: load ? seconds : 0, clients, targetPerSecond: rateAt(RECOVERY_LOAD) },
    resultFile: path.join(createRoot('overload'), 'aftermath.json'),
  };
  const parameters = [
    path.resolve(checkout, smoke ? 'lib/cli/main.ts' : 'dist/lib/cli/main.js'),
    ...['bench', '--json', '--workload', path.join(import.meta.dirname, 'workload.ts')],
    ...['--records', smoke ? 100 : 10_000, '--warmup', 0, '--duration', `${duration}s`],
    ...(load ? ['--clients', clients, '--target', rateAt(load)] : ['--clients', capacityClients]),
  ];
  const child = spawn(process.execPath, parameters.map(String), {
    env: { ...process.env, OVERLOAD_STEP: JSON.stringify(step) },
    signal,
  });
  const [json, log] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'exit'),
  ]);
  // The exit status does not decide, because a run in which every operation fails is a result too.
  if (!fs.existsSync(step.resultFile)) throw new Error(`\`ringlet bench\` failed:\n${log}`);
  const run = JSON.parse(json) as PhaseReport;
  const { errors, errorsByCode, notStarted, p50, p99 } = run;
  const opsPerSecond = (run.operations - errors) / Math.max(duration, run.seconds);
  const rejected = errorsByCode.RINGLET_OVERLOADED ?? 0;
  return {
    ...{ workload, load, opsPerSecond, share: load ? opsPerSecond / capacity : 1, p50, p99 },
    ...{ seconds: run.seconds, rejected, failed: errors - rejected, errorsByCode, notStarted },
    ...(JSON.parse(fs.readFileSync(step.resultFile, 'utf8')) as Aftermath),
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
        ...[row.rejected, row.failed, row.notStarted].map(formatCount),
        ...[row.p50, row.p99].map(formatLatency),
        formatCount(row.peakMiB),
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
    .option('--clients <count>', 'maximum operations in flight', integer(1, 65_536), 65_536)
    .option('--capacity-clients <count>', 'concurrency of the capacity run', integer(1, 65_536), 64)
    .option('--checkout <dir>', 'measure another built checkout instead of this one')
    .addOption(
      new Option(
        '--smoke',
        'run briefly from the sources, only to check that the benchmark works',
      ).implies({ duration: 0.2, loads: [2], capacityClients: 4 }),
    )
    .option('--json', JSON_DESCRIPTION)
    .addHelpText('after', help)
    .action((given: OverloadArguments) => runOverload(given, signal)),
);
