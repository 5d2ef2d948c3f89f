/**
 * How the parts of this server name an item of theirs: by a binary string that begins with the
 * character of the database, such as `\x00tea` for the key `tea` in database 0.
 */

/** Databases of a server, as many as Redis has by default. */
export const DATABASE_COUNT = 16;

/** Begins the names of the parts of large hashes: see `hash-fields.ts`. */
const PART = ' ';
/** Begins the names of items that say which key has a hash. */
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
