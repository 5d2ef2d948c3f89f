/**
 * Tests nodes under ten times their capacity. Virtual time makes the result independent of the
 * machine.
 */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';

const DURATION_MS = 1000;
const IN_FLIGHT = 32;
const BURST_MS = 10;

test('backpressure: throughput does not drop under a tenfold overload [slow]', async (t) => {
  // A turn takes 10 ms, and at most 8 messages of each node.
  const cluster = SimulatedCluster.open({
    seed: 1,
    nodes: 5,
    requestTimeoutMs: 1000,
    limits: { turnCountMax: 8, mailboxCountMax: 64, coordinatorCountMax: 32 },
  });
  cluster.slowThread(0, 10);
  const bucket = cluster.bucket('load', { lastWriterWins: true });
  const random = new Prng(1);
  const value = new Uint8Array(10);
  let doneCount = 0;
  const request = async () => {
    const key = `key${random.int(100)}`;
    try {
      await (random.chance(0.5) ? bucket.get(key) : bucket.put(key, value));
      doneCount++;
    } catch (error) {
      if (!isRingletError(error)) throw error;
    }
  };
  const countDone = async (work: () => Promise<unknown>) => {
    doneCount = 0;
    await work();
    return doneCount;
  };

  const usualLoad = () => {
    const endMs = cluster.nowMs + DURATION_MS;
    const client = async () => {
      while (cluster.nowMs < endMs) await request();
    };
    for (let index = 0; index < IN_FLIGHT; index++) void client();
    return cluster.run(DURATION_MS);
  };
  const before = await countDone(usualLoad);
  const burstCount = (10 * before * BURST_MS) / DURATION_MS;
  const during = await countDone(async () => {
    for (let passedMs = 0; passedMs < DURATION_MS; passedMs += BURST_MS) {
      for (let index = 0; index < burstCount; index++) void request();
      await cluster.run(BURST_MS);
    }
  });
  await cluster.runUntilQuiet();
  const after = await countDone(usualLoad);
  t.log(`completed requests: ${before} before, ${during} during and ${after} after the overload`);
  t.true(before > 0);
  t.true(during >= before);
  t.true(after > 0.8 * before, 'throughput recovers');
});
