/**
 * Timeouts that count CPU time, for concurrent tasks that never wait for I/O. Unlike a timer, they do
 * not expire because the machine is overloaded or the process was suspended.
 */
import { cpuTimeMs } from '../../../workers/system/processes.ts';

const POLL_MS = 1000;

interface CpuTimeout extends Disposable {
  readonly signal: AbortSignal;
}

export class CpuTimeouts {
  private readonly limitMs: number;
  private readonly readCpuMs: () => number;
  /** The CPU time that each running task has used. */
  private readonly usedMs = new Map<AbortController, number>();
  private lastCpuMs = 0;

  constructor(limitMs: number, readCpuMs: () => number = cpuTimeMs) {
    this.limitMs = limitMs;
    this.readCpuMs = readCpuMs;
  }

  /** Starts the timeout of a task. The caller disposes of the result when the task ends. */
  start(): CpuTimeout {
    const controller = new AbortController();
    this.charge();
    this.usedMs.set(controller, 0);
    const timer = setInterval(() => this.charge(), POLL_MS);
    return {
      signal: controller.signal,
      [Symbol.dispose]: () => {
        clearInterval(timer);
        this.charge();
        this.usedMs.delete(controller);
      },
    };
  }

  /** Divides the process's CPU time since the last call equally among the running tasks. */
  private charge(): void {
    const cpuMs = this.readCpuMs();
    const shareMs = (cpuMs - this.lastCpuMs) / this.usedMs.size;
    this.lastCpuMs = cpuMs;
    for (const [controller, usedMs] of this.usedMs) {
      this.usedMs.set(controller, usedMs + shareMs);
      if (usedMs + shareMs > this.limitMs) controller.abort();
    }
  }
}
