/** Measures the CPU load of unrelated processes, which makes a trial's figures unreliable. */
import fs from 'node:fs';
import os from 'node:os';
import { round } from '../../lib/terminal/output.ts';

/** Linux reports the CPU time of a process in ticks of 1/100 second. */
const TICKS_PER_SECOND = 100;

/**
 * Starts metering all processes except this one and those in `pids`.
 * @returns a function that returns the fraction of the machine's CPU capacity that they have used,
 * or NaN on systems other than Linux
 */
export function startMeter(pids: readonly number[]): () => number {
  const startMs = performance.now();
  const cpu = cpuSecondsOf(pids);
  const machine = busySeconds();
  return () => {
    const seconds = (performance.now() - startMs) / 1000;
    const cpuSeconds = cpuSecondsOf(pids) - cpu;
    const othersSeconds = Math.max(0, busySeconds() - machine - cpuSeconds);
    return round(othersSeconds / seconds / os.cpus().length, 2);
  };
}

/**
 * Returns the total CPU time that this process and the processes in `pids` have used since they
 * started.
 */
function cpuSecondsOf(pids: readonly number[]): number {
  if (process.platform !== 'linux') return Number.NaN;
  const { user, system } = process.cpuUsage();
  return pids.reduce((sum, pid) => sum + cpuSecondsOfOne(pid), (user + system) / 1e6);
}

function cpuSecondsOfOne(pid: number): number {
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
