/**
 * Queries the operating system about processes: whether one is running, when it started, and which
 * files it has open.
 */
import fs from 'node:fs';
import { codeOf } from '../../lib/core/errors.ts';
import { systemBootId } from './boot-id.ts';

/**
 * Returns true on Windows, where `/proc` must not be read because it would be an ordinary
 * directory.
 */
function isWindows(): boolean {
  return process.platform === 'win32';
}

/** Returns true if a process with this PID is running, regardless of its owner. */
export function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // `EPERM` means that the process exists but belongs to another user.
    return codeOf(error) === 'EPERM';
  }
}

/** Returns the CPU time in milliseconds that all threads of this process have used. */
export function cpuTimeMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

interface ProcessStatus {
  /** The name of the executable, truncated to 15 characters. */
  readonly name: string;
  /** The PID of the parent process. */
  readonly parent: number;
  /** True if the process has exited but its parent has not reaped it yet. */
  readonly isZombie: boolean;
  /** The start time of the process in clock ticks since boot. */
  readonly startTicks: string | null;
}

/**
 * Reads the status of a process from /proc. Returns `null` if there is no /proc or the process has
 * exited.
 */
export function statusOf(pid: number): ProcessStatus | null {
  if (isWindows()) return null;
  try {
    // In a container that sees another container's /proc, this process's PID refers to a different
    // process there.
    const directory = pid === process.pid ? 'self' : String(pid);
    const status = fs.readFileSync(`/proc/${directory}/stat`, 'utf8');
    // The second field is the executable's name in parentheses, which may contain spaces. The rest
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

/**
 * Returns the start time of a process in clock ticks since boot, or `null` if /proc does not
 * provide it.
 */
export function startTicksOf(pid: number): string | null {
  return statusOf(pid)?.startTicks ?? null;
}

/**
 * Returns the start time of a process in a system-specific form, or `null` if it is not running or
 * the time is unavailable. The time distinguishes processes with the same PID, which a new
 * container reuses immediately.
 */
export function startOf(pid: number): string | null {
  // Windows has neither /proc nor `ps`.
  if (isWindows()) return null;
  if (process.platform === 'linux') return startTicksOf(pid);
  if (pid !== process.pid) return startTicksOf(pid) ?? startTimeOf(pid);
  ownStart ??= startTicksOf(pid) ?? startTimeOf(pid);
  return ownStart;
}

/** The start time of this process, which is cached because finding it requires running `ps`. */
let ownStart: string | null = null;

/** Returns the wall-clock start time of a process to the second, or `null` if it is not running. */
export function startTimeOf(pid: number): string | null {
  // The module is loaded lazily, because few systems need it and importing it costs memory.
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

/**
 * Returns the ID of this process's PID namespace, or an empty string if the system has no
 * namespaces.
 */
export function containerName(): string {
  try {
    return fs.readlinkSync('/proc/self/ns/pid');
  } catch {
    return '';
  }
}

/** Identifies a process uniquely, even among later processes that reuse its PID. */
export interface ProcessName {
  readonly pid: number;
  /** The start time of the process, from {@link startOf}. */
  readonly start: string | null;
  /** The boot ID and PID namespace within which the PID is meaningful. */
  readonly scope: string;
}

let ownName: ProcessName | null = null;

export function ownProcessName(): ProcessName {
  const { pid } = process;
  ownName ??= { pid, start: startOf(pid), scope: `${systemBootId()} ${containerName()}` };
  return ownName;
}

/**
 * Returns whether a process is alive, or `null` if it is not visible from here or cannot be
 * distinguished from another with the same PID.
 */
export function isAlive({ pid, start, scope }: ProcessName): boolean | null {
  if (scope !== ownProcessName().scope) return null;
  if (!isRunning(pid) || statusOf(pid)?.isZombie === true) return false;
  const present = startOf(pid);
  return start === null || present === null ? null : present === start;
}

/** Identifies a file by device and inode, independently of its names. */
export interface FileIdentity {
  readonly dev: bigint;
  readonly ino: bigint;
}

/**
 * Returns whether a process has the file open, or `null` if the system does not reveal that, as for
 * another user's process.
 */
export function hasOpen(pid: number, file: FileIdentity): boolean | null {
  const descriptors = descriptorsOf(pid, file);
  return descriptors === null ? null : descriptors.length > 0;
}

/** Lists a process's descriptors of a file, or returns `null` if the system does not reveal them. */
export function descriptorsOf(pid: number, { dev, ino }: FileIdentity): string[] | null {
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
  return names.filter((name) => {
    try {
      const status = isOwn
        ? fs.fstatSync(Number(name), { bigint: true })
        : fs.statSync(`${directory}/${name}`, { bigint: true });
      return status.dev === dev && status.ino === ino;
    } catch {
      // The descriptor was closed after the directory was listed.
      return false;
    }
  });
}

/**
 * Returns the PID of another process that has the file open, or `null`. This works only on Linux,
 * and not for all processes.
 */
export function findOpener(file: FileIdentity): number | null {
  if (process.platform !== 'linux' || !fs.existsSync('/proc/self')) return null;
  // In a container that sees another container's /proc, this process has a different PID there.
  const own = [process.pid, Number(fs.readlinkSync('/proc/self'))];
  const pids = fs.readdirSync('/proc').map(Number).filter(Number.isInteger);
  return pids.find((pid) => !own.includes(pid) && hasOpen(pid, file) === true) ?? null;
}
