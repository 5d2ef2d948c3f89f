/** The progress line of a benchmark phase, which shows the current throughput and the errors. */

import { formatCount, plural } from '../../terminal/output.ts';
import { showProgress } from '../../terminal/progress.ts';
import { simulation } from '../workloads/current-simulation.ts';

/** The numbers of operations that a phase has completed so far. */
export interface PhaseCounts {
  succeeded: number;
  failed: number;
}

/** The interval over which the current throughput is averaged. */
const RATE_WINDOW_MS = 1000;

/**
 * Shows the progress of a phase, in operations if it has a count and otherwise in seconds.
 * @param counts The live counters of the phase.
 */
export function showPhaseProgress(
  phase: { readonly label: string; readonly count: number; readonly secondsMax?: number | null },
  counts: Readonly<PhaseCounts>,
): Disposable {
  const { label, count, secondsMax = null } = phase;
  // The progress bar runs on a real timer, but shows the time of the benchmark.
  const now = () => simulation?.clock.nowMs ?? performance.now();
  const startMs = now();
  let window = { startMs, succeeded: 0 };
  let rate: number | null = null;
  const details = () => {
    const nowMs = now();
    if (rate === null || nowMs - window.startMs >= RATE_WINDOW_MS) {
      rate = ((counts.succeeded - window.succeeded) * 1000) / Math.max(1, nowMs - window.startMs);
      window = { startMs: nowMs, succeeded: counts.succeeded };
    }
    return [`${formatCount(rate)} ops/s`, plural(counts.failed, 'error')];
  };
  const done = () => counts.succeeded + counts.failed;
  if (Number.isFinite(count)) return showProgress(label, count, done, details);
  if (secondsMax === null) return showProgress(label, null, done, details);
  const total = Math.ceil(secondsMax);
  const seconds = () => Math.min(total, Math.floor((now() - startMs) / 1000));
  return showProgress(label, total, seconds, details);
}
