/** Assertions and options shared by the coordinator tests. */
import type { ExecutionContext } from 'ava';
import type { ErrorCode } from '../../../lib/core/errors.ts';
import type { VirtualFixture } from './virtual-fixture.ts';

/** Asserts that all nodes become idle and that no request is in flight. */
export async function checkIdle(t: ExecutionContext, fixture: VirtualFixture): Promise<void> {
  const { cluster, world, nodes } = fixture;
  await cluster.runUntilQuiet();
  for (const node of nodes) t.is(world.node(node).queueDepth, 0);
  t.is(world.clients[0]!.pendingCount, 0);
  t.true(world.isAtRest);
  t.deepEqual(cluster.failures, []);
}

/** Options that disable background maintenance, so that only requests repair replicas. */
export const requestsAlone = {
  antiEntropyMs: 1e9,
  handoffMs: 1e9,
  scrubPeriodMs: 1e9,
  collectMs: 1e9,
};

export async function checkError(
  t: ExecutionContext,
  fixture: VirtualFixture,
  request: Promise<unknown>,
  code: ErrorCode,
  definite: boolean,
): Promise<void> {
  const error = await fixture.errorOf(request);
  t.is(error.code, code);
  t.is(error.definite, definite);
}
