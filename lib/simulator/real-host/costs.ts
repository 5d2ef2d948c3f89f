/** The default costs of virtual time. Every command loads this file, so it must stay small. */

/** The time of one iteration of the event loop, which is what a message needs on a link without latency. */
export const ITERATION_MS = 0.05;
export const FSYNC_MS = 1;
