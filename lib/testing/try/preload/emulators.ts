/**
 * Tracks the servers that the tests start themselves. A tool such as jest-dynalite starts an empty
 * emulator for each test file, on the same port. Requests for it are redirected, so they carry the
 * emulator's ID, and the server of `ringlet try` starts with no tables whenever that ID changes.
 *
 * The IDs are files in the run's directory, because the client may run in another process.
 */
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { EMULATOR_SEPARATOR } from '../../../emulators/sender.ts';

let runDirectory = '';

function fileOf(port: string | number): string {
  return path.join(runDirectory, `${port}.port`);
}

/** Records a new ID for a port whenever a server in this process starts to listen on it. */
export function trackEmulators(directory: string): void {
  runDirectory = directory;
  const { prototype } = net.Server;
  const { emit } = prototype as { emit: (event: string, ...given: unknown[]) => boolean };
  // Tests may replace the methods of `fs` with mocks later.
  const { writeFileSync } = fs;
  prototype.emit = function (this: net.Server, event: string, ...given: unknown[]) {
    const address = event === 'listening' ? this.address() : null;
    if (typeof address === 'object' && address !== null) {
      try {
        writeFileSync(fileOf(address.port), randomUUID());
      } catch {
        // The process has outlived its run.
      }
    }
    return emit.call(this, event, ...given);
  };
}

const { readFileSync, existsSync } = fs;

/** Appends the ID of the emulator at an address, if the tests have started one there. */
export function withEmulator(address: string): string {
  const file = fileOf(address.slice(address.lastIndexOf(':') + 1));
  try {
    const id = existsSync(file) ? readFileSync(file, 'utf8') : '';
    return id === '' ? address : `${address}${EMULATOR_SEPARATOR}${id}`;
  } catch {
    return address;
  }
}
