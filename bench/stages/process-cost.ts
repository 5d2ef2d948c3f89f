/** Measures the time, CPU time and I/O of this process. This file loads no part of the library. */
import fs from 'node:fs';

/**
 * Returns the process's totals. The bytes are those of system calls, whether or not they reach the
 * disk, and are known only on Linux.
 */
function readTotals() {
  const io = process.platform === 'linux' ? fs.readFileSync('/proc/self/io', 'utf8') : '';
  const { user, system } = process.cpuUsage();
  return {
    seconds: performance.now() / 1000,
    cpuSeconds: (user + system) / 1e6,
    readMB: Number(/rchar: (\d+)/.exec(io)?.[1]) / 1e6,
    writtenMB: Number(/wchar: (\d+)/.exec(io)?.[1]) / 1e6,
  };
}

export async function measure(work: () => unknown): Promise<ReturnType<typeof readTotals>> {
  const before = readTotals();
  await work();
  const after = readTotals();
  return {
    seconds: after.seconds - before.seconds,
    cpuSeconds: after.cpuSeconds - before.cpuSeconds,
    readMB: after.readMB - before.readMB,
    writtenMB: after.writtenMB - before.writtenMB,
  };
}
