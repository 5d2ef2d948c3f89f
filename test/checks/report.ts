/** Prints the plan of a run, its progress and its summary. */
import path from 'node:path';
import { plural } from '../../lib/terminal/output.ts';
import type { Check } from './check.ts';
import { QUICK_TIER } from './commands.ts';
import { secondsOf, totalSecondsOf } from './durations.ts';
import { type Groups, hasPassed, type Plan, releaseChecks, type State } from './plan.ts';
import { readLines } from './results.ts';
import type { Outcome } from './run-job.ts';

const FAILURE_LINE_COUNT = 100;

/** A summary counts the checks of a directory instead of naming them if there are more than this. */
const NAMED_COUNT_MAX = 3;

function clock(seconds: number): string {
  const rounded = Math.round(seconds);
  return `${Math.floor(rounded / 60)}:${String(rounded % 60).padStart(2, '0')}`;
}

type Describe = (checks: readonly Check[]) => string[];

const listEach: Describe = (checks) =>
  checks.map((check) => `${secondsOf(check).toFixed(1).padStart(7)} s  ${check.name}`);

const summarize: Describe = (checks) => {
  const names = checks.map(({ name }) => name);
  const groups = Map.groupBy(names, (name) => /^[^/:]*[/:]?/.exec(name)![0]);
  const parts = [...groups].flatMap(([prefix, own]) =>
    own.length > NAMED_COUNT_MAX ? `${prefix}* (${own.length})` : own,
  );
  return [parts.join(', ')];
};

function describeSize(checks: readonly Check[]): string {
  const minutes = (totalSecondsOf(checks) / 60).toFixed(1);
  return `${plural(checks.length, 'check')}, about ${minutes} minutes of CPU time`;
}

function printGroups(groups: Groups, describe: Describe, prefix = ''): void {
  for (const [reason, checks] of Object.entries(groups)) {
    if (checks.length === 0) continue;
    console.log(`${prefix}${reason}: ${describeSize(checks)}`);
    for (const line of describe(checks)) console.log(`  ${line}`);
  }
}

export function printPlan({ basis, included, omitted }: Plan, isDetailed: boolean): void {
  if (basis !== undefined) console.log(basis);
  printGroups(included, isDetailed ? listEach : summarize);
  if (!isDetailed) return;
  printGroups(omitted, listEach, 'Omitted, ');
  const all = Object.values(included).flat();
  console.log(`The run would include ${describeSize(all)}.`);
  if (all.some(({ name }) => name === QUICK_TIER)) {
    console.log(`${QUICK_TIER} stands for the quick checks, which npm test -- --list names.`);
  }
}

function printRow(job: string, elapsed: string, cpu: string, result: string, name: string): void {
  const numbers = [job, elapsed, cpu].map((cell) => cell.padStart(7));
  console.log([...numbers, result.padEnd(7), name].join('  '));
}

export function printTableHead(directory: string): void {
  console.log(`Each job writes its log to ${path.relative('.', directory)}.\n`);
  printRow('job', 'elapsed', 'CPU', 'result', 'checks');
}

export function printOutcome(outcome: Outcome, position: string): void {
  const { job, status, elapsedSeconds, cpuSeconds } = outcome;
  const result = status === 'failed' ? 'FAILED' : status;
  printRow(position, clock(elapsedSeconds), clock(cpuSeconds), result, job.name);
}

function printFailure({ job, logFile }: Outcome): void {
  console.log(`== FAILED: ${job.name}. ${path.relative('.', logFile)} ends with:`);
  // AVA's own stack frames can fill the whole excerpt, and displace the name of the failed test.
  const noise = /^(Checks: | {2}✔ | +at .*\/node_modules\/ava\/)/;
  const lines = readLines(logFile).filter((line) => !noise.test(line));
  console.log(`${lines.slice(-FAILURE_LINE_COUNT).join('\n')}\n`);
}

/** @param command The command that runs the tier, to which options can be appended. */
export function printSummary(
  outcomes: readonly Outcome[],
  { omitted }: Plan,
  command: string,
): void {
  console.log();
  printGroups(omitted, summarize, 'Omitted, ');
  if (Object.keys(omitted).length > 0) console.log(`${command} --list names each of them.\n`);
  const failed = outcomes.filter(({ status }) => status === 'failed');
  for (const outcome of failed) printFailure(outcome);
  // A runner that has started this one recognizes the prefix.
  const reasons = new Set(outcomes.flatMap(({ skipReasons }) => skipReasons));
  for (const reason of [...reasons].sort()) console.log(`skipped: ${reason}`);

  const sum = (figureOf: (outcome: Outcome) => number) =>
    outcomes.reduce((total, outcome) => total + figureOf(outcome), 0);
  console.log(
    `${plural(outcomes.length, 'job')} ran in ${clock(process.uptime())}, with ${clock(sum(({ cpuSeconds }) => cpuSeconds))} of CPU time.`,
  );
  const testCount = sum(passedTestCount);
  if (testCount > 0) console.log(`${plural(testCount, 'test')} passed`);
  if (failed.length === 0) return;
  console.log(
    `${plural(failed.length, 'job')} FAILED. To repeat the failures, run: ${command} --failed`,
  );
}

function passedTestCount({ logFile }: Outcome): number {
  const counts = readLines(logFile).flatMap(
    (line) => /^ *([\d,]+) tests? passed$/.exec(line)?.[1] ?? [],
  );
  return Number(counts.at(-1)?.replaceAll(',', '') ?? 0);
}

/** Prints the state of the release record, and returns true if every check has passed with its current inputs. */
export function printReleaseRecord(state: State, tree: string | null): boolean {
  const { checks, results } = state;
  const open = releaseChecks(checks).filter((check) => !hasPassed(check, state));
  const labels = {
    passed: 'Passed only with other inputs',
    failed: 'Failed',
    skipped: 'Skipped',
    unfinished: 'Not run',
  };
  console.log(
    `The release record of tree ${tree} is ${open.length === 0 ? 'complete' : 'incomplete'}.`,
  );
  const groups = Map.groupBy(open, ({ name }) => labels[results.statusOf(name) ?? 'unfinished']);
  printGroups(Object.fromEntries(groups), summarize);
  return open.length === 0;
}
