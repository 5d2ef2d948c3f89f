/**
 * Follows one page of the docs as a reader would: runs its program, saves its files, runs its
 * commands and REPL sessions, and compares their output with the page. `test/README.md` describes
 * the kinds of code blocks.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { within } from '../runner/ask-until.ts';
import { firstMissingLine, firstMissingSample } from './expected-output.ts';
import { type CodeBlock, codeBlocks, predictedLines, programOf } from './markdown.ts';
import type { ReaderProject } from './reader-project.ts';

/** The ports that pages use. Each run replaces them with free ones. */
const DOCUMENTED_PORTS = [3000, 6379, 8000, 8001];

/**
 * Runs all code blocks of a page.
 * @throws {Error} at the first block that fails or prints something other than the page shows
 */
export async function followPage(document: string, project: ReaderProject): Promise<void> {
  const env = { ...project.env };
  let text = document;
  for (const [index, port] of (await freePorts(DOCUMENTED_PORTS.length)).entries()) {
    const documented = DOCUMENTED_PORTS[index];
    env[`PORT_${documented}`] = String(port);
    const usedAsPort = new RegExp(
      `(?<=(?:\\w:|port:? |PORT ?=? ?|listen\\(|\\?\\? ))${documented}\\b`,
      'g',
    );
    text = text.replace(usedAsPort, String(port));
  }
  const run = new PageRun(project.createDirectory(), env);
  try {
    await run.runProgram(programOf(text));
    for (const block of codeBlocks(text)) await run.runBlock(block);
  } finally {
    await run.stopServers();
  }
}

class PageRun {
  private readonly directory: string;
  private readonly env: NodeJS.ProcessEnv;
  private readonly servers: Shell[] = [];
  /** The most recent command, whose output a `text output` block shows. */
  private latest: Shell | null = null;

  constructor(directory: string, env: NodeJS.ProcessEnv) {
    this.directory = directory;
    this.env = env;
  }

  async runProgram(program: string): Promise<void> {
    if (program === '') return;
    this.save('page-program.mts', program);
    const { output } = await this.runCommand('node page-program.mts');
    assertShown(firstMissingLine(output, predictedLines(program)), output);
  }

  async runBlock({ fence, text }: CodeBlock): Promise<void> {
    const [, file] = fence.match(/^(?:ts|sh) file=(\S+)$/) ?? [];
    const [, status] = fence.match(/^sh status=([\d,]+)$/) ?? [];
    if (file !== undefined) this.save(file, text);
    else if (fence === 'sh' || status !== undefined)
      await this.runCommand(text, status?.split(',').map(Number));
    else if (/^sh background( replace)?$/.test(fence)) await this.startServer(fence, text);
    else if (fence === 'text output') await this.checkOutput(text.split('\n'));
    else if (fence === 'text' && text.startsWith('$ npx ringlet start'))
      await this.runSession(text);
    else assert(['ts', 'text', 'sh checkout'].includes(fence), `No test runs a "${fence}" block.`);
  }

  async stopServers(): Promise<void> {
    await Promise.all(this.servers.splice(0).map((server) => server.interrupt()));
  }

  private save(name: string, text: string): void {
    const file = path.join(this.directory, name);
    fs.mkdirSync(path.dirname(file), { recursive: true });
    fs.writeFileSync(file, text);
  }

  private async runCommand(script: string, expectedStatuses = [0], input = ''): Promise<Shell> {
    const shell = new Shell(script, this.directory, this.env, input);
    this.latest = shell;
    const status = await shell.exited;
    assert(
      expectedStatuses.includes(status!),
      `${script}\nexited with ${status}:\n${shell.output}`,
    );
    return shell;
  }

  private async startServer(fence: string, script: string): Promise<void> {
    if (fence.endsWith('replace')) await this.stopServers();
    const server = new Shell(script, this.directory, this.env, null);
    this.servers.push(server);
    this.latest = server;
    await server.waitFor((output) => output.includes('\n'));
    assert(server.isRunning, `${script}\nexited early:\n${server.output}`);
  }

  private async checkOutput(lines: readonly string[]): Promise<void> {
    const { latest } = this;
    assert(latest !== null, 'A block of output has no command before it.');
    await latest.waitFor((output) => firstMissingSample(output, lines) === null);
    assertShown(firstMissingSample(latest.output, lines), latest.output);
  }

  private async runSession(session: string): Promise<void> {
    const [command, ...lines] = session.split('\n');
    const typed = lines.filter((line) => line.startsWith('> ')).map((line) => line.slice(2));
    await this.runCommand(command!.slice(2), [0], typed.join('\n'));
    await this.checkOutput(lines.filter((line) => !line.startsWith('> ')));
  }
}

/** A script that runs in its own process group, as it would in a terminal. */
class Shell {
  /** Everything that was written to stdout and stderr so far. */
  output = '';
  isRunning = true;
  readonly exited: Promise<number | null>;
  private readonly pid: number;
  private onChange = (): void => {};

  /** @param input The script's stdin, or `null` to leave it open. */
  constructor(script: string, cwd: string, env: NodeJS.ProcessEnv, input: string | null) {
    const child = spawn('bash', ['-e', '-o', 'pipefail', '-c', `exec 2>&1\n${script}`], {
      cwd,
      env,
      detached: true,
    });
    this.pid = child.pid!;
    child.stdout.setEncoding('utf8').on('data', (chunk) => {
      this.output += chunk;
      this.onChange();
    });
    // A script may exit without reading its input, so write errors are ignored.
    child.stdin.on('error', () => {});
    if (input !== null) child.stdin.end(input);
    this.exited = once(child, 'close').then(([status]) => {
      this.isRunning = false;
      this.onChange();
      return status;
    });
  }

  /** Waits until the output is accepted or the script has exited. */
  waitFor(isAccepted: (output: string) => boolean): Promise<void> {
    const done = new Promise<void>((resolve) => {
      this.onChange = () => {
        if (!this.isRunning || isAccepted(this.output)) resolve();
      };
      this.onChange();
    });
    return within(done, () => this.output);
  }

  /** Sends SIGINT to the process group, as Ctrl-C does, and waits for the script to exit. */
  async interrupt(): Promise<void> {
    if (this.isRunning) process.kill(-this.pid, 'SIGINT');
    await within(this.exited, () => this.output);
  }
}

function assertShown(missing: string | null, output: string): void {
  assert(missing === null, `The page shows\n${missing}\nbut the output was:\n${output}`);
}

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => net.createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => (server.address() as net.AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}
