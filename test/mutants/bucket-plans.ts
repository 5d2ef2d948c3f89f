/**
 * Narrow simulator plans for the mutants that the bucket workload detects. They fix the
 * configuration, so that a seed chooses little more than the order of requests and faults.
 */
import type { Plan } from '../../lib/simulator/model-host/plan/plan.ts';

/** Returns the fields for N, R and W, where all W replicas must fsync. */
export function quorums(n: number, r: number, w: number): Partial<Plan> {
  return { n, r, w, dw: w, pr: 0, pw: 0 };
}

/** Three nodes with strict majority quorums and no faults, so every read must see the latest write. */
export const healthy: Partial<Plan> = {
  ...quorums(3, 2, 2),
  nodes: 3,
  partitions: 8,
  strict: true,
  resize: false,
  buckets: 1,
  lastWriterWins: false,
  durability: 'full',
  syncMs: 0,
  scheduler: 'random',
  // Half of all runs skip the checks after their last round, such as the one for lost writes.
  rounds: 2,

  clients: 2,
  sessions: 12,
  mapSessions: 0,
  keys: 8,
  valueBytes: 8,
  readShare: 0.3,
  blindShare: 0.1,
  staleShare: 0.1,
  setShare: 0,
  deleteShare: 0,
  ownQuorumShare: 0,
  sessionShare: 0,
  burstMs: 0,
  timeoutMs: 500,

  siblingCountMax: 100,
  turnCountMax: 512,
  mailboxCountMax: 10_000,
  coordinatorCountMax: 10_000,
  clientSentCountMax: 1_024,
  clientHeldCountMax: 1_024,
  hintCountMax: 10_000,
  hintBytesMax: 2 ** 26,
  handoffCountMax: 64,
  syncCountMax: 256,
  collectCountMax: 256,
  spentCountMax: 32,

  hedgeAfterMs: 20,
  readRepairSample: 0,
  probeMs: 50,
  idleProbeMs: 500,
  downMs: 250,
  handoffMs: 50,
  antiEntropyMs: 1_000,
  scrubPeriodMs: 5_000,
  collectMs: 2_000,
  gossipMs: 500,

  faults: [],
  faultsPerSecond: 8,
  isWithinModel: true,
  buggify: false,
  awaitsCollection: false,
};

/** Lost and delayed messages make replicas differ, so reads depend on their quorums and on merging. */
export const laggingReplicas: Partial<Plan> = {
  ...healthy,
  faults: ['loss', 'delay'],
  loss: 0.2,
  latencyMs: 1,
  jitterMs: 10,
};

/** Nodes miss writes while they are down. With many keys, later writes rarely repair them. */
export const missedWrites: Partial<Plan> = {
  ...healthy,
  keys: 100,
  faults: ['crash'],
  faultsPerSecond: 4,
};

/** Keys are constantly deleted, garbage collected and written again. */
export const deletes: Partial<Plan> = {
  ...healthy,
  deleteShare: 0.5,
  readShare: 0.2,
  collectMs: 50,
  antiEntropyMs: 100,
  operationsPerSecond: 100,
};

/**
 * A node with a full disk rejects writes, but still serves reads. With W = N and R = 1, its reads
 * are stale if a write was acknowledged without it.
 */
export const rejectedWrites: Partial<Plan> = {
  ...healthy,
  ...quorums(3, 1, 3),
  faults: ['disk-full'],
};
