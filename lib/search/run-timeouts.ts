/**
 * Timeouts for concurrent runs that never wait for I/O. A limit on CPU time ends an endless loop, however
 * busy the machine is. A much longer limit on elapsed time ends a run whose thread is blocked.
 *
 * Invariant: elapsed time is counted in timer ticks, so a suspension of the process counts as one tick.
 */
import { cpuTimeMs } from '../../workers/system/processes.ts';

const POLL_MS = 1000;

interface RunLimits {
  readonly cpuMsMax: number;
  readonly elapsedMsMax: number;
}

interface RunTimeout extends Disposable {
  /** Aborts with an error that names the exceeded limit. */
  readonly signal: AbortSignal;
}

export class RunTimeouts {
  private readonly limits: RunLimits;
  private readonly readCpuMs: () => number;
  /** The CPU time that each active run has used. */
  private readonly usedMs = new Map<AbortController, number>();
  private lastCpuMs = 0;

  constructor(limits: RunLimits, readCpuMs: () => number = cpuTimeMs) {
    this.limits = limits;
    this.readCpuMs = readCpuMs;
  }

  /** Starts the timeout of a run. The caller disposes of the result when the run ends. */
  start(): RunTimeout {
    const { elapsedMsMax } = this.limits;
    const controller = new AbortController();
    this.charge();
    this.usedMs.set(controller, 0);
    let elapsedMs = 0;
    const timer = setInterval(() => {
      this.charge();
      elapsedMs += POLL_MS;
      if (elapsedMs <= elapsedMsMax) return;
      const message = `The simulation did not finish within ${elapsedMsMax} ms of elapsed time, so its thread is probably blocked`;
      controller.abort(new Error(message));
    }, POLL_MS);
    return {
      signal: controller.signal,
      [Symbol.dispose]: () => {
        clearInterval(timer);
        this.charge();
        this.usedMs.delete(controller);
      },
    };
  }

  /** Divides the process's CPU time since the last call equally among the active runs. */
  private charge(): void {
    const { cpuMsMax } = this.limits;
    const cpuMs = this.readCpuMs();
    const shareMs = (cpuMs - this.lastCpuMs) / this.usedMs.size;
    this.lastCpuMs = cpuMs;
    for (const [controller, usedMs] of this.usedMs) {
      this.usedMs.set(controller, usedMs + shareMs);
      if (usedMs + shareMs <= cpuMsMax) continue;
      controller.abort(
        new Error(`The simulation did not finish within ${cpuMsMax} ms of CPU time`),
      );
    }
  }
}
