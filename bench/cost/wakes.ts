/** Counts the thread wakeups of this process, measured as voluntary context switches. */
import fs from 'node:fs';

const TASKS = '/proc/self/task';

/** Returns the wakeups of all live threads since they started, or 0 on systems other than Linux. */
export function totalWakeups(): number {
  if (process.platform !== 'linux') return 0;
  return fs.readdirSync(TASKS).reduce((sum, id) => sum + wakeupsOf(id), 0);
}

function wakeupsOf(threadId: string): number {
  try {
    const status = fs.readFileSync(`${TASKS}/${threadId}/status`, 'utf8');
    return Number(/^voluntary_ctxt_switches:\s*(\d+)$/m.exec(status)?.[1]);
  } catch {
    // The thread has exited since it was listed.
    return 0;
  }
}
