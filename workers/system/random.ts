/** Random numbers from the operating system, or from the seed of a simulation. */
import { loadCrypto } from './crypto.ts';
import { virtualHost } from './virtual-host.ts';

export function randomBytes(count: number): Buffer {
  if (virtualHost !== null) return virtualHost.randomBytes(count);
  return loadCrypto().randomBytes(count);
}

/** Returns a random integer from 0 to 2^47 - 1, for seeds and IDs. */
export function randomNumber(): number {
  return randomBytes(6).readUIntBE(0, 6) % 2 ** 47;
}
