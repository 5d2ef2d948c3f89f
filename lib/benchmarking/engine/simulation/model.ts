/** The costs that `--simulated` assumes. Every command loads this file, so it must stay small. */

/** A saved baseline states these values, so that a run under another model is not compared with it. */
export const simulationModel = {
  /** The time of one iteration of the event loop, which is what a message needs on a link without latency. */
  linkMs: 0.05,
  fsyncMs: 1,
  /** The replica operations per second of each node, unless `--node-capacity` sets them. */
  nodeCapacity: 2000,
  /** The operations per second that the clients of a closed loop can start. A cached read costs nothing else. */
  clientCapacity: 10_000,
} as const;
