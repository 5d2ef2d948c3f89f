/**
 * Runs server processes for the duration of one trial, on free ports of the loopback interface.
 *
 * Invariant: the servers are killed when this process exits, unless this process is killed with
 * SIGKILL.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { ExitStatus } from '../../lib/terminal/exit.ts';

const HOST = '127.0.0.1';
const START_MS_MAX = 60_000;
const RETRY_MS = 5;
/**
 * These signals need a listener. Without one, the process would terminate without an `exit` event
 * and leave its servers running.
 */
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** Starts a server and waits until it listens. If the server exits early, this process fails. */
export async function startServer(
  program: string,
  parameters: readonly string[],
  { folder, port }: { readonly folder: string; readonly port: number },
): Promise<void> {
  for (const signal of SIGNALS) process.once(signal, () => process.exit(ExitStatus.Interrupted));
  const log = path.join(folder, `${port}.log`);
  const output = fs.openSync(log, 'a');
  const file = findProgram(program);
  if (file === null)
    throw new Error(
      `Cannot find ${program}. Install it, or set ${variableOf(program)} to its path.`,
    );
  const server = spawn(file, parameters, { cwd: folder, stdio: ['ignore', output, output] });
  fs.closeSync(output);
  process.prependListener('exit', () => server.kill('SIGKILL'));
  server.on('exit', () => {
    const lastLine = fs.readFileSync(log, 'utf8').trim().split('\n').at(-1);
    throw new Error(`The server ${file} exited unexpectedly: ${lastLine || 'its log is empty'}`);
  });
  await once(server, 'spawn');
  // The server must not keep this process alive.
  server.unref();
  await retryUntilSuccess(() => connect(port));
}

async function connect(port: number): Promise<void> {
  const socket = net.connect(port, HOST);
  await once(socket, 'connect');
  socket.destroy();
}

/** Returns `count` unused TCP ports on the loopback interface. */
export async function freePorts(count: number): Promise<number[]> {
  const holders = Array.from({ length: count }, () => net.createServer().listen(0, HOST));
  await Promise.all(holders.map((holder) => once(holder, 'listening')));
  const ports = holders.map((holder) => (holder.address() as net.AddressInfo).port);
  await Promise.all(holders.map((holder) => once(holder.close(), 'close')));
  return ports;
}

/**
 * Retries `attempt` until it succeeds, typically while a server is starting.
 * @throws the last error if it still fails after one minute
 */
export async function retryUntilSuccess<T>(attempt: () => Promise<T>): Promise<T> {
  const endMs = performance.now() + START_MS_MAX;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > endMs) throw error;
      await setTimeout(RETRY_MS);
    }
  }
}

/**
 * Returns the name of the environment variable that overrides a program's path, such as
 * `REDIS_SERVER` for `redis-server`.
 */
export function variableOf(program: string): string {
  return program.toUpperCase().replaceAll('-', '_');
}

/**
 * Finds a program through its environment variable or the PATH. Returns its path, or `null` if
 * there is no such executable.
 */
export function findProgram(program: string): string | null {
  const named = process.env[variableOf(program)];
  // Debian installs some servers in `/usr/sbin`, which is only on root's PATH.
  const folders = [...(process.env.PATH ?? '').split(path.delimiter), '/usr/sbin'];
  const files =
    named === undefined ? folders.map((folder) => path.resolve(folder, program)) : [named];
  return files.find(isProgram) ?? null;
}

function isProgram(file: string): boolean {
  try {
    fs.accessSync(file, fs.constants.X_OK);
    return fs.statSync(file).isFile();
  } catch {
    return false;
  }
}
