/**
 * Counts the thread wakeups of this process, measured as voluntary context switches. Only Linux
 * reports them. Threads that start or exit during the measurement are ignored.
 */
import fs from 'node:fs';
import { round } from '../../lib/terminal/output.ts';
import type { Measurement, MetricName } from './measurement.ts';

const TASKS = '/proc/self/task';

/** Maps the name that Node.js gives each kind of thread to the metric for its wakeups. */
const kinds: Readonly<Record<string, MetricName>> = {
  MainThread: 'mainWakes',
  WorkerThread: 'workerWakes',
  'libuv-worker': 'poolWakes',
  V8Worker: 'engineWakes',
};

interface Thread {
  readonly name: string;
  readonly wakeCount: number;
}

/**
 * Starts counting thread wakeups.
 * @returns a function that returns the wakeups per second since the start, or no metrics on systems
 * other than Linux
 */
export function countWakeups(): () => Measurement['figures'] {
  const before = readThreads();
  const startMs = performance.now();
  return () => {
    const seconds = (performance.now() - startMs) / 1000;
    const counts: Partial<Record<MetricName, number>> = {};
    for (const [id, { name, wakeCount }] of readThreads()) {
      const earlier = before.get(id);
      if (earlier === undefined) continue;
      const kind = kinds[name];
      for (const metric of kind === undefined ? ['wakes' as const] : ['wakes' as const, kind]) {
        counts[metric] = (counts[metric] ?? 0) + wakeCount - earlier.wakeCount;
      }
    }
    const rates = Object.entries(counts).map(([name, count]) => [name, round(count / seconds, 1)]);
    return Object.fromEntries(rates) as Measurement['figures'];
  };
}

/** Returns the wakeups of all live threads since they started, or 0 on systems other than Linux. */
export function totalWakeups(): number {
  return [...readThreads().values()].reduce((sum, { wakeCount }) => sum + wakeCount, 0);
}

function readThreads(): Map<string, Thread> {
  const threads = new Map<string, Thread>();
  if (process.platform !== 'linux') return threads;
  for (const id of fs.readdirSync(TASKS)) {
    const status = readStatus(id);
    if (status === null) continue;
    const [, name = ''] = /^Name:\s*(.*)$/m.exec(status) ?? [];
    const [, wakeCount] = /^voluntary_ctxt_switches:\s*(\d+)$/m.exec(status) ?? [];
    threads.set(id, { name, wakeCount: Number(wakeCount) });
  }
  return threads;
}

/**
 * Reads a thread's status file in `/proc`. Returns `null` if the thread has exited since it was
 * listed.
 */
function readStatus(id: string): string | null {
  try {
    return fs.readFileSync(`${TASKS}/${id}/status`, 'utf8');
  } catch {
    return null;
  }
}
