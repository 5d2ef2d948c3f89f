/** Runs programs in a folder, as somebody would in a shell there. */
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
 * Runs a program to its end.
 *
 * @throws {Error} with all that it printed, if its status is not 0 or it takes longer than a quarter of an hour
 */
export type Run = (program: string, ...args: readonly string[]) => Promise<Output>;

interface RunOptions {
  /** The folder of the Node.js that programs run on; by default the one of this process. */
  readonly nodeFolder?: string | undefined;
  /** Ends the program. */
  readonly signal?: AbortSignal | undefined;
}

const TIMEOUT_MS = 900_000;

/** A program that this project has as a development dependency. */
export function tool(name: string): string {
  return path.join(projectFolder, 'node_modules/.bin', name);
}

export function createRun(folder: string, options: RunOptions = {}): Run {
  const { nodeFolder = path.dirname(process.execPath), signal } = options;
  // What a cluster leaves behind that is killed goes with the folder.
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
        // On Windows npm is a script of the shell.
        shell: process.platform === 'win32',
      });
    } catch (error) {
      const { stdout = '', stderr = '', message, killed } = error as ExecFileException;
      const reason = killed === true ? 'The command timed out and was killed.' : '';
      throw new Error([message, reason, stdout, stderr].join('\n').trim(), { cause: error });
    }
  };
}
