/** Tells people how a table or a map has come out of a move. */
import { formatCount, type Output, plural } from '../terminal/output.ts';

interface MovedItems {
  readonly itemCount: number;
  readonly byteCount: number;
  /** False if more items may differ. */
  readonly isComplete: boolean;
  readonly missingSettings: readonly string[];
}

/** Items that are listed for people. With `--json` all are. */
const LISTED_COUNT_MAX = 100;

/** @param differences A line for each item that differs. */
export function sayOutcome(
  name: string,
  { itemCount, byteCount, isComplete, missingSettings }: MovedItems,
  differences: readonly string[],
  output: Output,
): void {
  const size = `${plural(itemCount, 'item')}, ${formatCount(byteCount / 1000)} kB`;
  if (differences.length === 0) {
    const isAll = missingSettings.length === 0;
    output.say(`${name}: ${isAll ? 'both sides are equal' : 'the items are equal'} (${size})`);
  } else {
    const more = isComplete ? '' : ' or more';
    output.say(`${name}: ${plural(differences.length, 'item')}${more} of ${size} differ:`);
  }
  for (const line of differences.slice(0, LISTED_COUNT_MAX)) output.say(`  ${line}`);
  if (differences.length > LISTED_COUNT_MAX) output.say('  … (--json lists all)');
  for (const what of missingSettings) output.say(`  missing there: ${what}`);
}
