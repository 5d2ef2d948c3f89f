/**
 * Defines the subcommands and options of `ringlet`. The longer help texts are in `lib/cli/help.ts`.
 * Each command is implemented in a file of the same name, such as `lib/cli/export.ts`, which is
 * loaded only when the command runs.
 */

import { type Command, CommanderError, Help, Option } from 'commander';
import { applyHeapLimit } from '../../workers/system/heap-limit.ts';
import { packageVersion } from '../../workers/system/version.ts';
import { experiments } from '../benchmarking/paper/experiments.ts';
import { isRingletError, stacksOf } from '../core/errors.ts';
import { DYNAMO_PORT, PAGE_PORT, REDIS_PORT } from '../emulators/ports.ts';
import { durationMs, durationSeconds } from '../terminal/duration.ts';
import {
  continueWithoutStdout,
  ExitStatus,
  errorLine,
  exitStatusOf,
  finishCommand,
  listenForInterrupts,
  OutputClosedError,
} from '../terminal/exit.ts';
import { HELP_COLUMNS } from '../terminal/help-format.ts';
import { checkPathArguments } from '../terminal/local-paths.ts';
import { type MemoryArguments, memoryBudgetOption, parseSize } from '../terminal/memory-option.ts';
import {
  addClusterOptions,
  addClusterOptionsWithoutData,
  addServeClusterOptions,
  addValue,
  integer,
  JSON_DESCRIPTION,
  number,
  parseReplication,
  partitionsOption,
  quickCloseOption,
  splitList,
} from '../terminal/options.ts';
import { createOutput } from '../terminal/output.ts';
import { parsePointInTime } from '../terminal/point-in-time.ts';
import { RingletCommand } from '../terminal/ringlet-command.ts';
import type { Terminal } from '../terminal/with-cluster.ts';
import { addLocationOption, addZonesOption } from '../terminal/zones.ts';
import { benchHelp } from './bench-help.ts';
import { addBenchOptions, addModuleSearchOptions, simDefaults } from './bench-options.ts';
import * as help from './help.ts';

/**
 * Runs a command line and sets the exit status of the process.
 * @param args The arguments after `ringlet`.
 */
export async function runCommandLine(args: readonly string[]): Promise<void> {
  applyHeapLimit();
  const signal = listenForInterrupts();
  let status: ExitStatus = ExitStatus.Ok;
  const onStatus = (result: ExitStatus) => {
    status = result;
  };
  const program = createProgram({ signal, onStatus });
  try {
    await program.parseAsync(args, { from: 'user' });
  } catch (error) {
    status = statusAfter(error);
  }
  await finishCommand(status);
}

/**
 * Prints the error that stopped a command, unless Commander has printed it, and returns the exit
 * status.
 */
export function statusAfter(error: unknown): ExitStatus {
  if (error instanceof CommanderError) {
    return error.exitCode === 0 ? ExitStatus.Ok : ExitStatus.BadInput;
  }
  if (!(error instanceof OutputClosedError)) process.stderr.write(`${errorLine(error)}\n`);
  const status = exitStatusOf(error);
  // An error that is neither a RingletError nor bad input is a bug, so its stack trace is printed.
  const isBug = status === ExitStatus.Failed && !isRingletError(error);
  if (isBug && error instanceof Error) process.stderr.write(`${stacksOf(error)}\n`);
  return status;
}

const SEED_MAX = Number.MAX_SAFE_INTEGER;

// The parsers for option values that several commands share.
const seed = integer(0, SEED_MAX);
const port = integer(0, 65_535);
const interval = durationMs('1s', '9999d');
const timeoutMs = durationMs('0ms', '1h', 'ms');
const delayMs = durationMs('0ms', '1m', 'ms');
const fraction = number(0, 1);

const HOST_DESCRIPTION =
  'address of the DynamoDB and Redis servers, which then accept all users (default: localhost, and on Linux only you and root)';
const REPLICATION_CHANGE_DESCRIPTION =
  'accept an N other than that of the data directory; its maps then fail, and bucket reads can miss keys';
const PAGE_DESCRIPTION = 'also serve the web UI on localhost (default port: any free port)';
const RUNNING_DATA_DESCRIPTION = 'data directory of the running cluster (required)';
const FAULT_SEED_DESCRIPTION = 'random seed that selects the requests that get faults';
const HELP_COMMAND = ['help [command]', 'Show the help of a command'] as const;

/** These commands print only their status, so they keep working if stdout is closed or full. */
const statusOnlyCommands = new Set(['backup', 'restore', 'import', 'move', 'page', 'serve']);

/**
 * The implementation of a command. Its last two arguments are the parsed options and the terminal.
 */
type RunCommand = (...args: never[]) => Promise<ExitStatus>;

interface ProgramContext {
  readonly signal: AbortSignal;
  readonly onStatus: (status: ExitStatus) => void;
}

function createProgram({ signal, onStatus }: ProgramContext): Command {
  /**
   * Creates the Commander action of a command. `load` imports the command's file when the action
   * runs.
   */
  const run =
    (load: () => Promise<RunCommand>) =>
    async (...parsed: unknown[]): Promise<void> => {
      // Commander passes the `Command` object as the last argument, which the implementation does
      // not need.
      const args = parsed.slice(0, -1);
      if (statusOnlyCommands.has((parsed.at(-1) as Command).name())) continueWithoutStdout();
      const { json = false, memoryBudget } = args.at(-1) as MemoryArguments & {
        readonly json?: boolean;
      };
      const terminal: Terminal = { output: createOutput(json), signal, memoryBudget };
      const command = await load();
      onStatus(await command(...([...args, terminal] as never[])));
    };
  const program = new RingletCommand('ringlet')
    .enablePositionalOptions()
    .description(help.programHelp.description)
    .version(packageVersion, '-v, --version', 'print the version number')
    .helpOption('-h, --help', 'show this help')
    .configureHelp({
      helpWidth: HELP_COLUMNS,
      // The list of commands shows only their names, because each command's own help shows its
      // arguments.
      subcommandTerm: (command) => command.name(),
      // The default of a repeatable option is an empty array, which is not worth showing in the
      // help.
      optionDescription: (option) =>
        new Help().optionDescription(option).replace(' (default: [])', ''),
    })
    .addHelpText('beforeAll', rejectUnknownCommand)
    .addHelpText('after', help.programHelp.details)
    .hook('preAction', (_, command) => checkPathArguments(command))
    .exitOverride();

  program.commandsGroup('Run, benchmark and test with a cluster:');

  const tour = addCommand(program, 'tour', help.tourHelp)
    .option('--seconds <seconds>', 'duration of the tour', durationSeconds('1s', '1h'), 18)
    .option('--clients <count>', 'number of concurrent clients', integer(1, 1024), 32)
    .action(run(async () => (await import('./tour.ts')).tour));
  addClusterOptions(tour, '2');

  const start = addCommand(program, 'start', help.startHelp)
    .addOption(new Option('--map <name>', 'map that commands read and write').conflicts('bucket'))
    .option('--bucket <name>', 'bucket that commands read and write')
    .addOption(new Option('--strict-mode').hideHelp())
    .option('--no-history', 'do not record requests for `explain`, which slows a busy cluster down')
    .option(
      '--port [port]',
      `also serve the DynamoDB API on localhost; 0 picks a free port (default port: ${DYNAMO_PORT})`,
      port,
    )
    .option(
      '--redis-port [port]',
      `also serve the Redis protocol on localhost; 0 picks a free port (default port: ${REDIS_PORT})`,
      port,
    )
    .option('--host <address>', HOST_DESCRIPTION)
    .option('--page [port]', PAGE_DESCRIPTION, port)
    .addOption(
      new Option(
        '--background',
        'run the cluster in a background process, and return when it is ready; requires --data',
      ).conflicts(['map', 'bucket']),
    )
    .hook('preAction', omitDefaultDurability)
    .action(run(async () => (await import('./start.ts')).start));
  addLocationOption(addClusterOptions(start), 'the servers and the REPL')
    .option('--allow-replication-change', REPLICATION_CHANGE_DESCRIPTION)
    .addOption(partitionsOption())
    .addOption(quickCloseOption());

  addCommand(program, 'ctl', help.ctlHelp)
    .argument('[command...]', 'REPL command and its arguments (default: read commands from stdin)')
    .requiredOption('--data <dir>', RUNNING_DATA_DESCRIPTION)
    .addOption(
      new Option('--map <name>', 'map that commands read and write (default: entries)').conflicts(
        'bucket',
      ),
    )
    .option('--bucket <name>', 'bucket that commands read and write')
    .option('--location <zone|node>', 'zone or node from which commands read and write')
    .addOption(new Option('--strict-mode').hideHelp())
    .option('--json', JSON_DESCRIPTION)
    .action(run(async () => (await import('./ctl.ts')).ctl));

  addCommand(program, 'stop', help.stopHelp)
    .requiredOption('--data <dir>', RUNNING_DATA_DESCRIPTION)
    .option('--json', JSON_DESCRIPTION)
    .action(run(async () => (await import('./stop.ts')).stop));

  const bench = addBenchOptions(addCommand(program, 'bench', benchHelp)).action(
    run(async () => (await import('./bench.ts')).bench),
  );
  addClusterOptions(bench);

  const sim = addCommand(program, 'sim', help.simHelp)
    .argument('[module]', 'a workload module, as for `ringlet bench --workload`')
    .option('--workload <module>', 'the same as that argument')
    .option('--json', JSON_DESCRIPTION)
    .optionsGroup('Options of the search:')
    .option(
      '--seeds <count>',
      `run this many consecutive seeds (default: ${simDefaults.seeds})`,
      integer(1, SEED_MAX),
    )
    .option('--from <seed>', 'first seed (default: 0)', seed)
    .option('--jobs <count>', 'number of threads (default: one per core)', integer(1, 256))
    .option('--seed <number>', 'run only this seed, and do not shrink its failure', seed)
    .option('--shrink', 'with --seed, search for the smallest run that fails in the same way')
    .option('--no-shrink', 'report the first failure as it is')
    .action(run(async () => (await import('./sim.ts')).sim));
  addModuleSearchOptions(sim);

  addCommand(program, 'page', help.pageHelp)
    .option('--port <number>', 'port to listen on; 0 picks a free port', port, PAGE_PORT)
    .option('--out <dir>', 'write the web UI to this directory as static files, and exit')
    .action(run(async () => (await import('./page.ts')).page));

  program.commandsGroup('Test DynamoDB and Redis code:');

  const serve = addCommand(program, 'serve', help.serveHelp)
    .option('--port <number>', 'DynamoDB port; 0 picks a free port', port, DYNAMO_PORT)
    .option(
      '--redis-port <number>',
      `Redis port (default: ${REDIS_PORT}, or a free port if ${REDIS_PORT} is in use or --port is 0)`,
      port,
    )
    .option('--host <address>', HOST_DESCRIPTION)
    .option('--data <dir>', 'data directory (default: a temporary directory, deleted on exit)')
    .addOption(new Option('--memory', 'keep all data in memory, which is faster').conflicts('data'))
    .addOption(
      new Option(
        '--redis-reads <mode>',
        'whether Redis reads return the last write, or the possibly stale value of any replica',
      )
        .choices(['last', 'any'])
        .default('last'),
    )
    .addOption(
      new Option(
        '--like <server>',
        'server to imitate; "alternator" rejects the features that ScyllaDB Alternator does not support',
      )
        .choices(['dynamodb', 'alternator'])
        .default('dynamodb'),
    )
    .option(
      '--request-timeout-ms <ms>',
      'fail a request if the nodes do not respond within this time (default: 20000)',
      timeoutMs,
    )
    .option(
      '--control-timeout-ms <ms>',
      'fail at startup if the nodes make no progress for this long (default: 20000)',
      timeoutMs,
    )
    .option('--page [port]', PAGE_DESCRIPTION, port);
  addServeClusterOptions(serve)
    .optionsGroup('Fault injection options:')
    .option(
      '--stale-reads <fraction>',
      'fraction of reads that may return stale data; affects reads without ConsistentRead, and Redis reads with --redis-reads any',
      fraction,
    )
    .option('--throttled <fraction>', 'fraction of requests that are throttled', fraction)
    .option(
      '--burst-seconds <seconds>',
      'enforce table throughput, with this many seconds of burst capacity (default: throughput is not enforced)',
      durationSeconds('0s', '5m'),
    )
    .option(
      '--lost-answers <fraction>',
      'fraction of writes that are applied but return HTTP 500',
      fraction,
    )
    .option('--partial-batches <fraction>', 'fraction of batch items left unprocessed', fraction)
    .option(
      '--small-pages <fraction>',
      'fraction of Query and Scan pages that end after one item',
      fraction,
    )
    .option('--conflicts <fraction>', 'fraction of transactions that conflict', fraction)
    .option(
      '--partial-transactions <fraction>',
      'fraction of transactions whose writes become visible one at a time',
      fraction,
    )
    .option('--retries-succeed', 'let a request succeed when it is retried after an injected fault')
    .option('--latency-ms <ms>', 'delay of each message between nodes', delayMs)
    .option(
      '--index-lag-ms <ms>',
      'delay before a write appears in global secondary indexes',
      delayMs,
    )
    .option('--table-lag-ms <ms>', 'delay before a new table can be used', delayMs)
    .option(
      '--expiry-lag-ms <ms>',
      'delay before an item is deleted after its TTL expires (default: about 1000)',
      durationMs('0ms', '7d', 'ms'),
    )
    .option('--killed <nodes>', 'comma-separated nodes or zones to kill, such as b,c', splitList)
    .option('--cut-off <nodes>', 'comma-separated nodes to partition from the others', splitList)
    .option('--seed <number>', FAULT_SEED_DESCRIPTION, seed, 1)
    .action(run(async () => (await import('./serve.ts')).serveCluster));

  addCommand(program, 'try', help.tryHelp)
    .argument('<command...>', 'command that runs your tests, such as npm test')
    .option('--only <faults>', 'inject only these comma-separated faults (see below)', splitList)
    .option(
      '--mixed <count>',
      'number of extra runs with a random combination of faults (default: 0, or 3 with --only mixed)',
      integer(0, 1000),
    )
    .option('--seed <number>', FAULT_SEED_DESCRIPTION, seed, 1)
    .option(
      '--timeout <seconds>',
      'time limit for each run (default: 10 times the duration of the run without faults, at least 60)',
      durationSeconds('1s', '1d'),
    )
    .option(
      '--budget <time>',
      'time limit for all runs together, such as 90s or 10m; reports what was found until then',
      interval,
    )
    .option('--test <name>', 'test only the test with this full name, as a bug report shows it')
    .option('--test-file <file>', 'run only this test file')
    .option(
      '--test-code <path>',
      'treat this directory, file or glob pattern as test code, or with a leading ! as application code; repeatable',
      addValue,
      [],
    )
    .option('--baseline <file>', 'do not fail for the findings that this file accepts')
    .option(
      '--update-baseline',
      'accept all current findings, by writing them to the --baseline file',
    )
    .addOption(
      new Option('--fail-on <severity>', 'lowest severity of a new finding that fails the command')
        .choices(['error', 'warning', 'note'])
        .default('error'),
    )
    .option('--sarif <file>', 'write the findings to this file in SARIF 2.1.0')
    .option('--annotations', 'print GitHub annotations (default: in GitHub Actions)')
    .option('--no-annotations', 'print no GitHub annotations')
    .option('--logs <dir>', 'directory for logs and reports (default: a temporary directory)')
    .option(
      '--port <number>',
      `DynamoDB port (default: ${DYNAMO_PORT}, or a free port if that one is in use)`,
      port,
    )
    .option('--redis-port <number>', 'Redis port; 0 picks a free port', port, 0)
    .option('--json', JSON_DESCRIPTION)
    .passThroughOptions()
    .action(run(async () => (await import('./try.ts')).tryCommand));

  program.commandsGroup('Manage data:');

  addCommand(program, 'backup', help.backupHelp)
    .argument('<dir>', 'data directory to copy')
    .argument(
      '<target>',
      'new or empty directory for the backup; with --keep or --follow, the directory that holds all backups',
    )
    .option(
      '--keep <count>',
      'write each backup to a timestamped subdirectory of <target>, and keep only the newest <count> of this cluster',
      integer(1, 100_000),
    )
    .option('--follow', 'keep running, and copy changes to <target>/latest every second')
    .option(
      '--every <interval>',
      'time between restore points, such as 90s, 15m, 1h or 7d; requires --follow and --keep (default: 1h)',
      interval,
    )
    .option('--json', `${JSON_DESCRIPTION}; with --follow, print one object per event`)
    .addOption(memoryBudgetOption().conflicts('follow'))
    .action(run(async () => (await import('./backup.ts')).backup));

  addCommand(program, 'restore', help.restoreHelp)
    .argument('<source>', 'a backup, or a directory of scheduled or continuous backups')
    .argument('[dir]', 'data directory to restore into; required without --list')
    .option('--at <time>', 'use the last backup at or before this time', (text) => ({
      text,
      time: parsePointInTime(text),
    }))
    .option('--list', 'list the backups, newest first, and restore nothing')
    .option('--json', JSON_DESCRIPTION)
    .action(run(async () => (await import('./restore.ts')).restore));

  addCommand(program, 'export', help.exportHelp)
    .argument(
      '<dir>',
      'data directory; if another process has locked it, a temporary copy is exported',
    )
    .argument(
      '[file]',
      'output file, which must not exist yet and is created when the export has finished (default: stdout)',
    )
    .option(
      '--full',
      'add lines without a key, so that an import detects truncation and restores the indexes of empty maps',
    )
    .option('--bucket <name>', 'export only this bucket; repeatable', addValue, [])
    .option('--map <name>', 'export only this map; repeatable', addValue, [])
    .option(
      '--allow-empty',
      'accept an empty --map or --bucket that resembles another, or --dynamodb without tables',
    )
    .option(
      '--replication <n,r,w>',
      'read only r of the n replicas of each key, so that a node with lost files does not prevent the export; w is ignored (default: read all replicas)',
      parseReplication,
    )
    .addOption(
      new Option(
        '--dynamodb <dir>',
        'export the tables of "ringlet serve" to this directory instead, in the format of DynamoDB\'s import from S3',
      ).conflicts(['full', 'bucket', 'map', 'replication']),
    )
    .addOption(memoryBudgetOption())
    .action(run(async () => (await import('./export.ts')).exportDirectory));

  const importCommand = addCommand(program, 'import', help.importHelp)
    .argument(
      '<dir>',
      'data directory, which no other process may have locked; it is created if it does not exist',
    )
    .argument('[file]', 'input file, or the directory of a DynamoDB export to S3 (default: stdin)')
    .option('--skip-bad', 'skip invalid lines instead of stopping at the first')
    .option(
      '--no-check-encoding',
      "accept values of another encoding and keys of another type than their map's",
    )
    .option(
      '--table <name>',
      'for a DynamoDB export: the table to import into (default: the name in the export)',
    )
    .option(
      '--keys <names>',
      "for a DynamoDB export: the table's partition key and optional sort key, such as customer,day",
      splitList,
    )
    .hook('preAction', omitDefaultDurability)
    .action(run(async () => (await import('./import.ts')).importDirectory));
  addZonesOption(addClusterOptionsWithoutData(importCommand))
    .option('--allow-replication-change', REPLICATION_CHANGE_DESCRIPTION)
    .addOption(partitionsOption())
    .option(
      '--max-value-size <size>',
      'size limit of a value, if the application has raised limits.valueBytesMax (default: 8MiB)',
      parseSize,
    );

  addCommand(program, 'move', help.moveHelp)
    .argument('[names...]', 'tables to migrate, or maps with --maps')
    .requiredOption(
      '--to <target>',
      'URL of the target server; with --maps, a data directory or the URL of a table (required)',
    )
    .option(
      '--from <source>',
      'URL of the source server; with --maps, a data directory or the URL of a table',
      `http://127.0.0.1:${DYNAMO_PORT}`,
    )
    .addOption(
      new Option(
        '--data <dir>',
        'read from this data directory of "ringlet serve" instead of from a server',
      ).conflicts('from'),
    )
    .option('--all', 'migrate all tables')
    .option('--maps', 'migrate Ringlet maps instead of tables')
    .option(
      '--quiet <seconds>',
      'start the final comparison when the source has had no writes for this long',
      durationSeconds('0s', '1d'),
      5,
    )
    .option('--replace', 'allow a target that is not empty, and overwrite or delete its items')
    .option(
      '--progress <file>',
      'checkpoint file from which an interrupted migration resumes',
      'ringlet-move.json',
    )
    .option('--json', JSON_DESCRIPTION)
    .addOption(memoryBudgetOption())
    .action(run(async () => (await import('./move.ts')).move));

  addCommand(program, 'inspect', help.inspectHelp)
    .argument('<dir>', 'data directory, which may be in use')
    .option('--json', JSON_DESCRIPTION)
    .action(run(async () => (await import('./inspect.ts')).inspect));

  addCommand(program, 'recover', help.recoverHelp)
    .argument('<dir>', 'data directory of the cluster')
    .option(
      '--folder <node=path>',
      'move a node to another directory, together with any files that it still has; repeatable',
      addValue,
      [],
    )
    .option('--yes', 'do not ask for confirmation')
    .option('--json', JSON_DESCRIPTION)
    .addOption(memoryBudgetOption())
    .action(run(async () => (await import('./recover.ts')).recover));

  program.commandsGroup('Study the design:');

  const paper = addCommand(program, 'paper', help.paperHelp).helpCommand(...HELP_COMMAND);
  for (const experiment of experiments) {
    addCommand(paper, experiment.name, help.experimentHelp(experiment))
      .option('--out <dir>', 'directory for the CSV file and the chart', 'ringlet-paper')
      .option('--seed <number>', 'seed for all random choices', seed, 1)
      .option('--json', JSON_DESCRIPTION)
      .action(run(async () => (await import('./paper.ts')).paper.bind(null, experiment)));
  }

  return program.commandsGroup('Get help:').helpCommand(...HELP_COMMAND);
}

function addCommand(parent: Command, name: string, texts: help.CommandHelp): Command {
  return parent
    .command(name)
    .summary(texts.summary)
    .description(texts.description)
    .addHelpText('after', texts.details);
}

/**
 * Reports an unknown command in `ringlet no-command --help`, for which Commander would print the
 * general help. Parsing the word alone makes Commander report the error.
 */
function rejectUnknownCommand({ command }: { readonly command: Command }): string {
  const word = command.args.find((one) => one !== 'help' && !one.startsWith('-'));
  if (word !== undefined && command.commands.length > 0) command.parse([word], { from: 'user' });
  return '';
}

/** Lets a command join an application with a weaker durability, unless `--durability` is given. */
function omitDefaultDurability(command: Command): void {
  if (command.getOptionValueSource('durability') === 'default')
    command.setOptionValue('durability', undefined);
}
