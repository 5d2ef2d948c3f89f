/** Validates the option names of the calls that select several items of a map. */
import { readOptions, show } from '../../../core/base/check.ts';
import { isRingletError, reworded } from '../../../core/errors.ts';

const needsIndex = (name: string): string =>
  `\`${name}\` belongs to an index query, but \`index\` is missing. Pass the name of the index to query.`;

/** The advice for options that are spelled correctly, but that only other calls accept. */
const MISPLACED: Readonly<Record<string, string>> = {
  equals: needsIndex('equals'),
  anyOf: needsIndex('anyOf'),
  mixedTypes: needsIndex('mixedTypes'),
  filter:
    'Only the calls that read items accept `filter`. In `updateMany()`, return `undefined` to skip an item, or call `item.delete()`.',
  offset: 'This call cannot skip items, so omit `offset`.',
};

/** Works like {@link readOptions}, but explains an option that belongs to another kind of call. */
export function readSelection<T extends object>(
  what: string,
  options: T,
  known: Readonly<Record<keyof T, true>>,
): T {
  try {
    return readOptions(what, options, known);
  } catch (error) {
    if (!isRingletError(error, 'RINGLET_OPTION_UNKNOWN')) throw error;
    for (const [name, advice] of Object.entries(MISPLACED)) {
      if (Object.hasOwn(options, name) && !Object.hasOwn(known, name))
        throw reworded(error, `Unknown ${what} ${show(name)}`, { advice });
    }
    throw error;
  }
}
