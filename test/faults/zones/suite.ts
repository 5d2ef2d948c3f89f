/**
 * Zone outages in a large cluster with store files: each round kills and restarts one of ten zones while
 * clients write to a map and a bucket. The next round does not wait for the zone to catch up.
 */
import fs from 'node:fs';
import { NODE_COUNT_MAX } from '../../../lib/core/base/address.ts';
import { integer } from '../../../lib/terminal/options.ts';
import { openQuickFolder } from '../../helpers/store/quick-folder.ts';
import type { Suite } from '../supervisor/suite.ts';

const ZONE_COUNT = 10;
/** The number of writes that each store must acknowledge before and during each outage. */
const WRITE_COUNT = 100;
/** Starting a thousand nodes can take minutes on a busy machine. */
const TIMEOUT_MS = 300_000;

export type StoreName = 'map' | 'bucket';

export const suite: Suite<{ nodes: number }> = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: ZONE_COUNT,
  flags: (command) =>
    command.option(
      '--nodes <count>',
      'the number of nodes',
      integer(ZONE_COUNT, NODE_COUNT_MAX),
      NODE_COUNT_MAX,
    ),
  async setUp(run, { nodes }) {
    const { random, report } = run;
    // Killing a node does not affect the page cache, so real fsyncs would only slow down the run.
    const dataDir = openQuickFolder();
    process.on('exit', () => fs.rmSync(dataDir, { recursive: true, force: true, maxRetries: 10 }));
    run.waitMsMax = TIMEOUT_MS;
    const zones = random.shuffle(Array.from({ length: ZONE_COUNT }, (_, at) => `zone-${at + 1}`));
    const acknowledged: Record<StoreName, string[]> = { map: [], bucket: [] };
    const child = await run.spawn({
      dataDir,
      nodes,
      zones: ZONE_COUNT,
      seed: random.uint32(),
      // The cache would hide a write that the nodes have lost.
      readCache: false,
      requestTimeoutMs: 60_000,
      controlTimeoutMs: TIMEOUT_MS,
    });

    async function ask<Result>(command: string, argument = ''): Promise<Result> {
      const startMs = performance.now();
      const result = await child.ask<Result>(`${command} ${argument}`.trimEnd());
      report.time(command, performance.now() - startMs);
      return result;
    }

    async function awaitWrites(): Promise<void> {
      const waits = Object.entries(acknowledged).map(([store, writes]) => {
        const count = writes.length + WRITE_COUNT;
        return run.until(() => writes.length >= count, `writes to the ${store}`);
      });
      await Promise.all(waits);
    }

    async function check(store: StoreName): Promise<void> {
      const expected = [...acknowledged[store]];
      const stored = new Set(await ask<string[]>('read', store));
      const lost = expected.filter((write) => !stored.has(write));
      report.fail(lost.map((write) => `the ${store} has lost the acknowledged write ${write}`));
    }

    return {
      faults(round) {
        const zone = zones[round % ZONE_COUNT]!;
        async function inject(): Promise<void> {
          await child.ask('start');
          await awaitWrites();
          report.count('killed nodes', await ask<number>('kill', zone));
          await awaitWrites();
          await ask('restart', zone);
          await ask('stop');
        }
        return { name: `kill ${zone}`, inject };
      },
      checker: {
        onEntry({ text }) {
          const [outcome, store, detail] = text.split(' ') as [string, StoreName, string];
          if (outcome === 'failed') report.count(`${store} writes that failed with ${detail}`);
          if (outcome !== 'acknowledged') return;
          acknowledged[store].push(detail);
          report.count(`acknowledged ${store} writes`);
        },
        afterRound: () => check('map'),
        async afterLastRound() {
          // A sloppy quorum guarantees that a write is visible only once its hints are delivered.
          if (!(await ask<boolean>('repair'))) report.fail('the repair is incomplete');
          await check('bucket');
          await check('map');
          await child.stop('close');
        },
      },
    };
  },
};
