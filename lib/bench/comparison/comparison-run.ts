/**
 * `ringlet bench --compare` and `--against`: opens the contestants, compares them, and prints the
 * results.
 *
 * Invariant: every contestant that was opened is closed, even after a failure or Ctrl-C. If its
 * records cannot be removed, the command says what is left.
 */
import { resolve } from 'node:path';
import type { ClusterConfig } from '../../index.ts';
import { ExitStatus, errorLine, InputError } from '../../terminal/exit.ts';
import { clusterLine } from '../../terminal/options.ts';
import { formatTable, type Output, plural } from '../../terminal/output.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import { zonesText } from '../../terminal/zones.ts';
import { type BenchArguments, type BenchPlan, describeLength, settingsOf } from '../plan.ts';
import { reproducingCommand } from '../report/command.ts';
import { writeReportFile } from '../report/file.ts';
import { type Notice, noticesOf } from '../report/notices.ts';
import { announce, hasFailedEntirely } from '../report/summary.ts';
import { parseTargets, type TargetAddress } from '../targets/addresses.ts';
import { openDynamoDb } from '../targets/dynamodb.ts';
import { openRedis } from '../targets/redis.ts';
import { checkSettings, withRingletTargets } from '../targets/ringlet.ts';
import { openSqlite } from '../targets/sqlite.ts';
import type { Side, Target } from '../targets/target.ts';
import { clusterPartsOf, settingText } from './compared-settings.ts';
import { type Comparison, compareTargets, ROUND_COUNT } from './comparison.ts';
import { ROUND_COUNT_MIN } from './figures.ts';
import { drawReport } from './report.ts';
import { cpuNotesOf, notesOf, tablesOf } from './tables.ts';

/** A round is too short if its clients complete fewer operations than this, on average. */
const OPERATIONS_PER_CLIENT_MIN = 10;

/** How long the cleanup may take before the command says what it is waiting for. */
const CLEANUP_NOTICE_MS = 2000;

export async function runComparison(
  plan: BenchPlan,
  given: BenchArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  const { output, signal } = terminal;
  const targets = parseTargets(given.against ?? [], plan);
  if (given.compare?.length === 1 && targets.length === 0) {
    throw new InputError(
      '--compare needs at least two settings, such as "3,1,1 3,2,2". To benchmark a single setting, use --replication, --nodes, --threads or --durability.',
    );
  }
  checkSettings(plan, given);
  const opened = new Map<TargetAddress, Target>();
  let status: ExitStatus;
  let isClean: boolean;
  try {
    // Servers are opened first, so that one that is down is reported before any cluster starts.
    for (const target of targets) {
      if (target.kind === 'dynamodb') {
        opened.set(target, await openDynamoDb(target.text, target.label, signal));
      } else if (target.kind === 'redis') {
        opened.set(target, await openRedis(target.address, target.label, plan, signal));
      }
    }
    status = await withRingletTargets(plan, given, terminal, async (own, { config }) => {
      // SQLite is opened after the clusters, because a new cluster needs an empty --data directory.
      const sqlite = targets.find(({ kind }) => kind === 'sqlite');
      if (sqlite !== undefined) opened.set(sqlite, openSqlite(given.durability, given.data));
      const contestants = [...own, ...targets.map((target) => opened.get(target)!)];
      const cluster = variesCluster(given)
        ? ['one per setting', zonesText(config) ?? [], `seed ${config.seed}`].flat().join(', ')
        : clusterLine(config, null);
      announce(plan, cluster, output, `${describeLength(plan)}, for each side`);
      if (describesSides(given)) printSides(contestants, output);
      const comparison = await compareTargets(plan, contestants, config.seed, terminal);
      return report(comparison, { plan, given, targets, config }, terminal);
    });
  } finally {
    isClean = await closeAll([...opened.values()], output);
  }
  return isClean ? status : ExitStatus.Failed;
}

/** Closes the contestants, and returns false if one of them could not remove its records. */
async function closeAll(contestants: readonly Target[], output: Output): Promise<boolean> {
  const notice = "Removing the benchmark's records from the other stores...";
  const timer = setTimeout(() => output.remark(notice), CLEANUP_NOTICE_MS);
  const results = await Promise.allSettled(contestants.map((contestant) => contestant.close()));
  clearTimeout(timer);
  const failures = results.filter((result) => result.status === 'rejected');
  for (const { reason } of failures) output.remark(errorLine(reason));
  return failures.length === 0;
}

function variesCluster({ compare = [] }: BenchArguments): boolean {
  return compare.some((setting) => clusterPartsOf(setting).length > 0);
}

/** Returns true if the sides differ in more than the N, R and W that their labels show. */
function describesSides(given: BenchArguments): boolean {
  return given.against !== undefined || variesCluster(given);
}

function printSides(sides: readonly Side[], output: Output): void {
  for (const { label, durability, replicas, method } of sides) {
    output.say(label);
    output.say(`  durability  ${durability}`);
    output.say(`  replicas    ${replicas}`);
    if (method !== undefined) output.say(`  method      ${method}`);
  }
  output.say();
}

interface Setup {
  readonly plan: BenchPlan;
  readonly given: BenchArguments;
  readonly targets: readonly TargetAddress[];
  /** The configuration of the first setting's cluster. */
  readonly config: ClusterConfig;
}

function report(comparison: Comparison, setup: Setup, { output, signal }: Terminal): ExitStatus {
  const { settings, measure, roundCount, failure } = comparison;
  const { plan, given, config } = setup;
  const isPartial = roundCount < ROUND_COUNT;
  const notices = lengthNoticesOf(comparison, plan);
  const problems = [
    ...(isPartial ? [describePartial(roundCount, signal.aborted)] : []),
    ...notices.map(({ message }) => message),
  ];
  const command = commandOf(setup);
  if (roundCount > 0) printResults(comparison, output);
  for (const problem of problems) output.say(problem);
  output.result({
    comparison: settings,
    rounds: roundCount,
    partial: isPartial,
    failure,
    notices,
    workload: plan.name,
    settings: { ...settingsOf(plan, config), replication: undefined },
    command: command.join(' '),
  });
  if (failure !== null) output.remark(`ringlet: ${failure}`);
  if (given.out !== undefined && roundCount > 0) {
    const cpuNotes = cpuNotesOf(settings);
    const html = drawReport({
      plan,
      config,
      measure,
      settings,
      rounds: ` per side, in ${plural(roundCount, 'interleaved round')}`,
      problems: [...(failure === null ? [] : [failure]), ...problems],
      conditions: [
        ['Run', `${describeLength(plan)}, for each side`],
        ...(cpuNotes.length === 0 ? [] : [['CPU time', cpuNotes.join(' ')] as const]),
      ],
      command,
      describesSides: describesSides(given),
    });
    writeReportFile(given.out, html);
    output.say(`report  ${resolve(given.out)}`);
  }
  return failure !== null || settings.some(hasFailedEntirely) ? ExitStatus.Failed : ExitStatus.Ok;
}

function describePartial(roundCount: number, isInterrupted: boolean): string {
  const ended = `The comparison ${isInterrupted ? 'was interrupted' : 'stopped'}`;
  if (roundCount === 0) return `${ended} before its first round ended, so there are no results.`;
  const limit = roundCount < ROUND_COUNT_MIN ? ' They are too few to establish a difference.' : '';
  return `${ended}, so these results cover only ${roundCount} of ${ROUND_COUNT} rounds.${limit}`;
}

/** Returns a notice if the rounds, or the comparison as a whole, are too short to be meaningful. */
function lengthNoticesOf(comparison: Comparison, plan: BenchPlan): Notice[] {
  const { settings, seconds } = comparison;
  const [message] = describeShortRounds(comparison, plan);
  if (message !== undefined) return [{ code: 'too-short', message }];
  if (settings.length === 0) return [];
  const operations = Math.min(...settings.map((setting) => setting.operations));
  return noticesOf({ seconds, operations, notStarted: 0 }, plan.warmupSeconds, false);
}

/** Returns a warning if starting and draining the clients takes up much of a closed-loop round. */
function describeShortRounds({ settings, roundCount }: Comparison, plan: BenchPlan): string[] {
  const operationsMin = OPERATIONS_PER_CLIENT_MIN * plan.clients * roundCount;
  const labels = settings.flatMap(({ label, operations }) =>
    operations < operationsMin ? [label] : [],
  );
  if (plan.targetPerSecond !== null || labels.length === 0) return [];
  return [
    `The rounds were too short to measure ${new Intl.ListFormat('en').format(labels)} reliably: each client completed fewer than ${OPERATIONS_PER_CLIENT_MIN} operations per round. Use a longer --duration.`,
  ];
}

function printResults({ settings, measure, roundCount }: Comparison, output: Output): void {
  output.say(
    `Median of ${plural(roundCount, 'round')}, with the interquartile range in parentheses.`,
  );
  output.say('Each side is compared with the first.');
  output.say();
  for (const table of tablesOf(settings, measure)) {
    const rows = table.map((row) =>
      row.map(({ text, remark }) => (remark === '' ? text : `${text} (${remark})`)),
    );
    for (const line of formatTable(rows)) output.say(line);
    output.say();
  }
  for (const note of [...cpuNotesOf(settings), ...notesOf(settings)]) output.say(note);
}

/** Returns the command that repeats the comparison. It omits the credentials of servers. */
function commandOf({ plan, given, targets, config }: Setup): string[] {
  const { compare, nodes, threads, durability, replication } = given;
  const modeOptions = [
    ...(compare === undefined ? [] : ['--compare', compare.map(settingText).join(' ')]),
    ...targets.flatMap(({ text }) => ['--against', text]),
  ];
  // If the settings have their own clusters, the first cluster's values do not apply to the others.
  return reproducingCommand(plan, config, modeOptions, {
    ...(replication !== undefined && { '--replication': settingText({ replication }) }),
    ...(variesCluster(given) && {
      '--nodes': nodes,
      '--threads': threads,
      '--durability': durability,
    }),
  });
}
