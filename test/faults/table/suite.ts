/**
 * Runs four processes that change the same items of a table while faults are
 * injected into their requests. In each round, at independent random times, one process is killed
 * and replaced, an index is declared, and a watch starts. In every other round, the map archives
 * its tombstones as the maps of a job queue do.
 *
 * Each round has a new server and a new checker, so memory use does not grow with the length of the
 * run.
 */
import { Option } from 'commander';
import type { FaultOptions } from '../../../lib/emulators/serve.ts';
import { startDynalite, startOwnServer } from '../../helpers/table/table-servers.ts';
import type { Scenario, Suite } from '../supervisor/suite.ts';
import type { Supervisor } from '../supervisor/supervisor.ts';
import { TableChecker, type TableState } from './checker.ts';

/** The number of writer processes. The last one is killed in each round. */
const PROCESS_COUNT = 4;

/**
 * The faults that Ringlet's server injects. Stale reads affect only a store that fails to request
 * consistent reads.
 */
const faults: FaultOptions = {
  lostAnswers: 0.04,
  conflicts: 0.03,
  throttled: 0.02,
  partialBatches: 0.05,
  staleReads: 0.5,
};

interface Options {
  readonly changes: number;
  readonly round: number;
  readonly server: 'ringlet' | 'dynalite';
  readonly light?: boolean;
}

export const suite: Suite<Options> = {
  workload: new URL('./workload.ts', import.meta.url),
  // The number of writes normally ends the run.
  rounds: 1e6,
  flags: (command) =>
    command
      .option('--changes <count>', 'stop after this many acknowledged writes', Number, 50_000)
      .option('--round <count>', 'the number of writes in each round', Number, 5000)
      .option('--light', 'use less CPU time: mostly updates, more items, and no SDK middleware')
      .addOption(
        new Option('--server <name>', 'the server')
          .choices(['ringlet', 'dynalite'])
          .default('ringlet'),
      ),
  setUp,
};

function setUp(run: Supervisor, options: Options): Scenario {
  const { random, report } = run;
  let checker = new TableChecker(report);
  let remainingCount = options.changes;
  let states: TableState[] = [];

  /** The timeout applies to each acknowledgment, because a round may take many minutes. */
  async function untilAcknowledged(count: number): Promise<void> {
    for (let seen = 0; seen < count; seen = checker.log.storedCount) {
      await run.until(() => checker.log.storedCount > seen, 'a write to be acknowledged');
    }
  }

  async function inject(mode: string, writeCount: number): Promise<void> {
    if (report.problems.length === 0) run.log.truncate();
    checker = new TableChecker(report);
    await run.spawnUpTo(PROCESS_COUNT + 1, options);
    const seed = random.uint32();
    await using own = options.server === 'ringlet' ? await startOwnServer({ faults, seed }) : null;
    await using other = own === null ? await startDynalite() : null;
    const writers = run.children;
    const spare = writers.pop()!;
    const go = `go ${(own ?? other)!.url} ${mode}`;
    let isDeclared = false;
    const replace = async () => {
      await writers.pop()!.stop('kill');
      report.count('kills');
      await spare.ask(go);
      writers.push(spare);
      if (isDeclared) await spare.ask('query');
    };
    const declare = async () => {
      await random.pick(writers).ask('declare');
      await run.askAll('query', writers);
      isDeclared = true;
    };
    const watch = () => random.pick(writers.slice(0, -1)).ask('watch');
    // dynalite has no streams.
    const events = [replace, declare, ...(own === null ? [] : [watch])]
      .map((start) => ({ start, count: random.int(Math.ceil(writeCount / 2)) }))
      .sort((a, b) => a.count - b.count);
    await run.askAll(go, writers);
    for (const { start, count } of events) {
      await untilAcknowledged(count);
      await start();
    }
    await untilAcknowledged(writeCount);
    await run.askAll('pause');
    const injected = Object.entries(own?.served.faultsMet().counts ?? {});
    for (const [fault, count] of injected) report.count(`server fault ${fault}`, count);
    await own?.served.setFaults();
    states = await run.askAll<TableState>('read');
  }

  return {
    faults(round) {
      const mode = round % 2 === 0 ? 'archive' : 'keep';
      const count = Math.min(options.round, remainingCount);
      const name = `${count} writes on ${options.server}, ${mode} tombstones, kill`;
      return count > 0 ? { name, inject: () => inject(mode, count) } : null;
    },
    checker: {
      onEntry: ({ text }) => checker.note(text),
      async afterRound() {
        const distinct = new Set(states.map((state) => JSON.stringify(state)));
        if (distinct.size > 1) report.fail('the processes read different final states');
        report.fail(checker.check(states[0]!));
        report.count('acknowledged writes', checker.log.storedCount);
        report.count('in-doubt writes', checker.log.unknownCount);
        remainingCount -= checker.log.storedCount;
      },
    },
  };
}
