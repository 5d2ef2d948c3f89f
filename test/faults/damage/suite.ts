/**
 * The fault matrix, which damages real files in every combination of place, fault, nodes and moment.
 * The seed determines the order of the cases, and no case repeats before all have run. Rounds are
 * independent and spend much of their time in backoffs, so several run concurrently.
 *
 * A place is a kind of file, one SQLite page or several, or the intent of a killed process. The faults corrupt bytes,
 * redirect pointers to free pages, revert pages, fail system calls, or replace, truncate or delete entire files. A cluster has
 * one, three or five nodes. One replica has often missed the latest writes, and always on five nodes
 * unless the round needs its SQLite WAL. About half of the rounds that damage a closed cluster start with
 * files in the format of release 0.6.0, and a quarter of all rounds close without a flush.
 *
 * A round parses the files before it damages them, and every item whose own pages are intact must survive.
 * A node must also report a lost database file, and a complete repair must leave no page to salvage.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Prng } from '../../../lib/core/base/prng.ts';
import { messageOf } from '../../../lib/core/errors.ts';
import { integer } from '../../../lib/terminal/options.ts';
import { canInjectIoFaults, IO_FAULTS_PREREQUISITE } from '../../helpers/disks/io-faults.ts';
import { openQuickFolder } from '../../helpers/store/quick-folder.ts';
import type { RunOptions, Suite } from '../supervisor/suite.ts';
import { type Case, cases, dimensionsOf, nameOf } from './cases.ts';
import { Lane, workload } from './lane.ts';
import type { RoundPlan } from './round.ts';
import type { Template } from './templates.ts';

interface Options extends RunOptions {
  readonly first: number;
  readonly only?: string;
  readonly processes: number;
}

interface Outcome {
  readonly problem: string | null;
  readonly timeline: readonly string[];
}

export const suite: Suite<Options> = {
  workload,
  rounds: 100,
  flags(command) {
    command
      .option('--first <round>', 'the number of the first round', integer(0, 1e9), 0)
      .option('--only <regexp>', 'run only the cases whose names match')
      .option(
        '--processes <count>',
        'the number of concurrent rounds',
        integer(1, 64),
        Math.min(16, 4 * os.availableParallelism()),
      );
  },
  skipReason: () => (canInjectIoFaults() ? null : `this suite needs ${IO_FAULTS_PREREQUISITE}`),
  async setUp(run, { seed, first, rounds, only, processes, keep, verbose }) {
    const { report, resources } = run;
    const selected = run.random.shuffle(cases).filter((one) => nameOf(one).match(only ?? ''));
    if (selected.length === 0) throw new Error(`no case matches ${only}`);
    const caseOf = (round: number): Case => selected[round % selected.length]!;

    const directory = fs.realpathSync(openQuickFolder());
    process.on('exit', () => fs.rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
    await using builder = new Lane(run, 'builder', { directory });
    const templates: Template[] = [];
    const planned = Array.from({ length: rounds }, (_, index) => caseOf(first + index));
    for (const nodeCount of new Set(planned.map((one) => one.nodeCount)))
      templates.push(...(await builder.ask<Template[]>(`build ${nodeCount}`)));

    const timelines = new Map<string, string[]>();
    async function runRound(lane: Lane, round: number): Promise<Outcome> {
      const name = `round-${round}`;
      const plan: RoundPlan = {
        case: caseOf(round),
        seed: new Prng(seed).split(name).uint32(),
        directory: path.join(directory, name),
      };
      const timeline: string[] = [];
      timelines.set(lane.name, timeline);
      fs.mkdirSync(plan.directory);
      const problem = await lane
        .ask<string | null>(`round ${JSON.stringify(plan)}`)
        .catch(messageOf);
      if (problem !== null) await lane.reset();
      if (problem !== null || keep)
        fs.cpSync(plan.directory, path.join(run.directory, name), { recursive: true });
      fs.rmSync(plan.directory, { recursive: true });
      return { problem, timeline };
    }

    const outcomes = Array.from({ length: rounds }, () => Promise.withResolvers<Outcome>());
    const queue = outcomes.entries();
    async function drainQueue(lane: Lane): Promise<void> {
      for (const [index, { resolve, reject }] of queue)
        await runRound(lane, first + index).then(resolve, reject);
    }
    for (let index = 0; index < processes; index++) {
      void drainQueue(resources.use(new Lane(run, `p${index}`, { templates })));
    }

    async function afterRound(round: number): Promise<void> {
      const { problem, timeline } = await outcomes[round - first]!.promise;
      for (const dimension of Object.entries(dimensionsOf(caseOf(round))))
        report.count(dimension.join(' = '));
      if (problem !== null || verbose) for (const line of timeline) report.print(line);
      if (problem === null) return;
      const filter = only === undefined ? '' : ` --only '${only}'`;
      report.fail(
        `${problem}\n  replay: npm run verify -- damage --seed ${seed} --first ${round} --rounds 1${filter}`,
      );
    }

    return {
      faults: (round) => ({ name: nameOf(caseOf(round)), inject: async () => {} }),
      checker: {
        onEntry({ process, text }) {
          const [, kind, rest] = /^(\w+) (.*)/.exec(text) ?? [];
          if (kind === 'cpu')
            report.count('CPU time of the rounds in ms', Math.round(Number(rest)));
          if (kind === 'count') report.count(rest!);
          if (kind === 'trace') timelines.get(process)!.push(rest!);
        },
        afterRound,
      },
    };
  },
};
