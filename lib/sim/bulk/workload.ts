/** The interface between a bulk run (`run-bulk-seed.ts`) and its workloads. */
import type { Prng } from '../../core/base/prng.ts';
import type { BulkProcessOptions } from './bulk-process.ts';

export interface WorkloadOptions extends Omit<BulkProcessOptions, 'onWritten' | 'unacknowledged'> {
  readonly report: (problem: string, timeline?: readonly string[]) => void;
  /** Draws the variants of the queries (`query-variants.ts`), or is `null` if the run has none. */
  readonly variants: Prng | null;
  readonly log: (line: string) => void;
}

export interface Workload {
  /** Makes some calls while faults are injected. */
  playRound(): Promise<void>;
  /** Returns the steps that follow the faults. Each returns false if it failed and must be retried. */
  finalSteps(): readonly (() => Promise<boolean>)[];
  /** Checks the recorded history. */
  check(): void;
}
