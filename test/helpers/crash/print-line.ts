/** Synchronous output for processes that may be killed at any time. */
import fs from 'node:fs';

/** Prints a line synchronously, so that it is in the pipe even if this process is killed next. */
export function printLine(line: string): void {
  const bytes = Buffer.from(`${line}\n`);
  for (let written = 0; written < bytes.length; ) {
    try {
      written += fs.writeSync(1, bytes, written);
    } catch (error) {
      // `EAGAIN` means that the pipe is full, so the loop retries.
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
    }
  }
}
