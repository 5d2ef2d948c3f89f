/** Reads and writes the files that the options of `ringlet try` name. */
import fs from 'node:fs';
import path from 'node:path';
import { renameFile } from '../../workers/system/rename-file.ts';
import { quote } from '../core/errors.ts';
import { asInput, InputError } from '../terminal/exit.ts';
import { readText } from '../text/text-input.ts';
import { type BaselineEntry, parseBaseline } from '../try/findings/baseline.ts';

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

/**
 * Creates the directory of an output file before the tests run, so that a bad path wastes no time.
 * @throws {InputError} if the file cannot be written
 */
export function checkOutputFile(file: string): void {
  asInput(`Cannot write to ${quote(file)}`, () => {
    const directory = path.dirname(path.resolve(file));
    fs.mkdirSync(directory, { recursive: true });
    fs.accessSync(directory, fs.constants.W_OK);
    if (file === '' || fs.statSync(file, { throwIfNoEntry: false })?.isDirectory()) {
      throw new Error('it is a directory');
    }
  });
}

/** Replaces a file atomically, so that a full disk cannot destroy a baseline. */
export function writeOutputFile(file: string, text: string): void {
  asInput(`Cannot write to ${quote(file)}`, () => {
    const stats = fs.statSync(file, { throwIfNoEntry: false });
    // A device such as /dev/stdout must not be replaced, and a link must keep pointing to its file.
    if (stats?.isFile() === false) return fs.writeFileSync(file, text);
    const target = stats === undefined ? file : fs.realpathSync(file);
    const temporary = `${target}.${process.pid}.tmp`;
    try {
      fs.writeFileSync(temporary, text);
      renameFile(temporary, target);
    } finally {
      fs.rmSync(temporary, { force: true });
    }
  });
}
