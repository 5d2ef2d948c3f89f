/**
 * Finds out whether something other than the store has limited a run. The store is blamed only if nothing
 * else can be: the limit on operations in flight, the load generator's thread, or the window of Ringlet's client.
 * In an open loop, only the first interval in which the backlog grew counts as evidence.
 */

import { simulationModel } from '../options/simulation-model.ts';
import type { Bottleneck } from '../run/measurement.ts';
import type { Evidence } from '../run/session.ts';
import { simulation } from '../workloads/current-simulation.ts';
import {
  activeShareOf,
  BUSY_SHARE_MIN,
  NodeLoad,
  type NodeSample,
} from '../workloads/probes/node-load.ts';

/** A modeled node below this utilization limits nothing. */
const UTILIZATION_MIN = 0.7;

/** The load generator is at its limit if it uses this share of its thread, or of its modeled capacity. */
const GENERATOR_SHARE_MAX = 0.9;

/** A server has no queue if its mean latency is within this factor of its lowest. */
const UNQUEUED_RATIO_MAX = 1.5;

/** A smaller share of the operations explains nothing, whether they waited for something or failed. */
export const NOTABLE_SHARE = 0.01;

export function bottleneckOf(evidence: Evidence): Bottleneck | null {
  const { phase, target, measurement } = evidence;
  const { operations, errors, opsPerSecond, heldBack, nodeLoad } = measurement.report();
  const [backlog] = measurement.backlogs;
  const [fromMs, toMs] = backlog
    ? [1000 * backlog.atSeconds, 1000 * backlog.endSeconds]
    : [0, Number.POSITIVE_INFINITY];
  const inside = evidence.samples.filter(({ atMs }) => atMs >= fromMs && atMs <= toMs);
  if (inside.length < 2 && (phase.curve || phase.events?.length)) return null;
  const samples = inside.length < 2 ? evidence.samples : inside;
  const [first, last] = [samples[0]!, samples.at(-1)!];
  const threadShare = performance.eventLoopUtilization(last.thread, first.thread).utilization;
  const [before, after] = [first.cluster, last.cluster];
  // A server's utilization is unknown, but a queue would show in its latencies.
  const hasRoom =
    before && after
      ? hasIdleNodes(before.nodes, after.nodes, nodeLoad!.capacity)
      : target.isInProcess
        ? threadShare < BUSY_SHARE_MIN
        : measurement.serviceRatio < UNQUEUED_RATIO_MAX;
  const notable = NOTABLE_SHARE * operations;
  if (phase.targetPerSecond === null) {
    const isAtLimit =
      simulation === null
        ? !target.isInProcess && threadShare > GENERATOR_SHARE_MAX
        : opsPerSecond > GENERATOR_SHARE_MAX * simulationModel.clientCapacity;
    if (isAtLimit) return 'generator';
    return errors < notable && hasRoom ? 'clients' : null;
  }
  if (backlog === undefined) return null;
  // After a fault, nodes can be idle because they are frozen or wait for their disks.
  const isIdle = hasRoom && (backlog.event === null || /^\S+ rate [^;]*$/.test(backlog.event));
  if (heldBack > notable) return isIdle ? 'clients' : null;
  // SQLite and nodes without a worker thread run on the generator's thread, so they delay the starts themselves.
  const sharesThread = target.isInProcess && !target.cluster?.threads;
  if (measurement.hasStartedLate && !sharesThread) return 'generator';
  const isQueued = before && after && after.queued - before.queued > notable;
  return isQueued && errors < notable && isIdle ? 'window' : null;
}

/** Returns true if the nodes were measured, and show no sign of being saturated. */
function hasIdleNodes(before: NodeSample, after: NodeSample, capacity: number | null): boolean {
  const load = new NodeLoad();
  load.add(before, after);
  const { nodes } = load.report(capacity);
  if (nodes.some(({ utilization }) => (utilization ?? 0) >= UTILIZATION_MIN)) return false;
  return simulation === null ? activeShareOf(before, after) < BUSY_SHARE_MIN : nodes.length > 0;
}
