/**
 * Runs servers of other projects for the time of one trial, on free ports of the loopback interface.
 *
 * Invariant: the servers end when this process ends, unless it is killed with SIGKILL.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { ExitStatus } from '../../lib/terminal/exit.ts';

/** The command `ringlet` of the built package, as users have it. The sources start slower. */
export const ringletCommand = fileURLToPath(new URL('../../dist/lib/cli/main.js', import.meta.url));

const HOST = '127.0.0.1';
const START_MS_MAX = 60_000;
/** Short, because it is part of how long a server takes to start. */
const RETRY_MS = 5;
/** Without a listener for these signals the process would end without an `exit` event, and its servers would go on. */
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** Starts a program and waits until it listens on the port. If the program ends early, this process fails. */
export async function startServer(
  program: string,
  parameters: readonly string[],
  { folder, port }: { readonly folder: string; readonly port: number },
): Promise<number> {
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
  await untilItWorks(() => connect(port));
  return server.pid!;
}

/** Starts a Redis on the first port and a replica of it on each further one. @returns the process ids */
export async function startRedis(ports: readonly number[], appendFsync: string): Promise<number[]> {
  const pids: number[] = [];
  for (const port of ports) {
    const folder = path.join(os.tmpdir(), String(port));
    fs.mkdirSync(folder);
    const log = appendFsync === 'no' ? ['no'] : ['yes', '--appendfsync', appendFsync];
    const parameters = ['--port', String(port), '--bind', HOST, '--save', ''];
    parameters.push('--appendonly', ...log);
    if (port !== ports[0]) parameters.push('--replicaof', HOST, String(ports[0]));
    pids.push(await startServer('redis-server', parameters, { folder, port }));
  }
  return pids;
}

async function connect(port: number): Promise<void> {
  const socket = net.connect(port, HOST);
  await once(socket, 'connect');
  socket.destroy();
}

/** Finds unused ports. */
export async function freePorts(count: number): Promise<number[]> {
  const holders = Array.from({ length: count }, () => net.createServer().listen(0, HOST));
  await Promise.all(holders.map((holder) => once(holder, 'listening')));
  const ports = holders.map((holder) => (holder.address() as net.AddressInfo).port);
  await Promise.all(holders.map((holder) => once(holder.close(), 'close')));
  return ports;
}

/** Repeats an attempt that fails, as many do while servers start. @throws the error of the attempt after a minute */
export async function untilItWorks<T>(attempt: () => Promise<T>): Promise<T> {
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

/** The environment variable for the path of a program: `REDIS_SERVER` for `redis-server`. */
export function variableOf(program: string): string {
  return program.toUpperCase().replaceAll('-', '_');
}

/** The path of a program, from its variable or from the PATH. `null`: there is none that can be run. */
export function findProgram(program: string): string | null {
  const named = process.env[variableOf(program)];
  // Debian installs some servers in a folder that is only on the PATH of root.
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
