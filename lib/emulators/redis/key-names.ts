/**
 * The internal names of the Redis server's items. A key's name is a binary string that starts with
 * its database number as one character. For example, `\x00tea` is the key `tea` in database 0.
 */

/** The number of databases, which is Redis's default. */
export const DATABASE_COUNT = 16;

/** The name prefix for the parts of large hashes (see `hash-fields.ts`). */
const PART = ' ';
/** The name prefix for back references, which map the ID of a large hash to its key. */
export const BACK_REFERENCE = '!';

export function partName(id: string, index: number): string {
  return PART + id + String.fromCharCode(index);
}

export function backReferenceName(id: string): string {
  return BACK_REFERENCE + id;
}

export function isKeyName(name: string): boolean {
  return databaseOf(name) < DATABASE_COUNT;
}

export function keyName(database: number, key: Buffer): string {
  return String.fromCharCode(database) + key.toString('latin1');
}

export function databaseOf(name: string): number {
  return name.charCodeAt(0);
}

export function keyIn(name: string): Buffer {
  return Buffer.from(name.slice(1), 'latin1');
}
