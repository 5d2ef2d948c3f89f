/**
 * Finds out whether something other than the store has limited a run. The store is blamed only if nothing
 * else can be: the limit on operations in flight, the load generator's thread, or the window of Ringlet's client.
 */
import { activeShareOf, BUSY_SHARE_MIN } from '../probes/node-load.ts';
import { simulation } from '../simulation/current.ts';
import { simulationModel } from '../simulation/model.ts';
import type { Target } from '../targets/target.ts';
import type { Bottleneck, ClusterSample, Measurement } from './measurement.ts';
import type { Phase } from './phase-load.ts';

/** A modeled node below this utilization limits nothing. */
const UTILIZATION_MIN = 0.7;

/** The load generator is at its limit if it uses this share of its thread, or of its modeled capacity. */
const GENERATOR_SHARE_MAX = 0.9;

/** A server has no queue if its mean latency is within this factor of its lowest. */
const UNQUEUED_RATIO_MAX = 1.5;

/** A smaller share of the operations explains nothing, whether they waited for something or failed. */
export const NOTABLE_SHARE = 0.01;

interface Evidence {
  readonly phase: Phase;
  readonly target: Target;
  readonly measurement: Measurement;
  /** The share of the time for which the benchmark's own thread was not idle. */
  readonly threadShare: number;
  /** The counters of a cluster before and after the phase. */
  readonly samples: readonly [ClusterSample, ClusterSample] | undefined;
}

export function bottleneckOf(evidence: Evidence): Bottleneck | null {
  const { phase, target, measurement, threadShare, samples } = evidence;
  const { operations, errors, opsPerSecond, fellBehind, heldBack } = measurement.report();
  if (phase.targetPerSecond === null) {
    const isAtLimit =
      simulation === null
        ? !target.isInProcess && threadShare > GENERATOR_SHARE_MAX
        : opsPerSecond > GENERATOR_SHARE_MAX * simulationModel.clientCapacity;
    if (isAtLimit) return 'generator';
    return errors < NOTABLE_SHARE * operations && hasRoom(evidence) ? 'clients' : null;
  }
  if (fellBehind === null) return null;
  if (heldBack > NOTABLE_SHARE * operations) return hasRoom(evidence) ? 'clients' : null;
  // SQLite and nodes without a worker thread run on the generator's thread, so they delay the starts themselves.
  const sharesThread = target.isInProcess && !target.cluster?.threads;
  if (measurement.hasStartedLate && !sharesThread) return 'generator';
  const queuedCount = samples ? samples[1].queued - samples[0].queued : 0;
  const isQueued = queuedCount > NOTABLE_SHARE * operations && errors < NOTABLE_SHARE * operations;
  return isQueued && hasRoom(evidence) ? 'window' : null;
}

/** Returns true if the store shows no sign of being saturated. */
function hasRoom({ target, measurement, threadShare, samples }: Evidence): boolean {
  if (samples === undefined) {
    // A server's utilization is unknown, but a queue would show in its latencies.
    return target.isInProcess
      ? threadShare < BUSY_SHARE_MIN
      : measurement.serviceRatio < UNQUEUED_RATIO_MAX;
  }
  const { nodes } = measurement.report().nodeLoad!;
  if (nodes.some(({ utilization }) => (utilization ?? 0) >= UTILIZATION_MIN)) return false;
  return simulation !== null || activeShareOf(samples[0].nodes, samples[1].nodes) < BUSY_SHARE_MIN;
}
