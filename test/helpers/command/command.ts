/** Runs the `ringlet` CLI from the source files in a child process. */
import { type ChildProcess, fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

const main = fileURLToPath(new URL('../../../lib/cli/main.ts', import.meta.url));

export interface CommandResult {
  readonly status: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

interface CommandOptions {
  /** The file of another program than `ringlet`. */
  readonly program?: string;
  /** The command's stdin. */
  readonly input?: string | Uint8Array;
  /** Node.js flags for the child process. */
  readonly nodeOptions?: readonly string[];
  /** Additional environment variables. */
  readonly env?: Readonly<Record<string, string>>;
  /** A signal to send as soon as stdout contains the text. */
  readonly signalAfter?: { readonly text: string; readonly signal: NodeJS.Signals };
}

/** Returns the argument vector that runs `ringlet` with these arguments, for a shell or `spawn`. */
export function commandLine(args: readonly string[]): string[] {
  return [process.execPath, main, ...args];
}

/** Runs `ringlet` with these arguments and waits for it to exit. */
export function runCommand(
  args: readonly string[],
  { program = main, input = '', nodeOptions = [], env, signalAfter }: CommandOptions = {},
): Promise<CommandResult> {
  const child = spawn(process.execPath, [...nodeOptions, program, ...args], {
    stdio: ['pipe', 'pipe', 'pipe'],
    env: { ...process.env, ...env },
  });
  let [stdout, stderr] = ['', ''];
  let isSignalled = signalAfter === undefined;
  child.stdout.on('data', (chunk) => {
    stdout += chunk;
    if (isSignalled || !stdout.includes(signalAfter!.text)) return;
    isSignalled = true;
    child.kill(signalAfter!.signal);
  });
  child.stderr.on('data', (chunk) => {
    stderr += chunk;
  });
  // A command that exits early may not read its input, so write errors are ignored.
  child.stdin.on('error', () => {});
  child.stdin.end(input);
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (status) => resolve({ status, stdout, stderr }));
  });
}

/** A message to the child process that {@link runBriefly} uses. */
export interface SentCommand {
  readonly args: readonly string[];
  /** The command's stdin. */
  readonly input: string | Uint8Array;
}

let shared: ChildProcess | null = null;
/** Resolves when the last command queued for the shared process has finished. */
let latest: Promise<unknown> = Promise.resolve();

/**
 * Runs a short command, such as `--help`, a usage error or a small workload. These commands run
 * sequentially in one shared process, because starting a process takes longer than they do.
 */
export function runBriefly(
  args: readonly string[],
  { input = '' }: Pick<CommandOptions, 'input'> = {},
): Promise<CommandResult> {
  const result = latest.then(() => runShared({ args, input }));
  latest = result;
  return result;
}

async function runShared(command: SentCommand): Promise<CommandResult> {
  shared ??= fork(new URL('./command-process.ts', import.meta.url), { serialization: 'advanced' });
  shared.ref();
  shared.send(command);
  const [result] = await once(shared, 'message');
  // The idle child must not keep this process alive.
  shared.unref();
  shared.channel!.unref();
  return result as CommandResult;
}
