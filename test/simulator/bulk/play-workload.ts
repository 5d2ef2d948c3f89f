/**
 * The workloads of the bulk run, and the course that each of them takes on any deployment. It plays a few
 * rounds while faults are injected. The faults are then healed, after which its calls must complete.
 */
import { BulkWorkload } from './bulk-workload.ts';
import { IsolationWorkload } from './isolation-workload.ts';
import { RangeWorkload } from './range-workload.ts';
import { RulesWorkload } from './rules-workload.ts';
import { UniqueWorkload } from './unique-workload.ts';
import type { Workload, WorkloadOptions } from './workload.ts';

export interface WorkloadKind {
  /** The name under which the workload reports all of its violations. */
  readonly checker: string;
  readonly Workload: new (options: WorkloadOptions) => Workload;
  /** A larger cluster would spend most of the run on heartbeats and on scans of empty partitions. */
  readonly nodeCountMax: number;
  /** The factor for a timeout that suits a single commit, if a call can wait for several of them. */
  readonly timeoutFactor: number;
  /** True if the workload also runs on nodes that share disks. */
  readonly allowsDisks?: boolean;
  /** True if the workload also runs with faults that destroy more than a majority tolerates. */
  readonly allowsLosses?: boolean;
}

export interface Faults {
  /** No round starts after faults have been injected for this long. */
  readonly durationMs: number;
  /** True if the faults may leave items permanently unreadable, so that calls need not recover. */
  readonly mayDestroyItems?: boolean;
  start(): void;
  heal(): void | Promise<void>;
  /** Is called before a step is retried, to heal the faults that took effect late. */
  beforeRetry(): void;
}

export const BULK_CHECKER = 'I29 bulk calls';
export const RULES_CHECKER = 'I36 rules of calls';

const usual = { nodeCountMax: 5, timeoutFactor: 1 } as const;

export const WORKLOADS: readonly WorkloadKind[] = [
  { ...usual, checker: BULK_CHECKER, Workload: BulkWorkload, nodeCountMax: 9 },
  { ...usual, checker: 'I33 range reads', Workload: RangeWorkload, allowsLosses: true },
  {
    ...usual,
    checker: 'I34 strict serializability',
    Workload: IsolationWorkload,
    allowsDisks: true,
  },
  { ...usual, checker: 'I35 unique indexes', Workload: UniqueWorkload },
  { ...usual, checker: RULES_CHECKER, Workload: RulesWorkload, timeoutFactor: 4 },
];

const ROUND_COUNT = 6;
/** The pause before a round is at most this long, so that different faults are active in each. */
const PAUSE_MS_MAX = 400;
const RETRY_DELAY_MS = 200;
/** The time within which each final step must succeed once the faults are healed. */
const RECOVERY_MS_MAX = 120_000;
/** A step that may never succeed is given up after this time. */
const DESTROYED_MS = 10_000;

/** Returns the time after which a run counts as hung. Some checks wait for request timeouts. */
export function runMsMaxOf(requestTimeoutMs: number): number {
  return 600_000 + 25 * requestTimeoutMs;
}

/** Plays the rounds with faults, and heals those. */
export async function playRounds(
  workload: Workload,
  faults: Faults,
  { time, random }: WorkloadOptions,
): Promise<void> {
  const healMs = time.nowMs + faults.durationMs;
  faults.start();
  for (let round = 0; round < ROUND_COUNT && time.nowMs < healMs; round++) {
    await time.sleep(random.int(PAUSE_MS_MAX));
    await workload.playRound();
  }
  await faults.heal();
}

/** Retries each step until it succeeds. Resolves to `false` if one has never done so. */
export async function playSteps(
  steps: ReturnType<Workload['finalSteps']>,
  faults: Faults,
  { time, report }: WorkloadOptions,
): Promise<boolean> {
  for (const step of steps) {
    const endMs = time.nowMs + (faults.mayDestroyItems ? DESTROYED_MS : RECOVERY_MS_MAX);
    while (!(await step())) {
      if (time.nowMs > endMs) {
        if (!faults.mayDestroyItems) report('calls still fail after all faults were healed');
        return false;
      }
      await time.sleep(RETRY_DELAY_MS);
      faults.beforeRetry();
    }
  }
  return true;
}
