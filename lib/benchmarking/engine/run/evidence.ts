/** The record of a measured phase, which the run hands to the verdicts. */
import type { EventLoopUtilization } from 'node:perf_hooks';
import type { Target } from '../targets/target.ts';
import type { ClusterSample, Measurement, PhaseReport } from './measurement.ts';
import type { Phase } from './phase-load.ts';
import type { StepRecorder, Verdict } from './step-recorder.ts';

/** The counters of the benchmark's own thread, and of a cluster, at a time of a phase. */
export interface LoadSample {
  readonly atMs: number;
  readonly thread: EventLoopUtilization;
  readonly cluster: ClusterSample | undefined;
}

export interface Evidence {
  readonly phase: Phase;
  readonly target: Target;
  readonly measurement: Measurement;
  /** The samples in the order of their times, from the start to the end of the phase. */
  readonly samples: readonly LoadSample[];
}

/** The verdicts that a run needs while it continues. Its caller supplies them, because they are a later stage. */
export interface Judge {
  /** Adds the verdicts on a phase to its measurement. */
  phase(evidence: Evidence): void;
  slo(recorder: StepRecorder, run: PhaseReport, errorShareMax: number | null): Verdict;
}
