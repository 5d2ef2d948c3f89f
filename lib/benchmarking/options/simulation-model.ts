/** The costs that `--simulated` assumes. Every command loads this file, so it must stay small. */
import { FSYNC_MS, ITERATION_MS } from '../../simulator/real-host/costs.ts';

/** A saved baseline states these values, so that a check under another model can say what has changed. */
export const simulationModel = {
  linkMs: ITERATION_MS,
  fsyncMs: FSYNC_MS,
  /** The replica operations per second of each node, unless `--node-capacity` sets them. */
  nodeCapacity: 2000,
  /** The operations per second that the clients of a closed loop can start. A cached read costs nothing else. */
  clientCapacity: 10_000,
} as const;
