/**
 * I13: every request ends, and nothing stays under way. Each request's own deadline is checked by
 * `lib/sim/swarm/workload.ts`.
 */
import { describeAddress } from '../../core/protocol/describe.ts';
import type { World } from '../world/world.ts';
import { type CheckedRun, waitFor } from './checked-run.ts';

/** No request takes longer than this once all faults have ended. */
const REQUEST_MS_MAX = 120_000;

/**
 * A coordinator goes on after it has answered its client: it waits for late replies, repairs
 * replicas and hands copies to fallbacks. All of that is over after this time.
 */
const COORDINATOR_CLEANUP_MS = 3_500;

/** Lets time pass until nothing is under way, and no longer than coordinators go on. */
export function awaitCoordinatorCleanup(run: CheckedRun): void {
  waitFor(run, COORDINATOR_CLEANUP_MS, () => run.world.isAtRest);
}

/** Clients with a request under way, each as often as it has one, and nodes that coordinate any. */
export function pendingCount(world: World): number {
  let count = 0;
  for (const client of world.clients) count += client.pendingCount;
  for (const node of world.nodes) {
    if (world.isUp(node) && world.node(node).hasRequests) count++;
  }
  return count;
}

/**
 * Lets all requests end. Background work goes on: in a large cluster some node is always comparing,
 * so a world that has nothing at all to do would never come.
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

/** At rest no client waits for an answer and no node coordinates a request. */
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
