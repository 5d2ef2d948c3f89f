/** The defaults and time limits of a benchmark. Every command loads this file, so it must stay small. */
import { durationSeconds } from '../../terminal/duration.ts';

/** The values of the settings that the user omits. */
export const benchDefaults = {
  durationSeconds: 10,
  warmupSeconds: 5,
  /** In virtual time, only the queues and the caches need to warm up. */
  simulatedWarmupSeconds: 1,
  simulatedSeed: 1,
  records: 10_000,
  /** The slowdown that a baseline check tolerates, as a fraction. */
  threshold: 0.3,
  simulatedThreshold: 0.1,
  /** How often each operation runs with `--counts`. */
  executions: 100,
} as const;

/** Parses a warm-up period or the time of an event into seconds. */
export const parseSeconds: (text: string) => number = durationSeconds('0s', '1000h');
