/**
 * Tests raising a bucket's replication factor under node crashes and message loss. One session
 * writes with N=2 while another reads and writes with N=5. After a key has been read from all of
 * its replica nodes, each of them has it, and deleted keys stay deleted.
 */
import test from 'ava';
import { string } from '../../lib/core/base/codecs.ts';
import { isRingletError } from '../../lib/core/errors.ts';
import { simulate } from '../../lib/simulator/model-host/simulate.ts';
import type { SimulatedSession } from '../../lib/simulator/model-host/simulate-options.ts';
import type { SimulatedCluster } from '../../lib/simulator/model-host/simulated-cluster.ts';

const SEED_COUNT = 10;
const keys = Array.from({ length: 24 }, (_, index) => `k${index}`);

const openNarrow = (from: SimulatedSession) =>
  from.bucket('b', { codec: string, replication: { n: 2, r: 1, w: 1 } });
const openWide = (from: SimulatedSession | SimulatedCluster, r = 3) =>
  from.bucket('b', { codec: string, replication: { n: 5, r, w: 3 } });

/**
 * Retries until `work` succeeds. This is safe for writes with a context, which replace each other.
 */
async function insist(session: SimulatedSession, work: () => Promise<unknown>): Promise<void> {
  for (;;) {
    try {
      await work();
      return;
    } catch (error) {
      if (!isRingletError(error)) throw error;
      await session.sleep(200);
    }
  }
}

test("raising a bucket's replication factor under faults loses no write and resurrects no deleted key", async (t) => {
  const report = await simulate({
    seeds: SEED_COUNT,
    nodes: 6,
    faults: ['loss', 'duplication', 'reordering', 'delay', 'crash', 'partition', 'pause'],
    background: { collectMs: 100, antiEntropyMs: 500, handoffMs: 50, gossipMs: 200 },
    requestTimeoutMs: 1000,
    async workload(_, { sessions }) {
      const [writer, reader] = sessions as [SimulatedSession, SimulatedSession];
      const [narrow, wide] = [openNarrow(writer), openWide(writer)];
      const written = new Map<string, string | undefined>();
      let isOver = false;
      const reading = (async () => {
        const bucket = openWide(reader, 2);
        while (!isOver) {
          for (const key of keys) {
            await bucket.get(key, { fanout: 'all' }).catch(() => reader.sleep(20));
          }
        }
      })();
      for (const [index, key] of keys.entries()) {
        // A failed write returns no context, and may have been applied.
        const put = await narrow.put(key, 'old').catch(() => null);
        if (put === null) continue;
        written.set(key, 'old');
        if (index % 3 === 0) continue;
        const { context } = put;
        const bucket = index % 4 < 2 ? wide : narrow;
        const isDelete = index % 2 === 0;
        await insist(writer, () =>
          isDelete ? bucket.delete(key, { context }) : bucket.put(key, 'new', { context }),
        );
        written.set(key, isDelete ? undefined : 'new');
      }
      await writer.sleep(2000);
      isOver = true;
      await reading;
      return written;
    },
    async check(cluster, written) {
      const bucket = openWide(cluster);
      for await (const key of bucket.keys({ r: 5 })) await bucket.get(key, { r: 5 });
      // A read with R=1 goes to a random replica.
      for (let round = 0; round < 3; round++) {
        for (const [key, value] of written) {
          const { siblings } = await bucket.get(key, { r: 1 });
          const isFound = siblings.every((found) => found === value);
          const count = value === undefined ? 0 : 1;
          if (!isFound || siblings.length < count)
            throw new Error(`${key}: ${siblings}, not ${value}`);
        }
      }
    },
  });
  t.deepEqual(report.failures, []);
  t.is(report.seeds, SEED_COUNT);
});
