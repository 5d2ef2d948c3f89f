/**
 * A CPU meter. It measures the CPU time of a trial, including all of its threads and server
 * processes, and the CPU load of unrelated processes during the trial.
 */
import fs from 'node:fs';
import os from 'node:os';
import { round } from '../../lib/terminal/output.ts';

/** Linux reports the CPU time of a process in ticks of 1/100 second. */
const TICKS_PER_SECOND = 100;

/** The wall-clock time and CPU time since a meter was started. */
interface MeterReading {
  readonly seconds: number;
  /**
   * The CPU time of all threads of the metered processes. It is NaN if other processes are metered
   * on a system other than Linux.
   */
  readonly cpuSeconds: number;
  /** The fraction of the machine's CPU capacity that unrelated processes used. */
  readonly othersShare: number;
}

/**
 * Starts metering this process and the processes in `pids`.
 * @returns a function that reads the meter
 */
export function startMeter(pids: readonly number[] = []): () => MeterReading {
  const startMs = performance.now();
  const cpu = cpuSecondsOf(pids);
  const machine = busySeconds();
  return () => {
    const seconds = (performance.now() - startMs) / 1000;
    const cpuSeconds = cpuSecondsOf(pids) - cpu;
    const othersSeconds = Math.max(0, busySeconds() - machine - cpuSeconds);
    const othersShare = round(othersSeconds / seconds / os.cpus().length, 2);
    return { seconds, cpuSeconds, othersShare };
  };
}

/**
 * Returns the total CPU time that this process and the processes in `pids` have used since they
 * started.
 */
function cpuSecondsOf(pids: readonly number[]): number {
  if (pids.length > 0 && process.platform !== 'linux') return Number.NaN;
  const { user, system } = process.cpuUsage();
  return pids.reduce((sum, pid) => sum + cpuSecondsOfOne(pid), (user + system) / 1e6);
}

export function cpuSecondsOfOne(pid: number): number {
  const stat = fs.readFileSync(`/proc/${pid}/stat`, 'utf8');
  // The command name in `/proc/PID/stat` can contain any character, so parsing starts after the
  // last parenthesis. User and system time are fields 14 and 15.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}

/** Returns the total non-idle time of all CPU cores since the machine booted. */
function busySeconds(): number {
  const times = os.cpus().map(({ times }) => times.user + times.nice + times.sys + times.irq);
  return times.reduce((sum, milliseconds) => sum + milliseconds, 0) / 1000;
}
