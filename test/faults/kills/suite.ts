/** Crash recovery: each round sends SIGKILL to a process while it performs all kinds of writes. */
import type { Suite } from '../supervisor/suite.ts';
import { checkRecovery } from './checker.ts';

/** The maximum time between the start of the load and the kill. */
const LIFE_MS_MAX = 400;

export const suite: Suite = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: 100,
  setUp: (run) => ({
    faults: (round) => ({
      name: 'kill',
      async inject() {
        const writer = await run.spawn({ dataDir: run.dataDir, round });
        await run.runUpTo(LIFE_MS_MAX);
        await writer.stop('kill');
      },
    }),
    checker: {
      afterRound: async (round) => run.report.fail(await checkRecovery(run.dataDir, round)),
    },
  }),
};
