/** Runs one phase of a benchmark, such as the load, the warm-up or a round, and measures it. */
import { addAbortListener } from 'node:events';
import { isRingletError } from '../../core/errors.ts';
import { runOperations } from '../../faults/runner.ts';
import { untilInterrupted } from '../../terminal/with-cluster.ts';
import { simulation } from '../workloads/current-simulation.ts';
import { StoreError } from '../workloads/store-error.ts';
import type { Task, TaskResult } from '../workloads/task.ts';
import { ClosedLoop } from './closed-loop.ts';
import type { Loop } from './loop.ts';
import { Measurement } from './measurement.ts';
import { OpenLoop } from './open-loop.ts';
import { busyCpuMicros, pacingOf } from './pacing.ts';
import type { Phase } from './phase-load.ts';
import { type PhaseCounts, showPhaseProgress } from './phase-progress.ts';

/**
 * The time for which a closed-loop client waits after an error. Without it, operations that fail
 * immediately would far outnumber the others and would take CPU time from the nodes.
 */
const ERROR_DELAY_MS = 10;

/** How long an interrupted phase waits for the operations in flight. */
const DRAIN_MS = 1000;

interface Started {
  readonly task: Task;
  readonly startMs: number;
  result: TaskResult | undefined;
}

/** Runs a phase. If the signal aborts, it resolves to the measurements so far. */
export async function runPhase(
  phase: Phase,
  nextTask: (nowMs: number) => Task,
  signal: AbortSignal,
): Promise<Measurement> {
  const { clients, targetPerSecond, partCount = 1, timeoutMs = Number.POSITIVE_INFINITY } = phase;
  const isOpenLoop = targetPerSecond !== null;
  const loop: Loop = isOpenLoop
    ? new OpenLoop(phase)
    : new ClosedLoop(clients, phase.count, 1000 * (phase.secondsMax ?? Number.POSITIVE_INFINITY));
  const { clock, pause } = pacingOf(isOpenLoop);
  const counts: PhaseCounts = { succeeded: 0, failed: 0 };
  let startedCount = 0;
  const service = { sumMs: 0, minMs: Number.POSITIVE_INFINITY };
  let nextPart = 1;
  let isReported = false;
  using _progress = showPhaseProgress(phase, counts);
  phase.onBegin?.();
  const cpuMicros = phase.isRemote || simulation !== null ? () => 0 : busyCpuMicros;
  const startMs = performance.now();
  const parts = [{ measurement: new Measurement(), startMs, startCpu: cpuMicros() }];
  let interruptedMs = signal.aborted ? 0 : null;
  using _listener = addAbortListener(signal, () => {
    interruptedMs ??= clock.nowMs - startMs;
  });
  const running = runOperations<Started>({
    clock,
    clients,
    targetPerSecond,
    dueMs: (index) => loop.dueMs!(index),
    errorDelayMs: ERROR_DELAY_MS,
    pause,
    next(client) {
      const nowMs = performance.now();
      const inFlightCount = startedCount - counts.succeeded - counts.failed;
      if (signal.aborted || !loop.mayStart(client, nowMs - startMs, startedCount, inFlightCount))
        return null;
      const [progress, partMs] = loop.partTimeOf(nowMs - startMs, startedCount++);
      if (progress * partCount >= nextPart) {
        nextPart = Math.floor(progress * partCount) + 1;
        parts.push({
          measurement: new Measurement(),
          startMs: startMs + partMs,
          startCpu: cpuMicros(),
        });
      }
      return { task: nextTask(nowMs), startMs: nowMs, result: undefined };
    },
    async perform(started) {
      started.result = await started.task.run();
    },
    finish({ task, result, startMs: beginMs }, latencyMs, error) {
      if (isReported) return;
      const nowMs = isOpenLoop ? performance.now() : beginMs + latencyMs;
      service.sumMs += nowMs - beginMs;
      service.minMs = Math.min(service.minMs, nowMs - beginMs);
      const sample = {
        kind: task.kind,
        latencyMs,
        errorCode: codeOf(error),
        isLate: isOpenLoop && error === null && latencyMs > timeoutMs,
        result,
        work: task.work,
        counts: task.counts,
      };
      parts.at(-1)!.measurement.record(sample);
      loop.onFinished?.(sample, nowMs - startMs);
      phase.onFinished?.(sample);
      counts[error === null ? 'succeeded' : 'failed'] += 1;
    },
  });
  await untilInterrupted(running, signal, DRAIN_MS).catch((error: unknown) => {
    if (!signal.aborted || error !== signal.reason) throw error;
  });
  isReported = true;
  const total = mergeParts(parts, clock.nowMs, cpuMicros());
  total.serviceRatio = service.sumMs / startedCount / service.minMs;
  loop.finish(total, startedCount, interruptedMs);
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
