/**
 * Interrupts an operation in a simulated cluster at every point in its execution, with an outage or
 * a concurrent operation. A test defines its scenario once, and the scenario is rerun for each
 * interruption point.
 */
import { assert } from '../../../lib/core/base/assert.ts';
import { SimulatedCluster, type SimulatedClusterOptions } from '../../../lib/simulator.ts';

const TIMEOUT_MS = 500;
/**
 * The duration of an outage, which exceeds the timeout of all requests, including background
 * requests.
 */
const OUTAGE_MS = 6000;
/** The time after an outage for nodes to restart and for background work to retry. */
const RETURN_MS = 3000;
/**
 * An upper bound on the number of interruption points, to detect an operation that never finishes.
 */
const MOMENT_COUNT_MAX = 200;

/** Opens a simulated cluster of three nodes with a link latency of 1 ms. */
export function openSmallCluster(options: SimulatedClusterOptions = {}): SimulatedCluster {
  const usual = { nodes: 3, partitions: 8, requestTimeoutMs: TIMEOUT_MS, links: { latencyMs: 1 } };
  return SimulatedCluster.open({ ...usual, ...options });
}

/**
 * Kills all nodes until every request has failed, restarts them, and then lets the cluster idle for
 * a few seconds.
 * @param meanwhile Called right after the nodes are killed.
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

/** Returns `ok` if the work succeeds, and otherwise the error's code or name. */
export function endOf(work: Promise<unknown>): Promise<string> {
  const nameOf = (error: { code?: string; name: string }) => error.code ?? error.name;
  return work.then(() => 'ok', nameOf);
}

/**
 * Runs an operation that has just started up to the current interruption point, and then interrupts
 * it.
 * @param interruption Must advance the virtual clock itself. The default is an {@link outage}.
 * @returns the operation's outcome, as from {@link endOf}
 */
export type Interrupt = (
  cluster: SimulatedCluster,
  work: Promise<unknown>,
  interruption?: () => Promise<unknown>,
) => Promise<string>;

/**
 * Runs a scenario repeatedly, with a later interruption each time, until the operation finishes
 * before it is interrupted.
 * @param story The scenario, which opens its own cluster and calls `interrupt` once. `moment` is a
 * label for assertion messages.
 * @param stepMs The time between interruption points. A request in {@link openSmallCluster} takes 2
 * ms.
 * @returns the distinct outcomes of the operation
 */
export async function atEachMoment(
  story: (interrupt: Interrupt, moment: string) => Promise<void>,
  stepMs = 2,
): Promise<Set<string>> {
  const ends = new Set<string>();
  let isOver = false;
  for (let count = 0; !isOver; count++) {
    assert(count < MOMENT_COUNT_MAX, 'the operation never completed before its interruption');
    // At 1.5 ms the nodes have received the first request, but their responses have not arrived.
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
