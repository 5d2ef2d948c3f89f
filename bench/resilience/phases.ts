/** The phases of the resilience benchmark, and their grouping into sessions. */
import type { Checkout, SideSetup } from '../scale/workload.ts';

export const phases = {
  cold: 'the first 10 s after opening',
  steady: 'the steady state',
  down: 'a node is killed and stays down',
  restart: 'that node restarts',
  join: 'a node joins',
  flush: 'the steady state with flushes',
  slow: "one node's fsyncs take 200 ms, with flushes",
  hot: '20,000 concurrent updates of one key and of as many keys (maps only)',
  failover: '100 kills and 100 freezes of a node in a small cluster (one run)',
} as const;

export type Phase = keyof typeof phases;

export const apis = ['map', 'bucket'] as const;
export type Api = (typeof apis)[number];

/** The phases that must also run, because a phase builds on them or is compared with them. */
export const prerequisites: Readonly<Partial<Record<Phase, readonly Phase[]>>> = {
  cold: ['steady'],
  down: ['steady'],
  restart: ['steady', 'down'],
  join: ['steady'],
  slow: ['flush'],
};

/**
 * The phases of a session share a process and a data directory. `flush` and `slow` have a session
 * each, so that they start from the same state.
 */
export const sessions: readonly {
  readonly phases: readonly Phase[];
  readonly needsData: boolean;
  readonly runsOnce?: boolean;
}[] = [
  { phases: ['cold', 'steady', 'down', 'restart', 'join'], needsData: true },
  { phases: ['flush'], needsData: true },
  { phases: ['slow'], needsData: true },
  { phases: ['hot'], needsData: false },
  { phases: ['failover'], needsData: false, runsOnce: true },
];

/** A command to the process of a session. */
export type Step = Phase | 'load' | 'chart';

export interface SessionSetup extends SideSetup {
  readonly checkout: Checkout;
  readonly api: Api;
}

/** The node into which the latency phases inject their faults. */
export const FAULTY_NODE = 'b';
export const DISK_DELAY_MS = 200;
