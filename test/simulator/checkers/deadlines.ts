/**
 * Checks that every request eventually completes and that none remains in flight after recovery
 * (I13). The deadlines of individual requests are checked in `test/simulator/swarm/workload.ts`.
 */
import { describeAddress } from '../../../lib/core/protocol/describe.ts';
import {
  type CheckedRun,
  waitFor,
} from '../../../lib/simulator/model-host/checkers/checked-run.ts';
import type { World } from '../../../lib/simulator/model-host/world/world.ts';

/** The time within which all requests must complete once the faults are healed. */
const REQUEST_MS_MAX = 120_000;

/**
 * The maximum time that a coordinator keeps working after it has responded to the client. It waits
 * for late replies, performs read repair and sends hints to fallback nodes.
 */
const COORDINATOR_CLEANUP_MS = 3_500;

/**
 * Advances virtual time until the simulated cluster is idle, for at most
 * {@link COORDINATOR_CLEANUP_MS}, so that coordinators can finish their work after responding.
 */
export function awaitCoordinatorCleanup(run: CheckedRun): void {
  waitFor(run, COORDINATOR_CLEANUP_MS, () => run.world.isAtRest);
}

/**
 * Returns the number of client requests in flight, plus the number of nodes that are coordinating a
 * request.
 */
export function pendingCount(world: World): number {
  let count = 0;
  for (const client of world.clients) count += client.pendingCount;
  for (const node of world.nodes) {
    if (world.isUp(node) && world.node(node).hasRequests) count++;
  }
  return count;
}

/**
 * Waits until all requests have completed, and reports a deadline violation (I13) on timeout. It
 * does not wait for the simulated cluster to become idle, because some node of a large cluster is
 * always running anti-entropy.
 */
export function awaitRequests(run: CheckedRun): void {
  const { world, isOver, report } = run;
  if (waitFor(run, REQUEST_MS_MAX, () => pendingCount(world) === 0)) {
    awaitCoordinatorCleanup(run);
    return;
  }
  if (isOver()) return;
  report('I13 deadline', `requests at ${pendingCount(world)} nodes or clients never completed`);
}

/** Checks that no client is waiting for a response and no node is coordinating a request. */
export function checkNothingPending({ world, report }: CheckedRun): void {
  for (const client of world.clients) {
    if (client.pendingCount > 0)
      report('I13 deadline', 'a client is still waiting for a response after recovery');
  }
  for (const node of world.nodes) {
    const count = world.node(node).queueDepth;
    if (count > 0)
      report(
        'I13 deadline',
        `${describeAddress(node)} still has ${count} requests in flight after recovery`,
      );
  }
}
