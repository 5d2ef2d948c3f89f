/**
 * `npm run bench -- simulated`: checks the latency and the costs of maps in virtual time against saved baselines, or
 * compares virtual time with threads. Each run of `ringlet bench` has its own process.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { formatShare } from '../../lib/benchmarking/plan/descriptions.ts';
import type { PhaseReport } from '../../lib/benchmarking/run/measurement.ts';
import {
  type BaselineCheck,
  describeCheck,
} from '../../lib/benchmarking/verdicts/baseline/check.ts';
import { InputError } from '../../lib/terminal/exit.ts';
import { formatMs, formatTable } from '../../lib/terminal/output.ts';
import { positive, runCommand } from '../harness/command.ts';
import { OWN_CHECKOUT } from '../harness/package.ts';
import { markdownTable } from '../harness/page.ts';
import { runProgram } from '../harness/run-program.ts';
import { checkCosts, compareCosts, saveCosts } from './costs/gate.ts';
import { comparisons, gates } from './settings.ts';

interface SimulatedArguments {
  readonly accept?: boolean;
  readonly reason?: string;
  readonly checkout?: readonly string[];
  readonly againstThreads?: boolean;
  readonly duration: number;
}

type Result = PhaseReport &
  Record<string, unknown> & { baseline: BaselineCheck | null; passed: boolean };

/** The name of the cost gate, which is selected like a setting. */
const COSTS = 'costs';

/** The members of a result that a baseline needs. The others would only lengthen the files. */
const KEPT = ['format', 'environment', 'settings', 'metrics', 'workMetrics'];

async function bench(options: readonly string[], signal: AbortSignal): Promise<Result> {
  const main = path.join(OWN_CHECKOUT, 'lib/cli/main.ts');
  const { stdout, stderr } = await runProgram(main, ['bench', '--json', ...options], { signal });
  if (stdout === '') throw new Error(`\`ringlet bench\` failed:\n${stderr}`);
  return JSON.parse(stdout);
}

async function checkGate(name: string, accept: boolean, signal: AbortSignal): Promise<void> {
  const file = path.join(import.meta.dirname, 'baselines', `${name}.json`);
  const result = await bench(
    [...gates[name]!, '--simulated', ...(accept ? [] : ['--baseline', file])],
    signal,
  );
  if (!result.passed) process.exitCode = 1;
  else if (accept)
    fs.writeFileSync(
      file,
      `${JSON.stringify(Object.fromEntries(KEPT.map((key) => [key, result[key]])))}\n`,
    );
  const { p50, p99, errors, baseline, violations } = result;
  console.log(
    `${name}: p50 ${formatMs(p50)} ms, p99 ${formatMs(p99)} ms, ${errors} errors, ${result.passed ? 'passed' : `failed ${violations}`}`,
  );
  if (baseline?.passed !== false) return;
  const { headline, table } = describeCheck(baseline);
  console.log(
    [...formatTable(table), headline, 'If that is intended, run this command with --accept.'].join(
      '\n',
    ),
  );
}

async function compareWithThreads(
  names: readonly string[],
  seconds: number,
  signal: AbortSignal,
): Promise<void> {
  const rows: string[][] = [];
  for (const name of names) {
    const options = [
      ...comparisons[name]!,
      '--seed',
      '1',
      '--warmup',
      `${Math.min(3, seconds)}s`,
      '--duration',
      `${seconds}s`,
    ];
    const runs = [await bench(options, signal), await bench([...options, '--simulated'], signal)];
    const pairOf = (textOf: (run: Result) => string) => runs.map(textOf).join(' / ');
    const latencies = (['p50', 'p99'] as const).flatMap((percentile) =>
      ['READ', 'UPDATE'].map((kind) =>
        pairOf(({ byOperation }) => formatMs(byOperation[kind]![percentile])),
      ),
    );
    rows.push([
      name,
      ...latencies,
      pairOf(({ consistency }) => formatShare(consistency!.staleShare)),
    ]);
  }
  const head = [
    'Threads / virtual time',
    'Read p50',
    'Update p50',
    'Read p99',
    'Update p99',
    'Stale reads',
  ];
  console.log(markdownTable(head, rows).join('\n'));
}

/** Parses `--checkout`. Costs are measured with the sources, so the checkout needs no build. */
function addSources(directory: string, earlier: readonly string[] = []): readonly string[] {
  if (['lib/index.ts', 'node_modules'].every((name) => fs.existsSync(path.join(directory, name))))
    return [...earlier, directory];
  throw new InvalidArgumentError('Expected a checkout in which `npm ci` has been run.');
}

await runCommand((signal) =>
  new Command('npm run bench -- simulated')
    .description(
      'Check the latency and the costs of maps in virtual time against the saved baselines.',
    )
    .argument(
      '[names...]',
      `parts of the names of the settings to run, or "${COSTS}" (default: all)`,
    )
    .option('--accept', 'replace the baselines')
    .option('--reason <text>', 'the reason for accepting higher costs, which the baseline records')
    .addOption(
      new Option(
        '--checkout <dir>',
        'instead, compare the costs with another checkout (repeatable)',
      )
        .argParser(addSources)
        .conflicts(['accept', 'againstThreads']),
    )
    .option('--against-threads', 'instead, compare other settings in virtual time and on threads')
    .option('--duration <seconds>', 'length of each run of that comparison', positive(3600), 20)
    .action(async (parts: string[], given: SimulatedArguments) => {
      if (given.reason !== undefined && !given.accept)
        throw new InputError('--reason needs --accept.');
      const all = given.againstThreads ? Object.keys(comparisons) : [COSTS, ...Object.keys(gates)];
      const names = all.filter(
        (name) => parts.length === 0 || parts.some((part) => name.includes(part)),
      );
      if (names.length === 0)
        throw new Error(`No setting has such a name. The names are: ${all.join('; ')}.`);
      if (given.againstThreads) return compareWithThreads(names, given.duration, signal);
      if (given.checkout) return compareCosts(given.checkout, signal);
      for (const name of names) {
        if (name !== COSTS) await checkGate(name, given.accept === true, signal);
        else await (given.accept ? saveCosts(given.reason ?? '', signal) : checkCosts(signal));
      }
    }),
);
