/**
 * Runs a Node.js program to its end in a child process, and collects its output or its messages.
 * `bench/stages/side-processes.ts` manages the processes that stay alive to receive commands.
 *
 * Invariant: the child has exited when a run settles, so the caller can remove the child's files.
 */
import { spawn } from 'node:child_process';

export interface ProgramOptions {
  /** The Node.js options of the child. It does not inherit those of this process. */
  readonly execArgv?: readonly string[];
  /** The environment variables to set in addition to those of this process. */
  readonly env?: NodeJS.ProcessEnv;
  readonly signal?: AbortSignal;
  /** The child is killed after this time. */
  readonly timeoutMs?: number;
  /**
   * Gives the child an IPC channel, and lets it print to this process's stdout and stderr. With
   * `first`, the child is killed as soon as it has sent a message.
   */
  readonly messages?: 'all' | 'first';
}

export interface ProgramRun<Message> {
  /** The exit code, or the signal that ended the child. */
  readonly status: number | NodeJS.Signals;
  /** True if the child was killed because of `timeoutMs` or `messages: 'first'`. */
  readonly wasKilled: boolean;
  readonly messages: readonly Message[];
  /** The output of a child without an IPC channel. */
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * Returns the result of the program even if it has failed, so the caller must check its status.
 * @throws the reason of the signal if it aborts, or an error if the process cannot start
 */
export async function runProgram<Message = never>(
  file: string,
  args: readonly string[],
  { execArgv = [], env, signal, timeoutMs, messages: wanted }: ProgramOptions = {},
): Promise<ProgramRun<Message>> {
  signal?.throwIfAborted();
  const child = spawn(process.execPath, [...execArgv, file, ...args], {
    stdio: wanted === undefined ? 'pipe' : ['inherit', 'inherit', 'inherit', 'ipc'],
    env: { ...process.env, ...env },
    signal,
  });
  const kill = () => child.kill('SIGKILL');
  const timer = timeoutMs === undefined ? undefined : setTimeout(kill, timeoutMs);
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    child[name]?.setEncoding('utf8').on('data', (text: string) => {
      output[name] += text;
    });
    // The descendants of an interrupted child may keep its pipes open.
    child.once('exit', () => signal?.aborted && child[name]?.destroy());
  }
  const messages: Message[] = [];
  child.on('message', (message) => {
    messages.push(message as Message);
    if (wanted === 'first') kill();
  });
  const status = await new Promise<ProgramRun<Message>['status']>((resolve, reject) => {
    child.on('error', (error) => signal?.aborted || reject(error));
    child.once('close', (code, signalName) => resolve(code ?? signalName!));
  }).finally(() => clearTimeout(timer));
  signal?.throwIfAborted();
  return { status, wasKilled: child.killed, messages, ...output };
}
