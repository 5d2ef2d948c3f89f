/** Reads the baseline file of `ringlet try`. */
import fs from 'node:fs';
import { quote } from '../../core/errors.ts';
import { InputError } from '../../terminal/exit.ts';
import { readText } from '../../terminal/input/text-input.ts';
import { checkOutputFile } from '../../terminal/output-file.ts';
import { type BaselineEntry, parseBaseline } from './findings/baseline.ts';

const BASELINE_BYTES_MAX = 16 * 1024 * 1024;
const BASELINE_FORMAT = {
  what: 'the baseline',
  advice: 'Pass the JSON file that --update-baseline has written.',
  lineBytesMax: BASELINE_BYTES_MAX,
};

/**
 * Returns the entries of the `--baseline` file, or none without that option.
 * @param isUpdated True with `--update-baseline`, which may create the file.
 * @throws {InputError} if the file is missing, damaged or cannot be updated
 */
export async function readBaseline(
  file: string | undefined,
  isUpdated: boolean,
): Promise<readonly BaselineEntry[]> {
  if (file === undefined) {
    if (!isUpdated) return [];
    throw new InputError('--update-baseline requires --baseline with the file to write.');
  }
  if (isUpdated) checkOutputFile(file);
  if (fs.existsSync(file)) {
    return parseBaseline(await readText(file, BASELINE_FORMAT, BASELINE_BYTES_MAX), file);
  }
  if (isUpdated) return [];
  throw new InputError(
    `The baseline ${quote(file)} does not exist. Create it with --update-baseline.`,
  );
}
