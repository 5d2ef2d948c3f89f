/**
 * The benchmark `npm run bench -- peers`, which compares Ringlet with other stores. The stores run
 * one at a time on the same machine, with the same keys, values and number of operations in flight.
 * Results are medians across the rounds.
 */
import os from 'node:os';
import { Command, InvalidArgumentError, Option } from 'commander';
import { messageOf } from '../../lib/core/errors.ts';
import { ExitStatus, listenForInterrupts } from '../../lib/terminal/exit.ts';
import { integer } from '../../lib/terminal/options.ts';
import { createOutput, formatCount, formatTable, plural } from '../../lib/terminal/output.ts';
import { positive, readArguments } from '../harness/command.ts';
import { goalTable } from '../harness/goals.ts';
import type { Measurement } from '../harness/measurement.ts';
import { IN_FLIGHT } from '../harness/phase.ts';
import { describeEnvironment } from '../harness/results.ts';
import { runTrial } from '../harness/trial.ts';
import { peers, ringlets, type Store } from './peers.ts';
import { findAbsent } from './presence.ts';
import { checkRatios, checkServe, checkTesting, ratiosOf, rowsOf, rowTable } from './report.ts';

/**
 * The default key count is lower than in the standard suite, because some stores would otherwise
 * take minutes to load in every round.
 */
const KEY_COUNT = 50_000;

interface PeersArguments {
  readonly peers: readonly string[];
  readonly seconds: number;
  readonly rounds: number;
  readonly keys: number;
  readonly json: boolean;
}

const help = `
The stores run one at a time on this machine, with the same keys and values.
Each figure is the median of the rounds. To compare Ringlet with SQLite, Redis
and etcd, use "npm run bench -- ycsb".

Server executables are looked up on the PATH. To use others, set REDIS_SERVER or
NATS_SERVER to their paths. Servers listen on the loopback interface and use
temporary directories. If a server is not installed, its store is skipped, and
the command prints how to install it. Missing client libraries are installed
from npm into bench/peers.`;

function parsePeers(text: string): string[] {
  const names = text.split(',');
  const unknown = names.find((name) => !Object.hasOwn(peers, name));
  if (unknown === undefined) return [...new Set(names)];
  const known = Object.keys(peers).join(', ');
  throw new InvalidArgumentError(`Unknown store '${unknown}'. Expected one or more of ${known}.`);
}

function parseArguments(): PeersArguments {
  const command = new Command('npm run bench -- peers')
    .description("Compare Ringlet's throughput, latency and CPU time with those of other stores.")
    .addOption(
      new Option(
        '--peers <names>',
        `comma-separated stores to compare with: ${Object.keys(peers).join(', ')}`,
      )
        .argParser(parsePeers)
        .default(Object.keys(peers), 'all'),
    )
    .option(
      '--seconds <count>',
      'duration of each workload in a round, in seconds',
      positive(3600),
      3,
    )
    .option('--rounds <count>', 'number of rounds', integer(1, 100), 3)
    .option('--keys <count>', 'number of keys', integer(1000, 10_000_000), KEY_COUNT)
    .option('--json', 'print the result as one JSON object', false)
    .addHelpText('after', help);
  return readArguments(command);
}

/** Returns a one-line summary of a trial's error, whose message may contain a stack trace. */
function reasonOf(error: unknown): string {
  const message = messageOf(error);
  return /^\w*Error\b.*$/m.exec(message)?.[0] ?? message;
}

const { json, keys, seconds, rounds, ...given } = parseArguments();
const output = createOutput(json);
const signal = listenForInterrupts();
const chosen = Object.fromEntries(given.peers.map((name) => [name, peers[name]!]));
const absent = findAbsent(chosen, output.remark);
const present = given.peers.filter((name) => !absent.has(name));
const stores = [...ringlets, ...present.flatMap((name) => peers[name]!.stores)];
const measurements = new Map<Store, Measurement[]>(stores.map((store) => [store, []]));
const [loadAverage] = os.loadavg();

if (present.some((name) => peers[name]!.isCommand)) {
  await runTrial({ file: '../macro/build.ts', options: {} }, signal);
}

for (let number = 1; number <= rounds; number++) {
  for (const [store, own] of measurements) {
    const { name, file, options } = store;
    try {
      own.push(...(await runTrial({ file, options: { keys, seconds, ...options } }, signal)));
      if (!json) output.remark(`round ${number} of ${rounds}: ${name}`);
    } catch (error) {
      if (signal.aborted) process.exit(ExitStatus.Interrupted);
      output.remark(`round ${number} of ${rounds}: ${name} failed: ${reasonOf(error)}`);
      process.exitCode = ExitStatus.Failed;
    }
  }
}

const rows = [...measurements].flatMap(([store, own]) => rowsOf(store, own));
const ratio = ratiosOf(rows, false);
const steadyRatio = ratiosOf(rows, true);
const goals = [...checkRatios(ratio, steadyRatio), ...checkServe(rows), ...checkTesting(rows)];
const cores = os.availableParallelism();
for (const line of [...rowTable(rows), '', ...formatTable(goalTable(goals)), '']) output.say(line);
for (const [name, reason] of absent) output.say(`Skipped ${name}. ${reason}`);
for (const { name, workload, failedCount } of rows) {
  if (failedCount > 0)
    output.say(`${name}, ${workload}: ${plural(failedCount, 'failed operation')}`);
}
output.say(
  `Measured with ${formatCount(keys)} keys of 16 bytes, values of 100 bytes and up to ${IN_FLIGHT} operations in flight. Figures are medians of ${plural(rounds, 'round')}. ` +
    `The machine has ${plural(cores, 'core')}, and its load average before the run was ${loadAverage!.toFixed(1)}.`,
);
output.result({
  ratio,
  steadyRatio,
  goals,
  absent: Object.fromEntries(absent),
  ...describeEnvironment(),
  rounds,
  seconds,
  keys,
  cores,
  loadAverage,
  rows,
});
