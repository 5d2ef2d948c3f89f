/**
 * Closes descriptors that a background call has kept open after their store was closed.
 *
 * Invariant: a restarted store keeps its lock. Closing any descriptor of a file releases the process's POSIX
 * locks on it, so the descriptor stays open for as long as a SQLite connection of this thread has that file.
 */
import fs from 'node:fs';
import { setTimeout } from '../../system/host-time.ts';

const RETRY_MS = 1000;

interface Connection {
  readonly name: string;
  readonly open: boolean;
}

const connections = new Map<Connection, fs.Stats>();

export function protectLocks(connection: Connection): void {
  for (const other of connections.keys()) if (!other.open) connections.delete(other);
  connections.set(connection, fs.statSync(connection.name));
}

export function closeLate(descriptor: number): void {
  try {
    const { dev, ino } = fs.fstatSync(descriptor);
    if ([...connections].some(([{ open }, file]) => open && file.dev === dev && file.ino === ino))
      setTimeout(() => closeLate(descriptor), RETRY_MS).unref();
    else fs.closeSync(descriptor);
  } catch {
    // The disk has failed, and no write depends on this descriptor any more.
  }
}
