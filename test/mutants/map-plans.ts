/**
 * Narrow simulator plans for the mutants that the workloads of maps detect.
 *
 * The seed, rather than the plan, decides whether the map has indexes or a watch. A mutant that needs one
 * of these is detected by about half of the seeds at most.
 */
import type { Plan } from '../../lib/simulator/model-host/plan/plan.ts';
import { healthy, quorums } from './bucket-plans.ts';

/** The only faults are the workload's own process crashes. */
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

/** Nodes with full disks reject writes but still serve reads, so partial writes become visible. */
export const fullDisks: Partial<Plan> = {
  ...busyMap,
  faults: ['disk-full'],
  operationsPerSecond: 100,
  durationMs: 10_000,
};
