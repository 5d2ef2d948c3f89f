/** Measures the processor time of a trial with all its threads and servers, and that of other programs meanwhile. */
import fs from 'node:fs';
import os from 'node:os';
import { round } from '../../lib/terminal/output.ts';

/** Linux reports the processor time of a process in hundredths of a second. */
const TICKS_PER_SECOND = 100;

/** Time and processor time since a meter was started. */
interface MeterReading {
  readonly seconds: number;
  /** Over all threads and processes. NaN if there are other processes and the system does not report their time. */
  readonly cpuSeconds: number;
  /** The share of the machine's processor time that other programs took. */
  readonly othersShare: number;
}

/** Starts a meter for this process and the given ones. @returns a function that reads it */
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

/** The processor time of this process and the given ones, since they started. */
function cpuSecondsOf(pids: readonly number[]): number {
  if (pids.length > 0 && process.platform !== 'linux') return Number.NaN;
  const { user, system } = process.cpuUsage();
  return pids.reduce((sum, pid) => sum + cpuSecondsOfOne(pid), (user + system) / 1e6);
}

export function cpuSecondsOfOne(pid: number): number {
  const stat = fs.readFileSync(`/proc/${pid}/stat`, 'utf8');
  // The name of the program ends at the last bracket and may contain anything. User and system time are fields 14 and 15.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}

/** The time that all cores have worked since the machine started, for any program. */
function busySeconds(): number {
  const times = os.cpus().map(({ times }) => times.user + times.nice + times.sys + times.irq);
  return times.reduce((sum, milliseconds) => sum + milliseconds, 0) / 1000;
}
