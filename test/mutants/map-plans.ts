/**
 * Narrow simulator plans for the mutants that the map workload detects.
 *
 * The seed's number, rather than the plan, decides whether the map has indexes (half of the seeds) or a
 * watch (two thirds), and whether the nodes crash with the sequencer (half). A mutant that needs one of
 * these is detected by at most that fraction of the seeds.
 */
import type { Plan } from '../../lib/sim/plan/plan.ts';
import { healthy, quorums } from './bucket-plans.ts';

/** Many sessions share a few items. The only faults are the workload's own process crashes. */
export const busyMap: Partial<Plan> = {
  ...healthy,
  threads: 3,
  rounds: 1,
  mapSessions: 8,
  directWriteShare: 0,
  // The bucket workload cannot be turned off, so it is limited to one request per second.
  sessions: 1,
  keys: 1,
  burstMs: 1_000,
};

/** A single node is the cheapest to simulate, and no other replica can hide its mistakes. */
export const unreplicatedMap: Partial<Plan> = {
  ...busyMap,
  ...quorums(1, 1, 1),
  nodes: 1,
  threads: 1,
};

/**
 * Nodes with full disks reject writes but still serve reads, so partial writes become visible. The request
 * rate is low, because the process crashes after a number of operations, and some nodes then stay down.
 */
export const fullDisks: Partial<Plan> = {
  ...busyMap,
  faults: ['disk-full'],
  operationsPerSecond: 100,
  durationMs: 10_000,
};
