/** Prints the result of migrating a table or a map. */

import { formatCount, type Output, plural } from '../../../terminal/output.ts';
import type { Difference } from '../comparison.ts';

interface MovedItems {
  readonly itemCount: number;
  readonly byteCount: number;
  /** False if the list of differences was truncated, so that more items may differ. */
  readonly isComplete: boolean;
  readonly missingSettings: readonly string[];
}

/** The maximum number of differing items that are printed. `--json` lists all of them. */
const LISTED_COUNT_MAX = 100;

/** How each value of `problem` in the JSON output is shown in the terminal. */
export const problemLabels: Readonly<Record<Difference['problem'], string>> = {
  'missing there': 'missing in the target',
  'only there': 'only in the target',
  different: 'different',
};

/** Returns the message that the initial copy is complete and that writes must now stop. */
export function copiedMessage(quietSeconds: number): string {
  return `The initial copy is complete. Stop the applications that write to the source. Source and target are compared once nothing has changed for ${quietSeconds} s.`;
}

/**
 * Prints whether the source and target of one table or map match.
 *
 * @param differences One line for each item that differs.
 */
export function sayOutcome(
  name: string,
  { itemCount, byteCount, isComplete, missingSettings }: MovedItems,
  differences: readonly string[],
  output: Output,
): void {
  const size = `${plural(itemCount, 'item')}, ${formatCount(byteCount / 1000)} kB`;
  if (differences.length === 0) {
    const isAll = missingSettings.length === 0;
    output.say(
      `${name}: ${isAll ? 'source and target match' : 'the items match, but some settings do not'} (${size})`,
    );
  } else {
    const count = `${isComplete ? '' : 'at least '}${plural(differences.length, 'item differs', 'items differ')}`;
    output.say(`${name}: ${count} (the source has ${size}):`);
  }
  for (const line of differences.slice(0, LISTED_COUNT_MAX)) output.say(`  ${line}`);
  if (differences.length > LISTED_COUNT_MAX) output.say('  … (use --json for the full list)');
  for (const what of missingSettings) output.say(`  not migrated: ${what}`);
}
