/**
 * The acknowledgment log: one file to which all processes append their attempts, outcomes and
 * reads. Each entry is one synchronous append, so it survives a kill, and the file has the entries
 * of all processes in order.
 */
import fs from 'node:fs';

/** The outcome of a write. It is `unknown` if the error was indefinite or the process was killed. */
export type Outcome = 'stored' | 'refused' | 'unknown';

export interface Entry {
  readonly wallMs: number;
  readonly process: string;
  readonly text: string;
}

/** These entries precede a kill and a shutdown, so other entries of the process may follow them. */
export const STOPPING = { kill: 'stopping kill', close: 'stopping close' } as const;

export function appendEntry(descriptor: number, process: string, text: string): void {
  // A kill may tear a write. The last tab marks a complete entry, and the leading line break
  // separates the next entry from a torn one.
  fs.writeSync(descriptor, `\n${Date.now()}\t${process}\t${text.replaceAll(/[\t\n]/g, ' ')}\t\n`);
}

export class AckLog {
  readonly descriptor: number;
  private readonly file: string;
  private offset = 0;

  constructor(file: string) {
    this.file = file;
    this.descriptor = fs.openSync(file, 'a+');
  }

  /** Returns the entries that were appended since the last call. */
  readNew(): Entry[] {
    const bytes = Buffer.alloc(fs.fstatSync(this.descriptor).size - this.offset);
    fs.readSync(this.descriptor, bytes, 0, bytes.length, this.offset);
    const size = bytes.lastIndexOf('\n') + 1;
    this.offset += size;
    const rows = bytes
      .toString('utf8', 0, size)
      .split('\n')
      .map((line) => line.split('\t'));
    return rows
      .filter((fields) => fields.length === 4)
      .map(([wallMs, process, text]) => ({
        wallMs: Number(wallMs),
        process: process!,
        text: text!,
      }));
  }

  /** Discards all entries. The processes must be idle. */
  truncate(): void {
    fs.truncateSync(this.file);
    this.offset = 0;
  }
}
