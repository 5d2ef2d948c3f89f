/** Counts the requests that fail when one node is killed or frozen while they are in flight. */
import { setTimeout as sleep } from 'node:timers/promises';
import { isRingletError } from '../../lib/core/errors.ts';
import type { Cluster } from '../../lib/index.ts';
import { generateLoad } from '../cost/load.ts';
import type { Figures } from '../scale/measure.ts';
import { IN_FLIGHT } from '../scale/workload.ts';
import { openSubject, type Subject } from './subject.ts';

/** The number of kills, and also of freezes. */
const FAULT_COUNT = 100;
const REQUESTS_PER_FAULT = 3 * IN_FLIGHT;
const RECOVERY_MS_MAX = 60_000;

export async function measureFailover(empty: Subject): Promise<Figures> {
  const faultCount = empty.workload.scaled(FAULT_COUNT);
  // Each key is used once after reopening, so that no cache can serve a read.
  await empty.load(2 * faultCount * REQUESTS_PER_FAULT);
  const { cluster, workload, get, set } = await openSubject(empty.setup);
  const failed = { killReads: 0, killWrites: 0, pauseReads: 0, pauseWrites: 0 };
  for (let round = 0; round < 2 * faultCount; round++) {
    const node = cluster.node(cluster.nodeIds[round % cluster.nodeIds.length]!);
    const fault = round < faultCount ? 'kill' : 'pause';
    const first = round * REQUESTS_PER_FAULT;
    await untilRecovered(cluster);
    await generateLoad({ first, count: REQUESTS_PER_FAULT, inFlight: IN_FLIGHT }, async (index) => {
      if (index === first + REQUESTS_PER_FAULT / 2) await node[fault]();
      const isRead = index % 2 === 0;
      try {
        await (isRead ? get : set)(workload.keyAt(index));
      } catch (error) {
        if (!isRingletError(error)) throw error;
        failed[`${fault}${isRead ? 'Reads' : 'Writes'}`]++;
      }
    });
    await (fault === 'kill' ? node.restart() : node.resume());
  }
  return { faultCount, ...failed };
}

/** Waits until no node considers another one down, so that two faults never overlap. */
async function untilRecovered(cluster: Cluster): Promise<void> {
  const deadlineMs = performance.now() + RECOVERY_MS_MAX;
  while (performance.now() < deadlineMs) {
    const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
    if (nodes.every(({ peers }) => peers.every(({ verdict }) => verdict !== 'down'))) return;
    await sleep(10);
  }
  throw new Error(`A node was still considered down ${RECOVERY_MS_MAX} ms after its fault ended.`);
}
