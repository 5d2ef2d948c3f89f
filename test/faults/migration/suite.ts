/**
 * Kills processes while they migrate a data directory from store format 5 or 6. No replica of an item
 * may be lost, and no temporary file may remain.
 */
import fs from 'node:fs';
import { Cluster } from '../../../lib/index.ts';
import { findProblems, unpackCluster } from '../../helpers/migration/archived-cluster.ts';
import type { Suite } from '../supervisor/suite.ts';

/** The approximate number of progress reports for the whole archive, and the time between two. */
const STEP_COUNT = 33;
const STEP_MS = 15;

export const suite: Suite = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: 30,
  roundsPerCluster: 1,
  setUp(run, _, index) {
    const { dataDir, random, report } = run;
    fs.mkdirSync(dataDir);
    const format = index % 2 === 0 ? 6 : 5;
    unpackCluster(dataDir, format);
    // The old files are replaced after the last step, so many kills aim at that moment.
    const steps = Array.from({ length: random.chance(0.3) ? 2 : 1 }, () =>
      random.chance(0.3) ? Infinity : random.int(STEP_COUNT),
    );
    const kills = steps.map(
      (step) => `kill after ${step === Infinity ? 'the last step' : `step ${step}`}`,
    );
    let progress: string[] = [];

    async function inject(): Promise<void> {
      for (const step of steps) {
        const child = await run.spawn({ dataDir, threads: random.pick([0, 1, 3]) });
        progress = [];
        child.send('open');
        await run.until(
          () => progress.length > step || progress.includes('c 100%') || progress.includes('open'),
          'the migration',
          1,
        );
        await run.runUpTo(STEP_MS);
        await child.stop('kill');
        report.trace(progress.join(', '));
      }
    }

    async function afterRound(): Promise<void> {
      await using cluster = await Cluster.open({ dataDir, threads: 0, requestTimeoutMs: 60_000 });
      const leftovers = fs.readdirSync(dataDir).filter((name) => /\.db(\.|-blocks)/.test(name));
      report.fail(await findProblems(cluster));
      report.fail(leftovers.map((name) => `the migration did not remove ${name}`));
    }

    return {
      faults: () => ({ name: `format ${format}, ${kills.join(', ')}`, inject }),
      checker: { onEntry: ({ text }) => progress.push(text), afterRound },
    };
  },
};
