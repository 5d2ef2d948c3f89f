/**
 * Random numbers from the operating system. Many applications have no other use for `node:crypto`,
 * which costs 5 MB and 10% of a cluster's startup time. It is therefore loaded only if
 * `/dev/urandom` is unavailable.
 */
import fs from 'node:fs';
import { virtualHost } from './virtual-host.ts';

const SOURCE = '/dev/urandom';

export function randomBytes(count: number): Buffer {
  if (virtualHost !== null) return virtualHost.randomBytes(count);
  return readSource(count) ?? process.getBuiltinModule('node:crypto').randomBytes(count);
}

/** Returns a random integer from 0 to 2^47 - 1, for seeds and IDs. */
export function randomNumber(): number {
  return randomBytes(6).readUIntBE(0, 6) % 2 ** 47;
}

/** Reads random bytes from `/dev/urandom`, or returns `null` if it is missing or yields too few. */
function readSource(count: number): Buffer | null {
  // On Windows, the path is an ordinary file that any user could create.
  if (process.platform === 'win32') return null;
  let descriptor: number | null = null;
  try {
    descriptor = fs.openSync(SOURCE, 'r');
    const bytes = Buffer.alloc(count);
    return fs.readSync(descriptor, bytes) === count ? bytes : null;
  } catch {
    return null;
  } finally {
    if (descriptor !== null) fs.closeSync(descriptor);
  }
}
