/** Everything that `ringlet try` has found out, from which each kind of report is written. */
import type { BaselineEntry } from '../findings/baseline.ts';
import type { Finding } from '../findings/finding.ts';
import type { PlanResult } from '../plan-runner.ts';
import type { Plan } from '../plans.ts';
import type { Run } from '../run.ts';

export interface ReportedFinding extends Finding {
  /** The baseline's entry for the finding, or `null` if the finding is new. */
  readonly acceptedBy: BaselineEntry | null;
  /** The command that reproduces the finding. */
  readonly repeat: string;
  /** The path of the finding's Markdown report. */
  readonly reportFile: string;
}

export interface Outcome {
  /** The run without faults, or `null` if the time budget ended before it did. */
  readonly faultFree: Run | null;
  /** All requested plans, including those whose faults applied to no request. */
  readonly wanted: readonly Plan[];
  readonly results: readonly PlanResult[];
  readonly findings: readonly ReportedFinding[];
  /** The baseline's entries that match no finding, although their faults were fully tested. */
  readonly outdated: readonly BaselineEntry[];
  /** False if the time budget or the limit on runs has cut the tests short. */
  readonly isComplete: boolean;
  /** True if most tests fail without faults. */
  readonly isBroken: boolean;
  readonly verdict: 'passed' | 'failed' | 'untested';
}
