/**
 * The commands of `ringlet`, with their options and help texts. The file that runs a command has its name, such as
 * `lib/cli/export.ts` for `ringlet export`, and is loaded only when the command is called.
 */
import { Command, CommanderError, Help, Option } from 'commander';
import { readVersion } from '../../workers/system/version.ts';
import { isRingletError } from '../errors.ts';
import { DYNAMO_PORT, PAGE_PORT, REDIS_PORT } from '../serve/ports.ts';
import { experiments } from './paper/experiments.ts';
import {
  ExitStatus,
  errorLine,
  exitStatusOf,
  listenForInterrupts,
  OutputClosedError,
} from './terminal/exit.ts';
import {
  addClusterOptions,
  addClusterOptionsWithoutFolder,
  addValue,
  number,
  parseComparison,
  parseInterval,
  parseReplication,
  parseShare,
  splitList,
  whole,
} from './terminal/options.ts';
import { createOutput } from './terminal/output.ts';
import type { Terminal } from './terminal/with-cluster.ts';

/** Runs a command line and sets the exit status of the process. @param args The words after `ringlet`. */
export async function runCommandLine(args: readonly string[]): Promise<void> {
  const signal = listenForInterrupts();
  let status: ExitStatus = ExitStatus.Ok;
  // The help of `sim` lists what a seed decides. No other command needs the simulator for its help.
  const simHelp = args.includes('sim') ? (await import('./sim/help.ts')).simHelp() : '';
  const onStatus = (result: ExitStatus) => {
    status = result;
  };
  const program = createProgram({ signal, onStatus, simHelp });
  try {
    await program.parseAsync(args, { from: 'user' });
  } catch (error) {
    status = statusAfter(error);
  }
  process.exitCode = status;
  // Timers of the interrupted work would keep the process alive.
  if (status === ExitStatus.Interrupted) process.exit(status);
}

/** Prints the error that ended a command, unless commander has done so. */
function statusAfter(error: unknown): ExitStatus {
  if (error instanceof CommanderError) {
    return error.exitCode === 0 ? ExitStatus.Ok : ExitStatus.BadInput;
  }
  if (!(error instanceof OutputClosedError)) process.stderr.write(`${errorLine(error)}\n`);
  const status = exitStatusOf(error);
  // Any error that the library does not explain is a bug: print where it happened.
  const isBug = status === ExitStatus.Failed && !isRingletError(error);
  if (isBug && error instanceof Error) process.stderr.write(`${error.stack}\n`);
  return status;
}

const SEED_MAX = Number.MAX_SAFE_INTEGER;

// The values that options take.
const seed = whole(0, SEED_MAX);
const port = whole(0, 65_535);
const share = number(0, 1);

/** The function of a command. Its last two arguments are the options, as commander parses them, and the terminal. */
type RunCommand = (...args: never[]) => Promise<ExitStatus>;

interface ProgramContext {
  readonly signal: AbortSignal;
  readonly onStatus: (status: ExitStatus) => void;
  readonly simHelp: string;
}

function createProgram({ signal, onStatus, simHelp }: ProgramContext): Command {
  /** @param load Loads the file of a command, when it is called. */
  const run =
    (load: () => Promise<RunCommand>) =>
    async (...parsed: unknown[]): Promise<void> => {
      // Commander adds the command itself.
      const args = parsed.slice(0, -1);
      const { json = false } = args.at(-1) as { readonly json?: boolean };
      const terminal: Terminal = { output: createOutput(json), signal };
      const command = await load();
      onStatus(await command(...([...args, terminal] as never[])));
    };
  const program = new Command('ringlet')
    .enablePositionalOptions()
    .description("Amazon's Dynamo in one process: a replicated key-value cluster.")
    .version(readVersion(), '-v, --version')
    .configureHelp({
      // The default of an option that may be repeated is an empty list, which tells a reader nothing.
      optionDescription: (option) =>
        new Help().optionDescription(option).replace(' (default: [])', ''),
    })
    .configureOutput({
      outputError: (text, write) => write(`ringlet: ${text.trim().replace(/\s*\n\s*/g, ' ')}\n`),
    })
    .addHelpText('beforeAll', refuseUnknownCommand)
    .exitOverride();

  addClusterOptions(program.command('start'))
    .description('Open a cluster and a prompt to try it out. Commands may also come from a pipe.')
    .addOption(
      new Option('--map <name>', 'map to read and write (default: entries)').conflicts('bucket'),
    )
    .option('--bucket <name>', 'bucket to read and write (default for scripts: entries)')
    .option('--page [port]', pageHelp, port)
    .action(run(async () => (await import('./start.ts')).start));

  program
    .command('serve')
    .description("Serve DynamoDB's API and Redis's protocol to programs on this machine.")
    .option('--port <number>', "for DynamoDB's API; 0 takes a free one", port, DYNAMO_PORT)
    .option(
      '--redis-port <number>',
      `for Redis's protocol (default: ${REDIS_PORT}, or a free one if that is in use or with --port 0)`,
      port,
    )
    .option('--data <folder>', 'folder that keeps the tables (default: a temporary one)')
    .addOption(
      new Option('--memory', 'keep the tables in memory, which is faster').conflicts('data'),
    )
    .option('--host <address>', 'listen there, unprotected (default: this machine alone)')
    .addOption(
      new Option(
        '--redis-reads <copy>',
        "what Redis's clients read: the last value, or what any copy has",
      )
        .choices(['last', 'any'])
        .default('last'),
    )
    .option('--seed <number>', 'decides which requests meet faults', seed, 1)
    .option(
      '--request-timeout-ms <ms>',
      'time until a request without an answer fails (default: 20000)',
      number(0, 3_600_000),
    )
    .option(
      '--control-timeout-ms <ms>',
      'time that the nodes may take to start without progress (default: 20000)',
      number(0, 3_600_000),
    )
    .addOption(
      new Option('--like <server>', "refuse what ScyllaDB's Alternator lacks")
        .choices(['dynamodb', 'alternator'])
        .default('dynamodb'),
    )
    .option('--stale-reads <share>', 'share of reads that find an old item', share)
    .option('--throttled <share>', 'share of requests that are refused as too many', share)
    .option(
      '--burst-seconds <seconds>',
      'limit tables to their throughput, and save up that of so many seconds',
      number(0, 300),
    )
    .option('--lost-answers <share>', 'share of writes that succeed and report a 500', share)
    .option('--partial-batches <share>', 'share of items that batches leave undone', share)
    .option('--small-pages <share>', 'share of pages that end after an item', share)
    .option('--conflicts <share>', 'share of transactions that meet another one', share)
    .option('--retries-succeed', 'a request that is sent again after a fault goes through')
    .option('--latency-ms <ms>', 'time that each message between nodes takes', number(0, 60_000))
    .option('--index-lag-ms <ms>', 'time until global indexes have a change', number(0, 60_000))
    .option('--table-lag-ms <ms>', 'time until a new table can be used', number(0, 60_000))
    .option('--expiry-lag-ms <ms>', 'time that expired items stay', number(0, 604_800_000))
    .option('--killed <nodes>', 'dead nodes, of a, b and c', splitList)
    .option('--cut-off <nodes>', 'nodes whose links to the others are cut', splitList)
    .option('--page [port]', pageHelp, port)
    .addHelpText('after', serveHelp)
    .action(run(async () => (await import('./serve.ts')).serveCluster));

  program
    .command('try')
    .description('Run your tests with the faults of production: which lines do not bear them?')
    .argument('<command...>', 'what runs the tests, such as npm test')
    .option('--only <faults>', 'some of those below, separated by commas', splitList)
    .option('--mixed <count>', 'runs with several faults at a time', whole(0, 1000))
    .option('--seed <number>', 'decides which requests meet faults', seed, 1)
    .option(
      '--timeout <seconds>',
      'time for each run (default: 10 times that of the first, at least 60)',
      number(1, 86_400),
    )
    .option('--logs <folder>', 'folder for the output of each run (default: a temporary one)')
    .option('--port <number>', "for DynamoDB's API (default: 8000 if it is free)", port)
    .option('--redis-port <number>', "for Redis's protocol; 0 takes a free one", port, 0)
    .option('--json', 'print one JSON object and nothing else')
    .passThroughOptions()
    .addHelpText('after', tryHelp)
    .action(run(async () => (await import('./try.ts')).tryCommand));

  program
    .command('move')
    .description("Copy tables between servers of DynamoDB's API, or maps, and compare both sides.")
    .argument('[names...]', 'names of tables, or of maps')
    .option('--all', 'move all tables')
    .option('--maps', 'move maps: --from and --to are folders, or URL/TABLE')
    .requiredOption('--to <url>', 'the server that gets the tables')
    .option('--from <url>', 'the server that has them', `http://127.0.0.1:${DYNAMO_PORT}`)
    .addOption(
      new Option('--data <folder>', 'move from a folder of `ringlet serve` instead').conflicts(
        'from',
      ),
    )
    .option('--quiet <seconds>', 'compare once nothing changed for so long', number(0, 86_400), 5)
    .option('--replace', 'the target may have items, which are overwritten or deleted')
    .option('--progress <file>', 'where a killed move goes on', 'ringlet-move.json')
    .option('--json', 'print one JSON object and nothing else')
    .addHelpText('after', moveHelp)
    .action(run(async () => (await import('./move.ts')).move));

  addClusterOptions(program.command('bench'))
    .description('Run a workload of the YCSB benchmark and measure throughput and latency.')
    .option(
      '-P, --properties <workload>',
      'a property file, or a standard workload by name: workloada to workloadf; may be repeated',
      addValue,
      [],
    )
    .option(
      '-p, --property <name=value>',
      'set a property of the workload; may be repeated',
      addValue,
      [],
    )
    .option(
      '--clients <count>',
      'operations under way at a time (default: threadcount of the workload, or 64)',
      whole(1, 65_536),
    )
    .option(
      '--target <rate>',
      'start operations at this rate per second (default: as soon as earlier ones end)',
      whole(1, 1e9),
    )
    .option('--no-load', 'do not load the records: --data has them already')
    .addOption(new Option('--load-only', 'load the records and stop').conflicts(['compare', 'out']))
    .option(
      '--versioned',
      'keep concurrent versions, not only the last write; updates then read first',
    )
    .addOption(
      new Option(
        '--compare <n,r,w...>',
        'compare settings with the first of them, such as "3,1,1 3,2,2 3,3,1"; they take turns',
      )
        .argParser(parseComparison)
        .conflicts('replication'),
    )
    .option('--out <file>', 'write the results as a web page too, in one file with charts')
    .action(run(async () => (await import('./bench.ts')).bench));

  const replay = program
    .command('replay')
    .description('Write real data to a cluster while parts of it fail.');
  addClusterOptions(replay.command('carts'))
    .description("Write a shop's invoices to a cluster as shopping carts while parts of it fail.")
    .argument(
      '<file>',
      'CSV, also packed with gzip, with the columns of the UCI data set "Online Retail"',
    )
    .addOption(
      new Option('--kill-at <share>', 'kill a node after this share of the lines, or "never"')
        .argParser(parseShare)
        .default(0.5, '50%'),
    )
    .addOption(
      new Option(
        '--partition-at <share>',
        'cut links between nodes after this share of the lines, or "never"',
      )
        .argParser(parseShare)
        .default(0.25, '25%'),
    )
    .addOption(
      new Option(
        '--chaos',
        'instead of these two, kill nodes, cut links and destroy files during the whole run',
      ).conflicts(['killAt', 'partitionAt']),
    )
    .option('--clients <count>', 'number of clients that fill the carts', whole(1, 1024), 8)
    .option('--lines <count>', 'read only this many lines', whole(1, SEED_MAX))
    .option('--strict', 'stop at the first broken line instead of skipping it')
    .addHelpText('after', replayHelp)
    .action(run(async () => (await import('./replay.ts')).replayCarts));

  addClusterOptions(program.command('tour'))
    .description('Watch a cluster lose links and a node, but no acknowledged write.')
    .option('--seconds <count>', 'how long the clients work', whole(1, 3600), 18)
    .option('--clients <count>', 'number of clients', whole(1, 1024), 32)
    .action(run(async () => (await import('./tour.ts')).tour));

  program
    .command('export')
    .description('Write the contents of a data folder as lines of JSON, one for each key.')
    .argument('<folder>', 'a data folder; if it is in use, a copy of it is exported')
    .argument('[file]', 'the file to create (default: stdout)')
    .option('--bucket <name>', 'export only this bucket; may be repeated', addValue, [])
    .option('--map <name>', 'export only this map; may be repeated', addValue, [])
    .option(
      '--replication <n,r,w>',
      'read each key from R of its copies (default: from all)',
      parseReplication,
    )
    .addOption(
      new Option(
        '--dynamodb <folder>',
        "write the tables of `ringlet serve` there, as files for DynamoDB's import",
      ).conflicts(['bucket', 'map', 'replication']),
    )
    .addHelpText('after', exportHelp)
    .action(run(async () => (await import('./export.ts')).exportFolder));

  addClusterOptionsWithoutFolder(program.command('import'))
    .description('Write the lines of an export, or tables of DynamoDB, into a data folder.')
    .argument('<folder>', 'a data folder that is not in use; it is created if it does not exist')
    .argument('[file]', 'the file to read (default: stdin), or the folder of an export to S3')
    .option('--skip-bad', 'skip lines that cannot be used instead of stopping at the first')
    .option('--table <name>', 'of a file from DynamoDB: the table that gets the items')
    .option('--keys <names>', 'of such a table: the attributes of its key', splitList)
    .addHelpText('after', importHelp)
    .action(run(async () => (await import('./import.ts')).importFolder));

  program
    .command('backup')
    .description('Copy a data folder, also while a program has it open.')
    .argument('<folder>', 'a data folder')
    .argument('<target>', 'the new folder for the copy')
    .option(
      '--keep <count>',
      'make a folder with the time as its name in <target>, and keep the latest of them',
      whole(1, 100_000),
    )
    .option('--follow', 'go on, and keep <target>/latest seconds behind the folder')
    .option('--every <time>', 'with --follow and --keep: how often (default: 1h)', parseInterval)
    .option('--json', 'print one JSON object and nothing else; with --follow one for each event')
    .addHelpText('after', backupHelp)
    .action(run(async () => (await import('./backup.ts')).backup));

  program
    .command('inspect')
    .description('Report what a data folder holds and whether it is damaged. Changes nothing.')
    .argument('<folder>', 'a data folder; it may be in use')
    .option('--json', 'print one JSON object and nothing else')
    .addHelpText('after', inspectHelp)
    .action(run(async () => (await import('./inspect.ts')).inspect));

  program
    .command('recover')
    .description('Say what a cluster has lost, and if you agree make new copies of what is left.')
    .argument('<folder>', 'a folder of the cluster that is still there, and not in use')
    .option(
      '--folder <node=path>',
      'give a node another folder, with its files if it has any; may be repeated',
      addValue,
      [],
    )
    .option('--yes', 'agree without being asked')
    .option('--json', 'print one JSON object and nothing else')
    .addHelpText('after', recoverHelp)
    .action(run(async () => (await import('./recover.ts')).recover));

  program
    .command('sim')
    .description('Run simulated clusters with random faults and check their guarantees.')
    .option('--seeds <count>', 'run this many seeds, on all cores', whole(1, SEED_MAX))
    .option('--from <seed>', 'the first seed (default: 0)', seed)
    .option('--jobs <count>', 'number of threads (default: one per core)', whole(1, 256))
    .option(
      '--last-writer-wins',
      'run each seed twice: once keeping siblings, once keeping the last write while clocks are wrong',
    )
    .option('--seed <number>', 'run this seed alone, and print its plan and results', seed)
    .option(
      '--trace [filter]',
      'print messages, turns, faults and requests: all, or lines that contain a word of the filter, such as get,crash',
    )
    .option(
      '--break-at-step <number>',
      'stop before this step, print the state of every node, and break into an attached debugger',
      whole(1, SEED_MAX),
    )
    .option('--shrink', 'search for the smallest plan that fails in the same way')
    .option(
      '--off <kinds>',
      'switch off these faults, such as loss,crash; may be repeated',
      addValue,
      [],
    )
    .option(
      '--set <name=value>',
      'change a field of the plan, such as nodes=3; may be repeated',
      addValue,
      [],
    )
    .option('--json', 'print one JSON object and nothing else')
    .addHelpText('after', simHelp)
    .action(run(async () => (await import('./sim.ts')).sim));

  program
    .command('page')
    .description('Show simulated clusters to browsers on this machine.')
    .option('--port <number>', 'where links to runs lead; 0 takes a free one', port, PAGE_PORT)
    .option('--out <folder>', 'write the pages there instead, for any server of files')
    .action(run(async () => (await import('./page.ts')).page));

  const paper = program
    .command('paper')
    .description('Repeat an experiment of the Dynamo paper and compare the results.');
  for (const experiment of experiments) {
    paper
      .command(experiment.name)
      .description(experiment.description)
      .option('--out <folder>', 'folder for the CSV file and the chart', 'ringlet-paper')
      .option('--seed <number>', 'seed of all random choices', seed, 1)
      .option('--json', 'print one JSON object and nothing else')
      .addHelpText('after', `${experiment.help}\n\n${paperStatusHelp(experiment.expected)}`)
      .action(run(async () => (await import('./paper.ts')).paper.bind(null, experiment)));
  }

  return program;
}

/**
 * Commander shows the help of all commands for `ringlet no-command --help`, as if that were one. If it gets the word
 * alone, it says that there is no such command.
 */
function refuseUnknownCommand({ command }: { readonly command: Command }): string {
  const word = command.args.find((one) => one !== 'help' && !one.startsWith('-'));
  if (word !== undefined && command.commands.length > 0) command.parse([word], { from: 'user' });
  return '';
}

function paperStatusHelp(expected: string): string {
  return `Exit status: 0 ${expected}, 1 not ${expected},\n2 bad input, 130 interrupted.`;
}

const pageHelp = 'show the cluster on a page for browsers on this machine';

// Lines of help have at most 80 columns, so that no terminal breaks them.

const serveHelp = `
The first line of output has both addresses. Any credentials and any region do.

What a program may meet in production:
  --stale-reads 0.5      half of the reads without ConsistentRead may be old,
                         and of those of Redis with --redis-reads any
  --throttled 0.1        each tenth request fails, and the SDK sends it again
  --burst-seconds 0      tables refuse what exceeds their throughput or maximum
  --lost-answers 0.1     each tenth write is stored, but answered with an error,
                         so the SDK sends it again: a counter counts twice
  --partial-batches 0.2  a fifth of the items of batches is left unprocessed
  --small-pages 0.5      half of the queries and scans end after their first item
  --conflicts 0.1        each tenth transaction meets another one, and fails; so
                         do single writes to tables that transactions write
  --retries-succeed      what is sent again after such a fault goes through
  --index-lag-ms 500     global indexes have each change half a second later
  --table-lag-ms 2000    a new table can be used after two seconds
  --expiry-lag-ms 1e8    items stay for a day after they have expired
  --latency-ms 20        slow links: all requests take longer
  --killed c             one dead node: nobody notices
  --killed b,c           two of three: consistent reads and writes fail
  --cut-off c            a node that runs and hears nothing

Tests in any language can change the faults while it runs, and empty all tables:
  curl -X PUT --json '{"staleReads":0.5}' http://127.0.0.1:8000/ringlet/faults
  curl -X DELETE http://127.0.0.1:8000/ringlet/items

With --host others can connect, such as --host 0.0.0.0 for all networks of this
machine. There is no protection then: whoever reaches the ports can read, change
and delete everything.

Exit status: 0 interrupted, 1 failed, 2 bad input.`;

const tryHelp = `
  ringlet try -- npm test
  ringlet try -- npx vitest run src/cart.test.ts
  ringlet try --only lost-answers,conflicts -- pytest

Names each line of the program that does not bear what DynamoDB does in
production, after it was seen three times with the fault and three times without.
Requests of Node.js and boto3 come to a server of this command by themselves.
Others find it on port 8000, or by AWS_ENDPOINT_URL_DYNAMODB and REDIS_URL.

Usually tried, if requests can meet them:
  partial-batches  batches leave most items undone at first
  conflicts        transactions meet another one at first
  lost-answers     writes take place, report an error, and are sent again
  small-pages      queries and scans end after their first item
  late-indexes     global indexes miss what the same call has written
  stale-reads      so do reads without ConsistentRead

With --only:
  slow-tables      a new table cannot be used for half a second
  late-expiry      items stay for two days after they have expired
  throttling       a fifth of the requests is refused once as too many
  dead-node        one of three nodes is dead
  slow-links       requests take some 50 ms longer
  mixed            several of them at a time
Old reads then also miss what earlier calls have written.

Exit status: 0 no test failed, 1 some did, 2 nothing could be tried.`;

const moveHelp = `
Programs may go on writing if the table has a stream, until the command asks you
to stop them. When both sides are equal, start them with the new address.

If it is interrupted or killed, run the same command again.

Requests are signed with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
AWS_SESSION_TOKEN. AWS_REGION matters to servers without a region in their name.

  ringlet move users --to https://dynamodb.eu-central-1.amazonaws.com
  ringlet move --all --data ./tables --to http://scylla.example:8000 --quiet 15

ScyllaDB and others whose streams are late need a longer --quiet as a source.

With --maps it moves the maps of a program, all unless you name some, between
data folders and tables of ringlet/dynamodb. The target is made if it is
missing. Tables need the packages @aws-sdk/client-dynamodb and, as a source that
is in use, @aws-sdk/client-dynamodb-streams.

  ringlet move --maps --from ./data --to http://127.0.0.1:8000/shop
  ringlet move --maps --from http://127.0.0.1:8000/shop --to ./data --replace

- A program may go on writing to a folder that it has opened with shared: true.
  If it ends and is not back after --quiet, the command runs the folder's nodes.
- The command overwrites and deletes only items that it has written itself. With
  --replace the maps there get exactly the items of the source; without names,
  maps that the source lacks are emptied.
- Items keep their ends. Their versions change, and buckets are not moved.
- Indexes of JSON values come along. Others are named, and are built when the
  program opens its map with them.
- Job queues are maps. Jobs of a worker that was killed wait for its leaseMs.
- A table takes values of up to 398 KiB, and 1,024 bytes for group and key.

Exit status: 0 both sides are equal, 1 failed or items differ, 2 bad input,
130 interrupted.`;

const replayHelp = `
Each invoice is a cart, and each of its lines is added by one write. At the end
every cart is compared with the file, and all copies of a key with each other.

With --json, these four numbers must be 0:
  missing   lines of the file that are not in their cart
  invented  lines in a cart that the file does not have there
  diverged  keys whose copies are not all equal
  hints     writes that have not reached the node that they are for

With --chaos the seed decides which faults happen, and when. It needs at least
three nodes, W of 2 or more, and a durability other than memory. Nodes compare
their copies every second instead of every ten.

Exit status: 0 all four are 0 and no write was given up, 1 otherwise,
2 bad input, 130 interrupted.`;

const exportHelp = `
A line looks like this:
  {"bucket":"carts","key":"cart:42","json":{"items":["book"]}}
  {"map":"users","key":"ann","json":{"name":"Ann"}}

A value that is not JSON is exported as "text", one that is not text as
"base64", and concurrent versions as a list of "siblings".

With --dynamodb AWS makes new tables from the files. Such as for a table users:
  ringlet export ./tables --dynamodb out
  aws s3 cp --recursive out s3://BUCKET
  aws dynamodb import-table --input-format DYNAMODB_JSON \\
    --input-compression-type GZIP \\
    --s3-bucket-source S3Bucket=BUCKET,S3KeyPrefix=AWSDynamoDB/users/data/ \\
    --table-creation-parameters file://out/AWSDynamoDB/users/table.json

Exit status: 0 done, 1 failed, 2 bad input, 130 interrupted.`;

const importHelp = `
A line replaces what the folder has for its key. Other keys stay as they are.
An import that was interrupted can be repeated: keys that already have the value
are not written again.

What DynamoDB has exported in the format DYNAMODB_JSON becomes a table for
programs that use "ringlet serve --data FOLDER". Its key has one attribute or two:
  ringlet import ./tables AWSDynamoDB/01234567890123-a1b2c3d4 --keys id
  ringlet import ./tables data.json.gz --table orders --keys customer,day

Exit status: 0 done, 1 failed or lines were skipped, 2 bad input,
130 interrupted.`;

const backupHelp = `
A copy is a data folder: programs open it, or "ringlet inspect" checks it. To go
back to it, stop the program and put the copy in the place of its folder.

A line of crontab that keeps the backups of a week:
  0 3 * * * cd /srv/shop && npx ringlet backup ./data ./backups --keep 7

If the folder is in use, each item is copied as it was at some moment of the
backup. For one moment for all, let the program itself call cluster.backup().

A copy that follows, with a state for each hour of a day to go back to:
  ringlet backup ./data ../disk2/shop --follow --keep 24 --every 1h

../disk2/shop/latest is then the whole cluster at one moment, seconds ago,
whatever is killed when. The program needs no option, and may stop and start.
After a loss, this makes a data folder of it and leaves the copy as it is:
  ringlet backup ../disk2/shop/latest ./data

- The target needs links, and room for two copies and the earlier states. A
  state is made if something has changed, and is checked as by "inspect".
- "inspect", "export" and "backup" only read the copy. A program may open it
  too. Then the follower ends, and never writes to that copy again.
- It also ends, and keeps the copy, if the folder becomes another cluster or has
  lost its data, or the target is gone. It waits for a missing folder and for
  room on a full disk, and goes on without a node whose files are missing.
- The program keeps up to 256 MiB of each node's log for a follower, for a day
  at most. One that is further behind says so, and copies the node anew.
- Ctrl-C or SIGTERM ends it after a last pass, with status 0 if that succeeds.

Exit status: 0 done, 1 failed, 2 bad input, 130 interrupted.`;

const recoverHelp = `
Nothing is changed before you agree, and no data is deleted then. A folder that is missing
is made anew, so mount its new disk first. If the old disk comes back, it is not used.

Examples:
  ringlet recover ./data
  ringlet recover /disk1/shop --folder b=/disk3/shop

Exit status: 0 recovered or nothing lost, 1 not agreed or not all copies made, 2 bad input.`;

const inspectHelp = `
A file whose last commit is below the expected one is too old. A node takes a
new identity whenever it may have lost writes.

The folder for temporary files needs room for a copy of the largest node's
files.

Exit status: 0 sound, 1 something is damaged or lost, 2 not a data folder or not
readable.`;
