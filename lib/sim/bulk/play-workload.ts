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
}

export interface Faults {
  /** No round starts after faults have been injected for this long. */
  readonly durationMs: number;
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
  { ...usual, checker: 'I33 range reads', Workload: RangeWorkload },
  { ...usual, checker: 'I34 strict serializability', Workload: IsolationWorkload },
  { ...usual, checker: 'I35 unique indexes', Workload: UniqueWorkload },
  { ...usual, checker: RULES_CHECKER, Workload: RulesWorkload, timeoutFactor: 4 },
];

const ROUND_COUNT = 6;
/** The pause before a round is at most this long, so that different faults are active in each. */
const PAUSE_MS_MAX = 400;
const RETRY_DELAY_MS = 200;
/** The time within which each final step must succeed once the faults are healed. */
const RECOVERY_MS_MAX = 120_000;

/** Returns the time after which a run counts as hung. Some checks wait for request timeouts. */
export function runMsMaxOf(requestTimeoutMs: number): number {
  return 600_000 + 25 * requestTimeoutMs;
}

export async function playWorkload(
  workload: Workload,
  faults: Faults,
  { time, random, report }: WorkloadOptions,
): Promise<void> {
  const healMs = time.nowMs + faults.durationMs;
  faults.start();
  for (let round = 0; round < ROUND_COUNT && time.nowMs < healMs; round++) {
    await time.sleep(random.int(PAUSE_MS_MAX));
    await workload.playRound();
  }
  await faults.heal();
  for (const step of workload.finalSteps()) {
    const endMs = time.nowMs + RECOVERY_MS_MAX;
    while (!(await step())) {
      if (time.nowMs > endMs) return report('calls still fail after all faults were healed');
      await time.sleep(RETRY_DELAY_MS);
      faults.beforeRetry();
    }
  }
}
