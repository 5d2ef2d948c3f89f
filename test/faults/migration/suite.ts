/**
 * Kills processes while they migrate a data directory from store format 5 or 6. No replica of an item
 * may be lost, and no temporary file may remain.
 */
import fs from 'node:fs';
import { Cluster } from '../../../lib/index.ts';
import { findProblems, unpackCluster } from '../../helpers/migration/archived-cluster.ts';
import type { Suite } from '../supervisor/suite.ts';

/** The longest delay between a progress report and the kill that it triggers. */
const DELAY_MS_MAX = 15;

export const suite: Suite = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: 30,
  roundsPerCluster: 1,
  setUp(run, _, index) {
    const { dataDir, random, report } = run;
    fs.mkdirSync(dataDir);
    const format = index % 2 === 0 ? 6 : 5;
    unpackCluster(dataDir, format);
    // An old file is replaced between 99% and 100%, so many kills aim at that moment.
    const moments = Array.from({ length: random.chance(0.3) ? 2 : 1 }, () => ({
      node: random.pick(['a', 'b', 'c']),
      percent: random.chance(0.5) ? 90 + random.int(10) : random.int(90),
    }));
    const kills = moments.map(({ node, percent }) => `kill at ${percent}% of ${node}`);
    let progress: string[] = [];

    async function inject(): Promise<void> {
      for (const { node, percent } of moments) {
        const child = await run.spawn({ dataDir, threads: random.pick([0, 1, 3]) });
        progress = [];
        child.send('open');
        const isDue = (text: string) =>
          text === 'open' || (text[0] === node && Number.parseInt(text.slice(2), 10) >= percent);
        await run.until(() => progress.some(isDue), 'the migration', 1);
        await run.runUpTo(DELAY_MS_MAX);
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
