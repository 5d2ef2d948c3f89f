/**
 * Controls a child process that writes until it is killed. The child receives commands as IPC
 * messages and prints lines: `loaded` first, then `problem TEXT` for violations, events for a
 * checker, and responses.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { Seen } from '../../helpers/runner/ask-until.ts';

export interface WriterProcess {
  readonly name: string;
  /** The writer's process, or that of its launcher. */
  readonly process: ChildProcess;
  /** The lines that the writer printed in response to commands. */
  readonly lines: Seen<string>;
  /**
   * Kills the writer, and resolves when all of its output has been read.
   * @param pid The writer's PID, if it was started through a launcher.
   */
  kill(pid?: number): Promise<void>;
}

interface WriterOptions {
  /** A command prefix through which Node.js is started. */
  readonly launcher?: readonly string[];
  /** Passes a line to the checker, and returns `true` if the checker consumed it. */
  readonly note: (line: string) => boolean;
  readonly onProblem: (problem: string) => void;
}

export async function loadWriter(
  file: string,
  name: string,
  parameters: readonly string[],
  { launcher = [], note, onProblem }: WriterOptions,
): Promise<WriterProcess> {
  const node = [...launcher, process.execPath, '--no-warnings'];
  const child = fork(file, parameters, {
    execPath: node[0]!,
    execArgv: node.slice(1),
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  });
  const lines = new Seen<string>();
  let isKilled = false;
  createInterface({ input: child.stdout! }).on('line', (line) => {
    if (line.startsWith('problem ')) onProblem(line.slice('problem '.length));
    else if (!note(line)) lines.add(line);
  });
  createInterface({ input: child.stderr! }).on('line', (line) => {
    // `unshare` prints an error when its child is killed, which is not worth reporting.
    if (!isKilled) console.error(`${name}: ${line}`);
  });
  child.once('exit', (code, signal) => {
    if (isKilled) return;
    onProblem(`${name} has ended by itself, with ${code ?? signal}`);
    lines.add('ended');
  });
  const kill = async (pid = child.pid!) => {
    isKilled = true;
    const closed = once(child, 'close');
    process.kill(pid, 'SIGKILL');
    await closed;
  };
  const writer = { name, process: child, lines, kill };
  await answerOf(writer, 'loaded');
  return writer;
}

/**
 * Sends a command and returns the response.
 * @param answer The prefix of the expected response line.
 */
export async function ask(writer: WriterProcess, command: string, answer: string): Promise<string> {
  writer.process.send(command);
  return answerOf(writer, answer);
}

/** Waits for the next line that starts with `answer`. */
export async function answerOf({ name, lines }: WriterProcess, answer: string): Promise<string> {
  const line = await lines.next((one) => one.startsWith(answer) || one === 'ended');
  if (line === 'ended') throw new Error(`${name} has ended before it said "${answer}"`);
  return line;
}
