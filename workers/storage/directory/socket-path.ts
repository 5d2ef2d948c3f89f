/**
 * The socket on which the owner of a shared data directory listens for client processes. It is a
 * Unix domain socket in that directory, which only the same user can open. On Windows it is a named
 * pipe whose name is derived from the directory's path.
 *
 * The socket has a second hard link in the `marks` subdirectory. Users sometimes delete the lock
 * file and the socket of a hung application. The second link is then the only evidence for another
 * container that the application is still running.
 *
 * Invariant: a reachable socket belongs to a process that holds, or held, the directory's lock.
 */
import fs from 'node:fs';
import type { Server, Socket } from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { codeOf } from '../../../lib/core/errors.ts';
import { sha256 } from '../../system/crypto.ts';
import { renameFile } from '../../system/rename-file.ts';
import { MARKS_DIRECTORY } from './directory-names.ts';

export const SOCKET_FILE = 'ringlet.sock';
const SPARE_FILE = path.join(MARKS_DIRECTORY, SOCKET_FILE);

/**
 * The maximum length of a socket path. The system's limit is 108 or 104 bytes, depending on the
 * platform.
 */
const PATH_BYTES_MAX = 100;

type SocketProbeResult = 'accepted' | 'refused' | 'none';

const isWindows = process.platform === 'win32';

/**
 * Makes a server listen on the socket of a directory. Call this while the directory is locked.
 *
 * @param directory The directory's real path, as in all functions of this file.
 * @param isWanted Returns whether the directory is still locked once the server is listening.
 * @returns the socket's inode, or `null` on Windows and if the socket is no longer wanted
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
  // A process that was killed in this function leaves its temporary directory behind.
  for (const name of fs.readdirSync(directory)) {
    if (!name.startsWith(`${SOCKET_FILE}-`)) continue;
    try {
      fs.rmSync(path.join(directory, name), { recursive: true, force: true });
    } catch {
      // The leftover belongs to another user, such as root. It does no harm, because the new
      // directory has a different name.
    }
  }
  // The socket is created in a private temporary directory, so that nobody can connect before its
  // mode is restricted.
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
    // The rename atomically replaces the link to a previous socket.
    fs.linkSync(socket, `${socket}2`);
    renameFile(`${socket}2`, path.join(directory, SPARE_FILE));
  } catch {
    // Some file systems have no hard links. The socket works without its second link in `marks`.
  }
}

/** Returns the inode of a directory's socket, or `null` if there is none, as on Windows. */
export function findSocket(directory: string): bigint | null {
  const file = path.join(directory, SOCKET_FILE);
  return fs.lstatSync(file, { bigint: true, throwIfNoEntry: false })?.ino ?? null;
}

/**
 * Returns the ID of the user who created a directory's socket, or `null` if there is none, as on
 * Windows.
 */
export function findSocketUser(directory: string): number | null {
  const [name] = socketNames(directory);
  if (name === undefined) return null;
  return fs.lstatSync(path.join(directory, name), { throwIfNoEntry: false })?.uid ?? null;
}

/** Returns those of the socket's two names that exist in the directory. */
function socketNames(directory: string): string[] {
  return [SOCKET_FILE, SPARE_FILE].filter((name) => fs.existsSync(path.join(directory, name)));
}

function listen(server: Server, address: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    // Without `exclusive`, a `node:cluster` worker lets the primary process listen, and the socket
    // would outlive the worker.
    server.listen({ path: address, exclusive: true }, () => {
      server.off('error', reject);
      resolve();
    });
  });
}

/**
 * Deletes the socket, so that no new client can connect. Call this while the directory is locked.
 */
export function removeSocket(directory: string): void {
  if (isWindows) return;
  fs.rmSync(path.join(directory, SOCKET_FILE), { force: true });
  // If `marks` is a symbolic link, it could lead to the socket of another directory.
  const marks = fs.lstatSync(path.join(directory, MARKS_DIRECTORY), { throwIfNoEntry: false });
  if (marks?.isDirectory() === true) fs.rmSync(path.join(directory, SPARE_FILE), { force: true });
}

/** Connects to the socket of a directory. Returns `null` if no process is listening. */
export async function connectIn(directory: string): Promise<Socket | null> {
  if (isWindows) return connect(pipeName(directory)).catch(() => null);
  for (const name of socketNames(directory)) {
    // Any error means that no host is listening. This also holds if the link that shortens a long
    // socket path cannot be created, because a host needs such a link too.
    const socket = await withShortPath(directory, name, connect).catch(() => null);
    if (socket !== null) return socket;
  }
  return null;
}

function connect(address: string): Promise<Socket> {
  return new Promise((resolve, reject) => {
    // `node:net` is loaded on demand, because it costs memory and most applications never need it.
    const socket = process.getBuiltinModule('node:net').connect(address);
    socket.once('error', reject);
    socket.once('connect', () => resolve(socket.off('error', reject)));
  });
}

/**
 * Tests whether a process is listening in a directory. The kernel accepts the connection, so this
 * also detects a busy or suspended process.
 *
 * @returns `none` if there is no socket, or if the result is inconclusive
 */
export async function probeSocket(directory: string): Promise<SocketProbeResult> {
  if (isWindows) {
    const pipe = await connectIn(directory);
    pipe?.destroy();
    return pipe === null ? 'none' : 'accepted';
  }
  const primary = await probeSocketName(directory, SOCKET_FILE);
  if (primary === 'accepted') return primary;
  const spare = await probeSocketName(directory, SPARE_FILE);
  return spare === 'none' ? primary : spare;
}

/**
 * Tests whether a process is listening on one name of a directory's socket: either the primary one
 * or its second hard link.
 */
export async function probeSocketName(directory: string, name: string): Promise<SocketProbeResult> {
  if (isWindows || !fs.existsSync(path.join(directory, name))) return 'none';
  try {
    await withShortPath(directory, name, async (address) => (await connect(address)).destroy());
    return 'accepted';
  } catch (error) {
    return codeOf(error) === 'ECONNREFUSED' ? 'refused' : 'none';
  }
}

/**
 * True if a host process is running the nodes of a directory and sharing them with other processes.
 */
export async function isServed(name: string): Promise<boolean> {
  return fs.existsSync(name) && (await probeSocket(fs.realpathSync(name))) === 'accepted';
}

/**
 * Calls `use` with a path to the file that is short enough for a socket, through a temporary link
 * if necessary.
 */
async function withShortPath<T>(
  directory: string,
  name: string,
  use: (file: string) => Promise<T>,
): Promise<T> {
  const file = path.join(directory, name);
  if (Buffer.byteLength(file) <= PATH_BYTES_MAX) return use(file);
  // On Linux, `/proc/self/fd` provides a short link to every open directory.
  if (process.platform === 'linux') {
    const descriptor = fs.openSync(directory, 'r');
    try {
      const link = `/proc/self/fd/${descriptor}`;
      if (fs.existsSync(link)) return await use(path.join(link, name));
    } finally {
      fs.closeSync(descriptor);
    }
  }
  const parent = fs.mkdtempSync(path.join(os.tmpdir(), 'rl-'));
  const link = path.join(parent, 'd');
  try {
    fs.symlinkSync(directory, link);
    return await use(path.join(link, name));
  } finally {
    fs.rmSync(parent, { recursive: true, force: true });
  }
}

function pipeName(directory: string): string {
  return `\\\\.\\pipe\\ringlet-${sha256(canonicalPath(directory).toLowerCase()).toString('hex')}`;
}

/**
 * Returns the canonical path on Windows. Only the native `realpath` expands short (8.3) names and
 * substituted drive letters.
 */
function canonicalPath(directory: string): string {
  try {
    return fs.realpathSync.native(directory);
  } catch {
    // Some drivers, such as those of RAM disks, do not support the native `realpath`.
    return directory;
  }
}
