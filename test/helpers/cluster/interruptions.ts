/**
 * Interrupts work in a simulated cluster at each of its moments: by an outage, or by somebody else's work. A test tells its story
 * once, and the story is run for each moment.
 */
import { assert } from '../../../lib/core/base/assert.ts';
import { SimulatedCluster, type SimulatedClusterOptions } from '../../../lib/simulator.ts';

const TIMEOUT_MS = 500;
/** Longer than a request waits, also one of the work in the background. */
const OUTAGE_MS = 6000;
/** Time for the nodes to start, and for work in the background to try again. */
const RETURN_MS = 3000;
/** No story has so many moments. */
const MOMENT_COUNT_MAX = 200;

/** Three nodes, whose requests take some milliseconds. */
export function openSmallCluster(options: SimulatedClusterOptions = {}): SimulatedCluster {
  const usual = { nodes: 3, partitions: 8, requestTimeoutMs: TIMEOUT_MS, links: { latencyMs: 1 } };
  return SimulatedCluster.open({ ...usual, ...options });
}

/**
 * Takes all nodes away until every request has failed, brings them back, and lets some seconds pass in which nobody asks for anything.
 *
 * @param meanwhile Called when they have gone.
 */
export async function outage(
  cluster: SimulatedCluster,
  meanwhile: () => unknown = () => {},
): Promise<void> {
  for (const id of cluster.nodeIds) cluster.node(id).kill();
  await meanwhile();
  await cluster.run(OUTAGE_MS);
  cluster.heal();
  await cluster.run(RETURN_MS);
}

/** `ok`, or the code or the name of the error. */
export function endOf(work: Promise<unknown>): Promise<string> {
  const nameOf = (error: { code?: string; name: string }) => error.code ?? error.name;
  return work.then(() => 'ok', nameOf);
}

/**
 * Lets work that has just begun go on until the story's moment, and then interrupts it.
 *
 * @param interruption It must let time pass itself. An {@link outage} without it.
 * @returns see {@link endOf}
 */
export type Interrupt = (
  cluster: SimulatedCluster,
  work: Promise<unknown>,
  interruption?: () => Promise<unknown>,
) => Promise<string>;

/**
 * Runs a story again and again. The interruption comes later each time, until the work has ended before it.
 *
 * @param story Opens a cluster of its own, and calls `interrupt` once. `moment` is for the messages of assertions.
 * @param stepMs The time between two moments. A request in {@link openSmallCluster} takes 2 ms.
 * @returns the ways in which the work has ended
 */
export async function atEachMoment(
  story: (interrupt: Interrupt, moment: string) => Promise<void>,
  stepMs = 2,
): Promise<Set<string>> {
  const ends = new Set<string>();
  let isOver = false;
  for (let count = 0; !isOver; count++) {
    assert(count < MOMENT_COUNT_MAX, 'the work ends');
    // After one millisecond the nodes have a request, and nobody has their answer.
    const momentMs = count === 0 ? 0 : 1.5 + (count - 1) * stepMs;
    await story(async (cluster, work, interruption = () => outage(cluster)) => {
      let hasEnded = false;
      const ending = endOf(work).finally(() => {
        hasEnded = true;
      });
      await cluster.run(momentMs);
      isOver = hasEnded;
      await interruption();
      const end = await cluster.settle(ending);
      ends.add(end);
      return end;
    }, `interrupted after ${momentMs} ms`);
  }
  return ends;
}
