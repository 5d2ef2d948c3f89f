/**
 * A process that writes until it is killed. It takes commands as messages, and prints lines: `loaded` first, `problem TEXT`
 * for what must not happen, notes for a judge, and answers.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { Seen } from '../runner/ask-until.ts';

export interface WriterProcess {
  readonly name: string;
  /** The writer, or its launcher. */
  readonly process: ChildProcess;
  /** Its answers. */
  readonly lines: Seen<string>;
  /** Resolves when all its lines are read. @param pid That of the writer, if it has a launcher. */
  kill(pid?: number): Promise<void>;
}

interface WriterOptions {
  /** A command that runs Node.js. */
  readonly launcher?: readonly string[];
  /** Returns `true` for a line that is a note. */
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
    // `unshare` complains when its child is killed.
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

/** @param answer The beginning of the line that is waited for. */
export async function ask(writer: WriterProcess, command: string, answer: string): Promise<string> {
  writer.process.send(command);
  return answerOf(writer, answer);
}

async function answerOf({ name, lines }: WriterProcess, answer: string): Promise<string> {
  const line = await lines.next((one) => one.startsWith(answer) || one === 'ended');
  if (line === 'ended') throw new Error(`${name} has ended before it said "${answer}"`);
  return line;
}
