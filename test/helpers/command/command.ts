/** Runs the command line from the sources, as a user does. */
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
  /** The command's stdin. */
  readonly input?: string | Uint8Array;
  /** Options of Node.js itself. */
  readonly nodeOptions?: readonly string[];
  /** Further environment variables. */
  readonly env?: Readonly<Record<string, string>>;
  /** A signal to send once stdout holds the text. */
  readonly signalAfter?: { readonly text: string; readonly signal: NodeJS.Signals };
}

/** `ringlet` with arguments, as words for a shell or for `spawn`. */
export function commandLine(args: readonly string[]): string[] {
  return [process.execPath, main, ...args];
}

/** Runs `ringlet` with arguments until it ends. */
export function runCommand(
  args: readonly string[],
  { input = '', nodeOptions = [], env, signalAfter }: CommandOptions = {},
): Promise<CommandResult> {
  const child = spawn(process.execPath, [...nodeOptions, main, ...args], {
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
  // A command that ends early need not read its input.
  child.stdin.on('error', () => {});
  child.stdin.end(input);
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (status) => resolve({ status, stdout, stderr }));
  });
}

/** A message to the process of {@link runBriefly}. */
export interface SentCommand {
  readonly args: readonly string[];
  /** The command's stdin. */
  readonly input: string | Uint8Array;
}

let shared: ChildProcess | null = null;
/** The end of the last command that it was sent. */
let latest: Promise<unknown> = Promise.resolve();

/**
 * Runs a short command, such as `--help`, a mistake or a small workload. All such commands run in one process, one after the
 * other, because starting a process takes longer than they do.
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
  // The process must not outlive this one.
  shared.unref();
  shared.channel!.unref();
  return result as CommandResult;
}
