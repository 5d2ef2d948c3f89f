/**
 * Measures the CPU time of checks, including that of their child processes. It reads `/proc`, so all
 * times are zero on systems other than Linux.
 */
import fs from 'node:fs';

/** The unit of the times in `/proc`, which Linux calls `USER_HZ`. */
const TICKS_PER_SECOND = 100;

interface ProcessTimes {
  readonly pid: number;
  readonly parent: number;
  readonly ownSeconds: number;
  /** The CPU time of the descendants that have exited and were waited for. */
  readonly reapedSeconds: number;
}

export function timesOf(pid: number): ProcessTimes | null {
  try {
    const text = fs.readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The executable's name is in parentheses, and may contain spaces.
    const fields = text
      .slice(text.lastIndexOf(')') + 2)
      .split(' ')
      .map(Number);
    const secondsAt = (index: number) => (fields[index]! + fields[index + 1]!) / TICKS_PER_SECOND;
    return { pid, parent: fields[1]!, ownSeconds: secondsAt(11), reapedSeconds: secondsAt(13) };
  } catch {
    return null;
  }
}

/** Returns a process and its running descendants. */
export function processTree(root: number): ProcessTimes[] {
  if (process.platform !== 'linux') return [];
  const pids = fs.readdirSync('/proc').map(Number).filter(Number.isInteger);
  const all = pids.flatMap((pid) => timesOf(pid) ?? []);
  const tree = all.filter(({ pid }) => pid === root);
  // The loop also visits the processes that it appends.
  for (const { pid } of tree) tree.push(...all.filter(({ parent }) => parent === pid));
  return tree;
}

/** Reports to the runner how a job's CPU time is divided among its checks, which run in sequence. */
export class CpuMeter {
  private readonly file = process.env.RINGLET_CPU_FILE;
  private lastSeconds = this.readSeconds();

  constructor() {
    // This meter includes the child processes, so they must not report their time again.
    delete process.env.RINGLET_CPU_FILE;
  }

  /** Charges a check with the CPU time since the previous call. */
  charge(name: string): void {
    if (this.file === undefined) return;
    const seconds = this.readSeconds();
    const row = [name, Math.max(0, seconds - this.lastSeconds)];
    fs.appendFileSync(this.file, `${JSON.stringify(row)}\n`);
    this.lastSeconds = seconds;
  }

  private readSeconds(): number {
    if (this.file === undefined) return 0;
    return processTree(process.pid).reduce(
      (sum, one) => sum + one.ownSeconds + one.reapedSeconds,
      0,
    );
  }
}
