/**
 * Crash recovery: each round sends SIGKILL to a process that performs all kinds of writes. With a
 * small memory budget, the kill comes during or after an idle period.
 */

import type { ClusterOptions } from '../../../lib/index.ts';
import {
  addBudgetFlag,
  type BudgetOptions,
  hasSmallBudget,
  leaveIdle,
  SHORT_IDLE_MS,
  SMALL_BUDGET_BYTES,
} from '../supervisor/small-budget.ts';
import type { Suite } from '../supervisor/suite.ts';
import { checkRecovery } from './checker.ts';

/** The maximum time between the start of the load and the kill or pause. */
const LIFE_MS_MAX = 400;

export const suite: Suite<BudgetOptions> = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: 100,
  flags: addBudgetFlag,
  setUp(run, given) {
    /** The last acknowledged version of each document. */
    const versions = new Map<string, number>();
    const optionsOf = (round: number): ClusterOptions => ({
      dataDir: run.dataDir,
      nodes: 3,
      threads: 1,
      requestTimeoutMs: 60_000,
      controlTimeoutMs: 300_000,
      ...(hasSmallBudget(given, round) && {
        limits: { memoryBytesMax: SMALL_BUDGET_BYTES },
        background: { idleMs: SHORT_IDLE_MS },
      }),
    });
    return {
      faults(round) {
        const isPaused = hasSmallBudget(given, round);
        const isResumed = isPaused && run.random.chance(0.5);
        return {
          name: isPaused ? `small budget, kill ${isResumed ? 'after' : 'during'} a pause` : 'kill',
          async inject() {
            const writer = await run.spawn({ options: optionsOf(round), round });
            await run.runUpTo(LIFE_MS_MAX);
            if (isPaused) await leaveIdle(run, writer);
            if (isResumed) {
              await writer.ask('resume');
              await run.runUpTo(LIFE_MS_MAX);
            }
            await writer.stop('kill');
          },
        };
      },
      checker: {
        onEntry({ text }) {
          const [kind, key, version] = text.split(' ');
          if (kind === 'document') versions.set(key!, Number(version));
        },
        afterRound: async (round) =>
          run.report.fail(await checkRecovery(optionsOf(round), round, versions)),
      },
    };
  },
};
