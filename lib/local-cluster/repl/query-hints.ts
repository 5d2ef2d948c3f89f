/** Adds hints to the empty results of commands whose argument was probably misunderstood. */

import { show } from '../../core/base/check.ts';
import { isJson } from '../../core/base/json-editing.ts';
import { isRingletError } from '../../core/errors.ts';
import type { CommandOutput, Entries } from './command.ts';

/** Explains an empty result if the index value looks like several values, but was read as one string. */
export function withValueHint(output: CommandOutput, value: string | undefined): CommandOutput {
  if (!isEmpty(output) || value === undefined || isJson(value) || !/[\s,[]/.test(value))
    return output;
  const hint = `${show(value)} was read as one string. To match several fields of a compound index, write a JSON array without quotes around it, such as ["open",30].`;
  return { ...output, hint };
}

/** Explains an empty count if its key prefix is the name of an index. */
export async function withIndexHint(
  output: CommandOutput,
  entries: Entries,
  prefix: string,
): Promise<CommandOutput> {
  if (!isEmpty(output) || prefix === '' || !(await hasIndex(entries, prefix))) return output;
  const hint = `\`count\` counts the keys that start with ${show(prefix)}. To count the index of that name, use \`count-index\`.`;
  return { ...output, hint };
}

function isEmpty({ result }: CommandOutput): boolean {
  return Array.isArray(result) ? result.length === 0 : result === 0;
}

async function hasIndex(entries: Entries, name: string): Promise<boolean> {
  try {
    return (await entries.indexNames?.())?.includes(name) ?? false;
  } catch (error) {
    // An outage must not fail a command that already has its result.
    if (isRingletError(error)) return false;
    throw error;
  }
}
