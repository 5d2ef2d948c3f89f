/** Derives the constraints on the calls of maps from the limits and the zones of a plan. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';

/** The number of items that the main run writes. */
export const ITEM_COUNT = 4;
/** An operation sends several requests in sequence, so its timeout allows for this many zone round trips. */
const ROUND_TRIP_COUNT = 10;
const CALL_ITEM_COUNT_MAX = 16;

/**
 * Returns the number of map sessions in a plan, or 0 if its limits do not allow a concurrent
 * request for each item.
 */
export function mapSessionsOf(plan: Plan): number {
  const { mapSessions = 0, clientSentCountMax, clientHeldCountMax, coordinatorCountMax } = plan;
  const requestCountMax = clientSentCountMax + clientHeldCountMax;
  // A low limit on a coordinator's concurrent requests is acceptable if the client can queue the
  // requests that the coordinator rejects.
  const isEnough = coordinatorCountMax >= ITEM_COUNT || clientHeldCountMax >= ITEM_COUNT;
  return requestCountMax >= 4 * ITEM_COUNT && isEnough ? mapSessions : 0;
}

/** Returns the timeout of a map operation. */
export function mapTimeoutOf(plan: Plan, config: { readonly zoneLatencyMs: number }): number {
  return plan.timeoutMs + (ROUND_TRIP_COUNT + queuedCountOf(plan)) * 2 * config.zoneLatencyMs;
}

/** Returns the time for which a write waits for the fsyncs of the writes that its client sends first. */
export function queuedSyncMsOf(plan: Plan): number {
  return plan.durability === 'full' ? queuedCountOf(plan) * plan.syncMs : 0;
}

/** A client that may send only a few requests at a time handles the items of a call one after the other. */
function queuedCountOf(plan: Plan): number {
  return Math.floor((CALL_ITEM_COUNT_MAX * plan.n) / plan.clientSentCountMax);
}
