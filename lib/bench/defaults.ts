/** The defaults and time limits of a benchmark. Every command loads this file, so it must stay small. */
import { durationSeconds } from '../terminal/duration.ts';

/** The size of a benchmark for which the user sets no counts. */
export const benchDefaults = { durationSeconds: 10, warmupSeconds: 5, records: 10_000 } as const;

/** Parses a warm-up period or the time of an event into seconds. */
export const parseSeconds: (text: string) => number = durationSeconds('0s', '1000h');
