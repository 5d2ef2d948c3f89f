/** Jobs in words, for the page and the prompt. Browsers load this file, so it imports only types from this folder. */
import { shorten } from '../core/base/check.ts';
import type { JobState } from './job.ts';
import type { Repetition } from './repetition.ts';

/** A job whose values are texts of a limited length. */
export interface JobSummary {
  readonly id: string;
  readonly state: JobState;
  readonly attempts: number;
  /** When it is due, began to run, died or was done. */
  readonly timeMs: number;
  readonly priority: number;
  readonly key: string | undefined;
  readonly repeat: Repetition | undefined;
  readonly problem: string | undefined;
  /** These three are JSON, unless they were cut. */
  readonly task: string;
  readonly progress: string | undefined;
  readonly result: string | undefined;
}

/** The methods of a queue by which a person changes jobs. */
export type JobChange = 'retry' | 'cancel' | 'remove';

/** The changes that do something to a job in a state. */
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

/** Such as `3 min`. A unit is used from two on, since `1 h` might be 89 minutes. */
export function formatSpan(ms: number): string {
  const [unit, unitMs] = units.find(([, one]) => ms >= 2 * one) ?? units.at(-1)!;
  return `${Math.round(Math.max(0, ms) / unitMs)} ${unit}`;
}

/** Such as `due in 3 min`. */
export function describeTime({ state, timeMs }: JobSummary, wallMs: number): string {
  const span = formatSpan(Math.abs(wallMs - timeMs));
  if (state === 'running') return `running for ${span}`;
  if (state === 'dead') return `dead for ${span}`;
  if (state === 'done') return `completed ${span} ago`;
  return timeMs > wallMs ? `due in ${span}` : `waiting for ${span}`;
}

/** The facts that only some jobs have, such as `priority 5`. */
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
