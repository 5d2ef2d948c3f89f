/** Runs a stage in a new process, which sends its result as a message. */
import { SMALL_HEAP_FLAGS } from '../footprint/container.ts';
import { runProgram } from '../harness/run-program.ts';

interface StageOptions {
  /** Names the stage in an error message, such as "load on SQLite". */
  readonly title: string;
  readonly hasSmallHeap: boolean;
  /** If true, the process is killed as soon as it has sent its result, so an open store crashes. */
  readonly isKilled?: boolean;
  /** The directory in which each thread writes a CPU profile. */
  readonly profileDir?: string | undefined;
  readonly signal: AbortSignal;
}

/** @throws {Error} if the process fails or sends no result */
export async function runStage<Result>(
  program: string,
  setup: object,
  { title, hasSmallHeap, isKilled = false, profileDir, signal }: StageOptions,
): Promise<Result> {
  const execArgv = [...(hasSmallHeap ? SMALL_HEAP_FLAGS : []), ...profilingFlags(profileDir)];
  const options = { execArgv, signal, messages: isKilled ? 'first' : 'all' } as const;
  const { status, messages } = await runProgram<Result>(program, [JSON.stringify(setup)], options);
  const [result] = messages;
  if (result !== undefined && (status === 0 || isKilled)) return result;
  throw new Error(`The process that ran ${title} exited with ${status}.`);
}

/** Returns the Node.js options that write CPU profiles to the directory, if there is one. */
export function profilingFlags(directory: string | undefined): string[] {
  return directory === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${directory}`];
}
