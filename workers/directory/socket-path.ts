/**
 * Where the process that has a data folder listens for others: a socket in that folder, which nobody else can open. On
 * Windows it is a pipe with a name made of the folder's.
 *
 * The socket has a second name in the folder of the marks. People delete the lock and the socket of a program that
 * hangs, and then this name is all that shows to another container that the program is still there.
 *
 * Invariant: a socket that can be reached belongs to a process that has, or had, the folder's lock.
 */
import fs from 'node:fs';
import type { Server, Socket } from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { codeOf } from '../../lib/core/errors.ts';
import { renameFile } from '../system/rename-file.ts';
import { sha256 } from '../system/sha256.ts';
import { MARKS_DIRECTORY } from './directory-names.ts';

export const SOCKET_FILE = 'ringlet.sock';
const SPARE_FILE = path.join(MARKS_DIRECTORY, SOCKET_FILE);

/** Systems take no longer path for a socket; some have room for 108 bytes, others for 104. */
const PATH_BYTES_MAX = 100;

type SocketProbeResult = 'accepted' | 'refused' | 'none';

const isWindows = process.platform === 'win32';

/**
 * Call this while the folder is locked.
 *
 * @param directory Its real path, as everywhere here.
 * @param isWanted Whether the folder is still locked when the server listens.
 * @returns the inode of the socket; `null` if it has none
 */
export async function listenIn(
  directory: string,
  server: Server,
  isWanted = () => true,
): Promise<bigint | null> {
  if (isWindows) {
    await listen(server, pipeName(directory));
    return null;
  }
  // A process that was killed here has left its folder.
  for (const name of fs.readdirSync(directory)) {
    if (!name.startsWith(`${SOCKET_FILE}-`)) continue;
    try {
      fs.rmSync(path.join(directory, name), { recursive: true, force: true });
    } catch {
      // It belongs to another user, such as root. The new directory has a different name.
    }
  }
  // It is made in a folder of its own, where nobody can reach it before it is private.
  const hidden = fs.mkdtempSync(path.join(directory, `${SOCKET_FILE}-`));
  try {
    const name = path.join(path.basename(hidden), 's');
    await withShortPath(directory, name, (short) => listen(server, short));
    fs.chmodSync(path.join(directory, name), 0o600);
    if (!isWanted()) return null;
    linkSpare(directory, path.join(directory, name));
    renameFile(path.join(directory, name), path.join(directory, SOCKET_FILE));
    return findSocket(directory);
  } finally {
    fs.rmSync(hidden, { recursive: true, force: true });
  }
}

function linkSpare(directory: string, socket: string): void {
  try {
    // A rename replaces the name of a former socket in one step.
    fs.linkSync(socket, `${socket}2`);
    renameFile(`${socket}2`, path.join(directory, SPARE_FILE));
  } catch {
    // Some disks have no second names. The first one does all but that.
  }
}

/** @returns the socket's inode; `null` if there is none, and on Windows */
export function findSocket(directory: string): bigint | null {
  const file = path.join(directory, SOCKET_FILE);
  return fs.lstatSync(file, { bigint: true, throwIfNoEntry: false })?.ino ?? null;
}

/** @returns the user who has made the socket; `null` if there is none, and on Windows */
export function findSocketUser(directory: string): number | null {
  const [name] = socketNames(directory);
  if (name === undefined) return null;
  return fs.lstatSync(path.join(directory, name), { throwIfNoEntry: false })?.uid ?? null;
}

/** The names of the socket that are there. */
function socketNames(directory: string): string[] {
  return [SOCKET_FILE, SPARE_FILE].filter((name) => fs.existsSync(path.join(directory, name)));
}

function listen(server: Server, address: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    // In a worker of `node:cluster` the first process would listen otherwise, and go on after the worker's end.
    server.listen({ path: address, exclusive: true }, () => {
      server.off('error', reject);
      resolve();
    });
  });
}

/** Nobody new finds the server from now on. Call this while the folder is locked. */
export function removeSocket(directory: string): void {
  if (isWindows) return;
  fs.rmSync(path.join(directory, SOCKET_FILE), { force: true });
  // A link would lead to the socket of another folder.
  const marks = fs.lstatSync(path.join(directory, MARKS_DIRECTORY), { throwIfNoEntry: false });
  if (marks?.isDirectory() === true) fs.rmSync(path.join(directory, SPARE_FILE), { force: true });
}

/** @returns `null` if nobody listens */
export async function connectIn(directory: string): Promise<Socket | null> {
  if (isWindows) return connect(pipeName(directory)).catch(() => null);
  for (const name of socketNames(directory)) {
    // Without a folder for the link nobody can listen here either.
    const socket = await withShortPath(directory, name, connect).catch(() => null);
    if (socket !== null) return socket;
  }
  return null;
}

function connect(address: string): Promise<Socket> {
  return new Promise((resolve, reject) => {
    // Most programs never need the module, which costs memory.
    const socket = process.getBuiltinModule('node:net').connect(address);
    socket.once('error', reject);
    socket.once('connect', () => resolve(socket.off('error', reject)));
  });
}

/**
 * Asks whether a process listens in a folder. The system answers for it, so it may be busy or suspended.
 *
 * @returns `none` if there is no socket, or if it does not tell
 */
export async function probeSocket(directory: string): Promise<SocketProbeResult> {
  if (isWindows) {
    const pipe = await connectIn(directory);
    pipe?.destroy();
    return pipe === null ? 'none' : 'accepted';
  }
  const answer = await probeSocketName(directory, SOCKET_FILE);
  if (answer === 'accepted') return answer;
  const spare = await probeSocketName(directory, SPARE_FILE);
  return spare === 'none' ? answer : spare;
}

/** As {@link probeSocket}, for one name of the socket. */
export async function probeSocketName(directory: string, name: string): Promise<SocketProbeResult> {
  if (isWindows || !fs.existsSync(path.join(directory, name))) return 'none';
  try {
    await withShortPath(directory, name, async (address) => (await connect(address)).destroy());
    return 'accepted';
  } catch (error) {
    return codeOf(error) === 'ECONNREFUSED' ? 'refused' : 'none';
  }
}

/** True if a process runs the nodes of a folder and lets others use them. */
export async function isServed(name: string): Promise<boolean> {
  return fs.existsSync(name) && (await probeSocket(fs.realpathSync(name))) === 'accepted';
}

/** Reaches a file in a folder with a long path through a link with a short one. */
async function withShortPath<T>(
  directory: string,
  name: string,
  use: (file: string) => Promise<T>,
): Promise<T> {
  const file = path.join(directory, name);
  if (Buffer.byteLength(file) <= PATH_BYTES_MAX) return use(file);
  // Linux has a link to each folder that is open.
  if (process.platform === 'linux') {
    const descriptor = fs.openSync(directory, 'r');
    try {
      const link = `/proc/self/fd/${descriptor}`;
      if (fs.existsSync(link)) return await use(path.join(link, name));
    } finally {
      fs.closeSync(descriptor);
    }
  }
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'rl-'));
  const link = path.join(folder, 'd');
  try {
    fs.symlinkSync(directory, link);
    return await use(path.join(link, name));
  } finally {
    fs.rmSync(folder, { recursive: true, force: true });
  }
}

function pipeName(directory: string): string {
  return `\\\\.\\pipe\\ringlet-${sha256(canonicalPath(directory).toLowerCase()).toString('hex')}`;
}

/** Only the native function expands short (8.3) names and substituted drive letters. */
function canonicalPath(directory: string): string {
  try {
    return fs.realpathSync.native(directory);
  } catch {
    // Some drivers, such as those of RAM disks, do not support it.
    return directory;
  }
}
