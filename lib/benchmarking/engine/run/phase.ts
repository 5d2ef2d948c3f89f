/** Runs one phase of a benchmark, such as the load, the warm-up or a round, and measures it. */
import { addAbortListener } from 'node:events';
import type { Prng } from '../../../core/base/prng.ts';
import { runOperations } from '../../../core/base/runner.ts';
import type { Timing } from '../../../core/base/time.ts';
import { isRingletError } from '../../../core/errors.ts';
import { round } from '../../../terminal/output.ts';
import { untilInterrupted } from '../../../terminal/with-cluster.ts';
import { StoreError } from '../targets/store.ts';
import { Schedule } from './arrivals.ts';
import { closedLoopLoad, openLoopLoad } from './full-load.ts';
import { Measurement } from './measurement.ts';
import { busyCpuMicros, createEventLoopPause, exactClock, timerClock } from './pacing.ts';
import { type PhaseCounts, showPhaseProgress } from './phase-progress.ts';
import type { Sample, Task, TaskResult } from './task.ts';

/**
 * The time for which a closed-loop client waits after an error. Without it, operations that fail
 * immediately would far outnumber the others and would take CPU time from the nodes.
 */
const ERROR_DELAY_MS = 10;

/** How long an interrupted phase waits for the operations in flight. */
const DRAIN_MS = 1000;

/** The load of a phase, and its length. */
export interface Phase {
  readonly label: string;
  /** The maximum number of operations in flight. */
  readonly clients: number;
  /** The rate of an open loop, or `null` for a closed loop. */
  readonly targetPerSecond: number | null;
  /** The source of an open loop's Poisson arrivals. Without it, they are evenly spaced. */
  readonly arrivalRandom?: Prng | null;
  /** The maximum number of operations, which may be infinite. */
  readonly count: number;
  readonly secondsMax: number | null;
  /** The number of equal periods that the measurement reports as its `parts`. @default 1 */
  readonly partCount?: number;
  /** True if the target runs in another process, whose CPU time is not visible here. */
  readonly isRemote?: boolean;
  /** The clock that paces an open loop. @default {@link exactClock} */
  readonly clock?: Timing;
  /** Called just before the first operation. */
  onBegin?(): void;
  /** Called when an operation completes. The count of operations in flight includes it. */
  onFinished?(sample: Sample, inFlightCount: number): void;
}

interface Started {
  readonly task: Task;
  readonly index: number;
  result: TaskResult | undefined;
}

/** Runs a phase. If the signal aborts, it resolves to the measurements so far. */
export async function runPhase(
  phase: Phase,
  nextTask: (nowMs: number) => Task,
  signal: AbortSignal,
): Promise<Measurement> {
  const { clients, targetPerSecond, partCount = 1, arrivalRandom = null } = phase;
  const secondsMax = phase.secondsMax ?? Number.POSITIVE_INFINITY;
  const isOpenLoop = targetPerSecond !== null;
  const countMax = isOpenLoop
    ? Math.min(phase.count, Math.ceil(round(secondsMax * targetPerSecond, 6)))
    : phase.count;
  const fullLoad = isOpenLoop ? openLoopLoad(targetPerSecond, countMax) : closedLoopLoad(clients);
  const schedule = isOpenLoop
    ? new Schedule(targetPerSecond, countMax, secondsMax, arrivalRandom)
    : null;
  const catchUpMs = schedule?.catchUpMs ?? 0;
  const counts: PhaseCounts = { succeeded: 0, failed: 0 };
  let startedCount = 0;
  let nextPart = 1;
  let isReported = false;
  using _progress = showPhaseProgress(phase, counts);
  phase.onBegin?.();
  const cpuMicros = phase.isRemote ? () => 0 : busyCpuMicros;
  const startMs = performance.now();
  const parts = [{ measurement: new Measurement(), startMs, startCpu: cpuMicros() }];
  const endMs = startMs + secondsMax * 1000 + catchUpMs;
  let interruptedMs = signal.aborted ? startMs : Number.POSITIVE_INFINITY;
  using _listener = addAbortListener(signal, () => {
    interruptedMs = Math.min(interruptedMs, performance.now());
  });
  const running = runOperations<Started>({
    clock: phase.clock ?? (isOpenLoop ? exactClock : timerClock),
    clients,
    targetPerSecond,
    dueMs: (index) => schedule!.next(index),
    errorDelayMs: ERROR_DELAY_MS,
    pause: createEventLoopPause(isOpenLoop),
    next(client) {
      const nowMs = performance.now();
      fullLoad.onReady?.(client, nowMs);
      if (startedCount >= countMax || signal.aborted || nowMs >= endMs) return null;
      // Parts are timed as if arrivals were evenly spaced, so that bursts do not appear as noise.
      const evenMs = nowMs - (schedule?.offsetMs ?? 0);
      const progress = Math.max(startedCount / countMax, (evenMs - startMs) / (endMs - startMs));
      if (progress * partCount >= nextPart) {
        nextPart = Math.floor(progress * partCount) + 1;
        parts.push({ measurement: new Measurement(), startMs: evenMs, startCpu: cpuMicros() });
      }
      return { task: nextTask(nowMs), index: startedCount++, result: undefined };
    },
    async perform(started) {
      started.result = await started.task.run();
    },
    finish({ task, index, result }, latencyMs, error) {
      if (isReported) return;
      const sample = {
        kind: task.kind,
        latencyMs,
        errorCode: codeOf(error),
        result,
        work: task.work,
        counts: task.counts,
      };
      parts.at(-1)!.measurement.record(sample);
      fullLoad.onFinished?.(index, latencyMs);
      phase.onFinished?.(sample, startedCount - counts.succeeded - counts.failed);
      counts[error === null ? 'succeeded' : 'failed'] += 1;
    },
  });
  await untilInterrupted(running, signal, DRAIN_MS).catch((error: unknown) => {
    if (!signal.aborted || error !== signal.reason) throw error;
  });
  isReported = true;
  const total = mergeParts(parts, performance.now(), cpuMicros());
  const seconds = signal.aborted ? null : fullLoad.secondsFor(startedCount);
  total.drainSeconds = Math.max(0, total.seconds - (seconds ?? total.seconds));
  if (isOpenLoop) {
    const dueCount = Math.floor(((interruptedMs - catchUpMs - startMs) / 1000) * targetPerSecond);
    total.notStarted = Math.max(0, Math.min(countMax, dueCount) - startedCount);
  }
  return total;
}

function mergeParts(
  parts: readonly { measurement: Measurement; startMs: number; startCpu: number }[],
  endMs: number,
  endCpu: number,
): Measurement {
  const total = new Measurement();
  for (const [index, { measurement, startMs, startCpu }] of parts.entries()) {
    measurement.seconds = ((parts[index + 1]?.startMs ?? endMs) - startMs) / 1000;
    measurement.cpuMicros = (parts[index + 1]?.startCpu ?? endCpu) - startCpu;
    total.merge(measurement);
  }
  return total;
}

/** @throws `error` if it is not the failure of a request */
function codeOf(error: unknown): string | null {
  if (error === null) return null;
  if (error instanceof StoreError || isRingletError(error)) return error.code;
  throw error;
}
