/**
 * Asks the system about processes: whether one is running, when it started, and which files it has
 * open.
 */
import fs from 'node:fs';
import { codeOf } from '../../lib/core/errors.ts';
import { systemBootId } from './boot-id.ts';

/** On Windows, paths such as `/proc` are ordinary directories of the current drive. */
function isWindows(): boolean {
  return process.platform === 'win32';
}

/** True if a process with this pid is running, whoever owns it. */
export function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // The process exists and belongs to another user.
    return codeOf(error) === 'EPERM';
  }
}

/** The processor time in milliseconds that this process has used, all its threads together. */
export function cpuTimeMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

interface ProcessStatus {
  /** The program's name, at most 15 characters of it. */
  readonly name: string;
  /** The parent's pid. */
  readonly parent: number;
  /** It has ended, and its parent has not taken notice yet. */
  readonly isZombie: boolean;
  /** In clock ticks since boot. */
  readonly startTicks: string | null;
}

/** The status of a process in /proc; `null` where there is no /proc, or if the process has ended. */
export function statusOf(pid: number): ProcessStatus | null {
  if (isWindows()) return null;
  try {
    // In a container that sees the /proc of another one, the own pid belongs to a different process
    // there.
    const directory = pid === process.pid ? 'self' : String(pid);
    const status = fs.readFileSync(`/proc/${directory}/stat`, 'utf8');
    // The second field is the program's name in parentheses, which may contain spaces. What follows
    // starts with the third field, and the start time is the 22nd.
    const end = status.lastIndexOf(')');
    const fields = status.slice(end + 2).split(' ');
    const name = status.slice(status.indexOf('(') + 1, end);
    return {
      name,
      parent: Number(fields[1]),
      isZombie: fields[0] === 'Z',
      startTicks: fields[19] ?? null,
    };
  } catch {
    return null;
  }
}

/** The start time of a process in clock ticks since boot; `null` where /proc does not tell it. */
export function startTicksOf(pid: number): string | null {
  return statusOf(pid)?.startTicks ?? null;
}

/**
 * The start time of a process, in the form that the system gives. It distinguishes processes with
 * the same pid, because pids are reused, in a new container at once. `null` if no such process is
 * running, or if the system does not tell.
 */
export function startOf(pid: number): string | null {
  // Windows has neither /proc nor `ps`.
  if (isWindows()) return null;
  if (process.platform === 'linux') return startTicksOf(pid);
  if (pid !== process.pid) return startTicksOf(pid) ?? startTimeOf(pid);
  ownStart ??= startTicksOf(pid) ?? startTimeOf(pid);
  return ownStart;
}

/** The start time of this process. It is determined once, because `ps` has to be run for it. */
let ownStart: string | null = null;

/** The wall-clock time at which a process started, to the second; `null` if none is running. */
export function startTimeOf(pid: number): string | null {
  // Few systems need the module, which takes memory in each program that imports it.
  const { execFileSync } = process.getBuiltinModule('node:child_process');
  try {
    const text = execFileSync('ps', ['-o', 'lstart=', '-p', String(pid)], {
      encoding: 'utf8',
      env: { ...process.env, LC_ALL: 'C', TZ: 'UTC' },
      stdio: ['ignore', 'pipe', 'ignore'],
      timeout: 1000,
    });
    return text.trim() || null;
  } catch {
    return null;
  }
}

/** Identifies the pid namespace of this process; empty where the system has only one. */
export function containerName(): string {
  try {
    return fs.readlinkSync('/proc/self/ns/pid');
  } catch {
    return '';
  }
}

/** Tells a process from all others, also from later ones with its pid. */
export interface ProcessName {
  readonly pid: number;
  /** See {@link startOf}. */
  readonly start: string | null;
  /** The boot of the machine and the container, in which the pid means something. */
  readonly scope: string;
}

let ownName: ProcessName | null = null;

export function ownProcessName(): ProcessName {
  const { pid } = process;
  ownName ??= { pid, start: startOf(pid), scope: `${systemBootId()} ${containerName()}` };
  return ownName;
}

/** `null` if the process cannot be seen from here, or told from another one with its pid. */
export function isAlive({ pid, start, scope }: ProcessName): boolean | null {
  if (scope !== ownProcessName().scope) return null;
  if (!isRunning(pid) || statusOf(pid)?.isZombie === true) return false;
  const present = startOf(pid);
  return start === null || present === null ? null : present === start;
}

/** Identifies a file independently of its names. */
export interface FileIdentity {
  readonly dev: bigint;
  readonly ino: bigint;
}

/**
 * True if a process has the file open; `null` if the system does not tell, as for another user's
 * process.
 */
export function hasOpen(pid: number, { dev, ino }: FileIdentity): boolean | null {
  if (isWindows()) return null;
  const isOwn = pid === process.pid;
  const directory =
    isOwn && process.platform !== 'linux' ? '/dev/fd' : `/proc/${isOwn ? 'self' : pid}/fd`;
  let names: string[];
  try {
    names = fs.readdirSync(directory);
  } catch {
    return null;
  }
  return names.some((name) => {
    try {
      const status = isOwn
        ? fs.fstatSync(Number(name), { bigint: true })
        : fs.statSync(`${directory}/${name}`, { bigint: true });
      return status.dev === dev && status.ino === ino;
    } catch {
      // The descriptor was closed meanwhile.
      return false;
    }
  });
}

/** Finds another process that has the file open. Only Linux tells, and not of all processes. */
export function findOpener(file: FileIdentity): number | null {
  if (process.platform !== 'linux' || !fs.existsSync('/proc/self')) return null;
  // In a container that sees the /proc of another one, this process has another number there.
  const own = [process.pid, Number(fs.readlinkSync('/proc/self'))];
  const pids = fs.readdirSync('/proc').map(Number).filter(Number.isInteger);
  return pids.find((pid) => !own.includes(pid) && hasOpen(pid, file) === true) ?? null;
}
