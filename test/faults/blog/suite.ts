/**
 * An application: two processes serve the blog of `examples/blog/` from a shared data directory. Each round
 * kills the host or the client while both write. The processes check the blog's invariants all the time,
 * and the survivor checks them after each kill. At the end, the directory is recovered and checked again.
 */
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import type { Child } from '../supervisor/child.ts';
import type { Suite } from '../supervisor/suite.ts';
import { auditMaps } from './audit.ts';

/**
 * A round lasts until each process has completed a number of writes, so that a slow machine tests as much
 * as a fast one. The host completes several times as many, because it needs no round trips.
 */
const WRITE_COUNT_MIN = 3;
const WRITE_COUNT_MAX = 12;

export const suite: Suite = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: 30,
  async setUp(run) {
    const { dataDir, random, report } = run;
    const options: ClusterOptions = {
      dataDir,
      shared: true,
      nodes: 3,
      partitions: 16,
      requestTimeoutMs: 60_000,
      controlTimeoutMs: 60_000,
    };
    const writeCounts = new Map<string, number>();
    let host = await run.spawn(options);
    const start = `start ${(await host.ask<string[]>('register')).join(' ')}`;
    await host.ask(start);

    async function awaitWrites(children: readonly Child[], count: number): Promise<void> {
      writeCounts.clear();
      const hasWritten = ({ name }: Child) => (writeCounts.get(name) ?? 0) >= count;
      await run.until(() => children.every(hasWritten), `${count} writes of each process`);
    }

    return {
      faults(round) {
        // The first two rounds cover both kinds of kill, even in a short run.
        const isHostKilled = round < 2 ? round === 0 : random.chance(0.6);
        const count = WRITE_COUNT_MIN + random.int(WRITE_COUNT_MAX - WRITE_COUNT_MIN);
        return {
          name: `kill the ${isHostKilled ? 'host' : 'client'} after ${count} writes`,
          async inject() {
            const client = await run.spawn(options);
            await client.ask(start);
            await awaitWrites([host, client], count);
            await (isHostKilled ? host : client).stop('kill');
            host = await run.findHost();
          },
        };
      },
      checker: {
        onEntry({ process, text }) {
          const [, outcome] = /^count (.*)/.exec(text) ?? [];
          if (outcome === undefined) return;
          report.count(outcome);
          if (outcome.startsWith('write'))
            writeCounts.set(process, (writeCounts.get(process) ?? 0) + 1);
        },
        afterRound: () => host.ask('audit'),
        async afterLastRound() {
          await awaitWrites([host], WRITE_COUNT_MIN);
          await host.stop('kill');
          await using cluster = await Cluster.open(options);
          report.fail(await auditMaps(cluster));
        },
      },
    };
  },
};
