/** Runs programs in a directory, as a user would from a shell. */
import { type ExecFileException, execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { projectFolder } from '../helpers/project/project-files.ts';

export interface Output {
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * Runs a program to completion.
 * @throws {Error} with the program's output, if its exit status is not 0 or it runs for more than
 * 15 minutes
 */
export type Run = (program: string, ...args: readonly string[]) => Promise<Output>;

interface RunOptions {
  /** The directory of the Node.js binary to use. The default is that of this process. */
  readonly nodeFolder?: string | undefined;
  /** Kills the program when aborted. */
  readonly signal?: AbortSignal | undefined;
}

const TIMEOUT_MS = 900_000;

/** Returns the path of an executable from this project's dev dependencies. */
export function tool(name: string): string {
  return path.join(projectFolder, 'node_modules/.bin', name);
}

export function createRun(folder: string, options: RunOptions = {}): Run {
  const { nodeFolder = path.dirname(process.execPath), signal } = options;
  // TMPDIR is inside the directory, so that the files of a killed cluster are removed with it.
  const temporary = path.join(folder, 'tmp');
  const env = {
    ...process.env,
    PATH: [nodeFolder, process.env.PATH].join(path.delimiter),
    TMPDIR: temporary,
    NO_COLOR: '1',
  };
  return async (program, ...args) => {
    fs.mkdirSync(temporary, { recursive: true });
    try {
      return await promisify(execFile)(program, args, {
        cwd: folder,
        env,
        signal,
        timeout: TIMEOUT_MS,
        // On Windows, npm is a batch script, which needs a shell.
        shell: process.platform === 'win32',
      });
    } catch (error) {
      const { stdout = '', stderr = '', message, killed } = error as ExecFileException;
      const reason = killed === true ? 'The command timed out and was killed.' : '';
      throw new Error([message, reason, stdout, stderr].join('\n').trim(), { cause: error });
    }
  };
}
