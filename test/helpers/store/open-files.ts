/** Identifies open files by device and inode number, which works on every operating system. */
import fs from 'node:fs';
import path from 'node:path';

/** A new file gets the lowest free descriptor, so those of a test process stay below this limit. */
const DESCRIPTOR_COUNT_MAX = 4096;

/** Returns true if the descriptor is open and refers to the file. */
export function refersTo(descriptor: number, file: string): boolean {
  const id = idOfDescriptor(descriptor);
  return id !== null && fs.existsSync(file) && id === idOf(fs.statSync(file, { bigint: true }));
}

/** Returns the files below a directory for which this process has a descriptor. */
export function openFilesIn(directory: string): string[] {
  const open = new Set(
    Array.from({ length: DESCRIPTOR_COUNT_MAX }, (_, descriptor) => idOfDescriptor(descriptor)),
  );
  return fs
    .readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map((name) => path.join(directory, name))
    .filter((file) => open.has(idOf(fs.statSync(file, { bigint: true }))));
}

function idOfDescriptor(descriptor: number): string | null {
  try {
    return idOf(fs.fstatSync(descriptor, { bigint: true }));
  } catch {
    return null;
  }
}

function idOf({ dev, ino }: fs.BigIntStats): string {
  return `${dev}:${ino}`;
}
