/**
 * Finds the users who own TCP sockets in the tables of Linux, `/proc/self/net/tcp` and `tcp6`.
 *
 * A scan takes time in proportion to the number of sockets on the machine, so it looks up many
 * sockets at once, ends when it has found all of them, and lets other events run in between.
 */
import fs from 'node:fs';
import { isIPv6 } from 'node:net';
import os from 'node:os';
import { setImmediate } from '../../workers/system/host-time.ts';
import { codeOf } from '../core/errors.ts';

export const TABLE_FILES: readonly string[] = ['/proc/self/net/tcp', '/proc/self/net/tcp6'];

/** The kernel returns about 27 rows for each read. */
const READS_PER_SLICE = 32;

/** A scan can miss a row while other sockets open and close, so it is repeated. */
const SCAN_COUNT_MAX = 4;

/** The local and remote endpoints, the user ID and the inode in a row. */
const ROW = /^ *\d+: (\w+:\w+ \w+:\w+) \w+ \S+ \S+ \S+ +(\d+) +\S+ +(\d+)/gm;

/** The prefix of an IPv4 address in the row of an IPv6 socket. */
const MAPPED_PREFIX = new RegExp(`(?<=^| )${hexOf('::ffff:0:0').slice(0, 24)}(?=\\w{8}:)`, 'g');

/** The errors for a table that does not exist, or that a sandbox hides. */
const HIDDEN_CODES: readonly unknown[] = ['ENOENT', 'EACCES', 'EPERM', 'ERR_ACCESS_DENIED'];

export type Endpoint = readonly [address: string, port: number];

/** Returns the name by which {@link findOwners} identifies a socket. A listener has no remote endpoint. */
export function socketNameOf(local: Endpoint, remote?: Endpoint): string {
  const endpoints = [local, remote ?? ([isIPv6(local[0]) ? '::' : '0.0.0.0', 0] as const)];
  return endpoints
    .map(([address, port]) => `${hexOf(address)}:${port.toString(16).padStart(4, '0')}`)
    .join(' ')
    .toUpperCase();
}

/** Formats an address as the tables do, in 32-bit words with the byte order of the machine. */
function hexOf(address: string): string {
  const bytes = isIPv6(address)
    ? Buffer.from(groupsOf(address).join(''), 'hex')
    : Buffer.from(address.split('.').map(Number));
  return (os.endianness() === 'LE' ? bytes.swap32() : bytes).toString('hex').toUpperCase();
}

function groupsOf(address: string): string[] {
  const [head = [], tail = []] = address.split('::').map((part) => part.match(/\w+/g) ?? []);
  const zeros = Array<string>(8 - head.length - tail.length).fill('');
  return [...head, ...zeros, ...tail].map((group) => group.padStart(4, '0'));
}

/**
 * Returns the user ID for each of the named sockets that a process still has open.
 *
 * @throws the error of the file system, such as EMFILE, if a table exists but cannot be read
 */
export async function findOwners(
  names: Iterable<string>,
  files: readonly string[] = TABLE_FILES,
): Promise<Map<string, number>> {
  const missing = new Set(names);
  const owners = new Map<string, number>();
  for (let count = 0; count < SCAN_COUNT_MAX; count++) {
    for (const file of files) {
      if (missing.size === 0) return owners;
      await scan(file, missing, owners);
    }
  }
  return owners;
}

async function scan(
  file: string,
  missing: Set<string>,
  owners: Map<string, number>,
): Promise<void> {
  const descriptor = openTable(file);
  if (descriptor === null) return;
  try {
    const buffer = Buffer.allocUnsafe(8192);
    let rest = '';
    for (let readCount = 1; missing.size > 0; readCount++) {
      const length = fs.readSync(descriptor, buffer);
      if (length === 0) return;
      const text = rest + buffer.toString('latin1', 0, length);
      const end = text.lastIndexOf('\n') + 1;
      rest = text.slice(end);
      for (const [, endpoints, uid, inode] of text.slice(0, end).matchAll(ROW)) {
        // A socket that its process has closed has no inode, and is listed as if root owned it.
        if (inode === '0') continue;
        const name = endpoints!.replace(MAPPED_PREFIX, '');
        if (missing.delete(name)) owners.set(name, Number(uid));
      }
      if (readCount % READS_PER_SLICE === 0)
        await new Promise<void>((resolve) => setImmediate(resolve));
    }
  } finally {
    fs.closeSync(descriptor);
  }
}

function openTable(file: string): number | null {
  try {
    return fs.openSync(file, 'r');
  } catch (error) {
    if (HIDDEN_CODES.includes(codeOf(error))) return null;
    throw error;
  }
}
