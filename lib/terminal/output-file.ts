/** Writes the files in which commands save their results. */
import fs from 'node:fs';
import path from 'node:path';
import { renameFile } from '../../workers/system/rename-file.ts';
import { quote } from '../core/errors.ts';
import { asInput } from './exit.ts';

/**
 * Creates the directory of an output file before the work starts, so that a bad path wastes no time.
 * @throws {InputError} if the file cannot be written
 */
export function checkOutputFile(file: string): void {
  asInput(`Cannot write to ${quote(file)}`, () => {
    const directory = path.dirname(path.resolve(file));
    fs.mkdirSync(directory, { recursive: true });
    fs.accessSync(directory, fs.constants.W_OK);
    if (/^$|[/\\]$/.test(file) || fs.statSync(file, { throwIfNoEntry: false })?.isDirectory()) {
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
