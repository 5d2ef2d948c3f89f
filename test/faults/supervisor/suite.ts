/**
 * Runs the rounds of a fault suite. A suite declares a workload, which runs in child processes, the
 * faults of each round, and a checker. The seed determines the faults and the workload's choices,
 * but not how the operating system schedules the processes.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { Command } from 'commander';
import { Prng } from '../../../lib/core/base/prng.ts';
import { messageOf } from '../../../lib/core/errors.ts';
import type { Entry } from './ack-log.ts';
import { Report } from './report.ts';
import { Supervisor } from './supervisor.ts';

export interface Suite<Options = object> {
  readonly workload: URL;
  /** The default number of rounds. */
  readonly rounds: number;
  /** The number of rounds after which a new cluster is created. By default, there is only one. */
  readonly roundsPerCluster?: number;
  /** Adds the flags for `Options` to the command line. */
  flags?(command: Command): void;
  /** Returns the reason why the suite cannot run on this machine, if there is one. */
  skipReason?(): string | null;
  /** Prepares the cluster with the given index. */
  setUp(run: Supervisor, options: Options, index: number): Scenario | Promise<Scenario>;
}

export interface Scenario {
  /** Plans the faults of a round, or returns `null` to end the run early. */
  faults(round: number): { readonly name: string; inject(): Promise<void> } | null;
  readonly checker: Checker;
}

/** A checker passes the problems that it finds to {@link Report.fail}. */
export interface Checker {
  onEntry?(entry: Entry): void;
  afterRound(round: number): Promise<unknown>;
  afterLastRound?(rounds: readonly number[]): Promise<unknown>;
}

export interface RunOptions {
  readonly seed: number;
  readonly rounds: number;
  readonly first?: number;
  readonly keep?: boolean;
  readonly verbose?: boolean;
}

export async function runSuite<Options>(
  suite: Suite<Options>,
  options: Options & RunOptions,
  print: (line: string) => void,
): Promise<Report> {
  const { seed, rounds, first = 0, keep, verbose } = options;
  const size = suite.roundsPerCluster ?? Number.MAX_SAFE_INTEGER;
  const report = new Report(print);

  /** Runs the rounds of one cluster. An error skips its remaining rounds. */
  async function runCluster(directory: string, start: number): Promise<void> {
    await using run = new Supervisor(suite.workload, directory, new Prng(seed + start), report);
    const completed: number[] = [];
    let title = 'setup';
    try {
      const { faults, checker } = await suite.setUp(run, options, start / size);
      run.listeners.push((entry) => checker.onEntry?.(entry));
      const firstRound = suite.roundsPerCluster === undefined ? first : start;
      for (let round = firstRound; round < Math.min(start + size, first + rounds); round++) {
        const planned = faults(round);
        if (planned === null) break;
        title = `round ${round} (${planned.name})`;
        await planned.inject();
        await checker.afterRound(round);
        completed.push(round);
        report.count('rounds');
        report.endRound(title, verbose);
      }
      if (checker.afterLastRound === undefined) return;
      title = 'final check';
      await checker.afterLastRound(completed);
    } catch (error) {
      report.fail(messageOf(error));
      title += ', aborted';
    }
    report.endRound(title, verbose);
  }

  print(`seed ${seed}`);
  for (let start = first - (first % size); start < first + rounds; start += size) {
    const directory = fs.realpathSync(fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-faults-')));
    const problemCount = report.problems.length;
    await runCluster(directory, start);
    if (keep || report.problems.length > problemCount) print(`The files are kept in ${directory}`);
    else fs.rmSync(directory, { recursive: true });
  }
  return report;
}
