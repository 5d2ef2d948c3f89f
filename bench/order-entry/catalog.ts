/** The stages and rows of the order entry benchmark, and the settings that all stages share. */
import type { Size } from './tables.ts';

export const stages = {
  load: ['load'],
  'terminals-1': ['cold-1', 'warm-1'],
  'terminals-10': ['cold-10', 'warm-10'],
  'terminals-100': ['cold-100', 'warm-100'],
} as const;

export type Stage = keyof typeof stages;

export const SETTINGS_FILE = 'settings.json';

export interface Settings {
  readonly size: Size;
  /** The URL of the module that counts fsyncs, or `null` if they are not counted. */
  readonly callCountsUrl: string | null;
}

/** Returns the named rows, the rows of the named stages, and the rows that must precede those. */
export function selectRows(given: readonly string[]): Set<string> {
  const rows = given.flatMap((name): readonly string[] => stages[name as Stage] ?? [name]);
  return new Set(['load', ...rows, ...rows.map((row) => row.replace('warm', 'cold'))]);
}
