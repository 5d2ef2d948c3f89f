/**
 * Formats jobs as text for the web UI and the REPL. Browsers load this file, so it imports only
 * types from this directory.
 */
import { shorten } from '../core/base/check.ts';
import type { JobState } from './job.ts';
import type { Repetition } from './repetition.ts';

/** A job prepared for display, with its values as strings of limited length. */
export interface JobSummary {
  readonly id: string;
  readonly state: JobState;
  readonly attempts: number;
  /**
   * Depending on the state, the time at which the job is due, started running, became dead or
   * completed.
   */
  readonly timeMs: number;
  readonly priority: number;
  readonly key: string | undefined;
  readonly repeat: Repetition | undefined;
  readonly problem: string | undefined;
  /** `task`, `progress` and `result` are JSON, which may be truncated. */
  readonly task: string;
  readonly progress: string | undefined;
  readonly result: string | undefined;
}

/** The queue methods with which an operator can change jobs. */
export type JobChange = 'retry' | 'cancel' | 'remove';

/** For each job state, the operations that have an effect in it. */
export const changesOf: Readonly<Record<JobState, readonly JobChange[]>> = {
  waiting: ['cancel', 'remove'],
  delayed: ['retry', 'cancel', 'remove'],
  running: ['cancel', 'remove'],
  failed: ['retry', 'cancel', 'remove'],
  dead: ['retry', 'remove'],
  done: ['remove'],
};

export const pastOf: Readonly<Record<JobChange, string>> = {
  retry: 'scheduled to run now',
  cancel: 'canceled',
  remove: 'removed',
};

const units = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1000],
] as const;

/**
 * Formats a duration, such as `3 min`. It uses a larger unit only for at least two of that unit,
 * because `1 h` could mean 89 minutes.
 */
export function formatSpan(ms: number): string {
  const [unit, unitMs] = units.find(([, one]) => ms >= 2 * one) ?? units.at(-1)!;
  return `${Math.round(Math.max(0, ms) / unitMs)} ${unit}`;
}

/** Describes a job's time relative to now, such as `due in 3 min`. */
export function describeTime({ state, timeMs }: JobSummary, wallMs: number): string {
  const span = formatSpan(Math.abs(wallMs - timeMs));
  if (state === 'running') return `running for ${span}`;
  if (state === 'dead') return `dead for ${span}`;
  if (state === 'done') return `completed ${span} ago`;
  return timeMs > wallMs ? `due in ${span}` : `waiting for ${span}`;
}

/** Describes a job's non-default options, such as `priority 5`. */
export function describeOptions({ priority, key, repeat }: JobSummary): string[] {
  return [
    ...(priority === 0 ? [] : [`priority ${priority}`]),
    ...(key === undefined ? [] : [`key ${shorten(key)}`]),
    ...(repeat === undefined ? [] : [describeRepetition(repeat)]),
  ];
}

export function describeRepetition({ everyMs, cron, timeZone }: Repetition): string {
  if (everyMs === undefined) return `cron ${cron} (${timeZone})`;
  const [unit, unitMs] = units.find(([, one]) => everyMs % one === 0) ?? ['ms', 1];
  return `every ${everyMs / unitMs} ${unit}`;
}
