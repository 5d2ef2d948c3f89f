/**
 * A log file to which several processes append job events. Each event is one synchronous append, so
 * it survives a kill, and the file has the events of all processes in order.
 */
import fs from 'node:fs';
import type { Outcome } from '../lists/list-checker.ts';

/** An event in the log. `job` is the job's name, which unlike its ID is unique. */
export type Event =
  | { readonly type: 'adding'; readonly job: string; readonly hasItem: boolean }
  | { readonly type: 'added'; readonly job: string; readonly outcome: Outcome }
  | { readonly type: 'begun'; readonly job: string; readonly key: string | undefined }
  /** The job's handler is about to return. */
  | { readonly type: 'ended'; readonly job: string }
  /** The job's worker has observed that the completion is stored. */
  | { readonly type: 'gone'; readonly job: string }
  /** A kill is logged before the signal is sent, so a few events of the process may follow it. */
  | { readonly type: 'killed'; readonly blow: string };

export type Note = Event & { readonly process: string; readonly wallMs: number };

export class JobNotes {
  private readonly descriptor: number;
  private readCount = 0;

  constructor(file: string) {
    this.descriptor = fs.openSync(file, 'a+');
  }

  add(process: string, event: Event): void {
    const note: Note = { wallMs: Date.now(), process, ...event };
    // A kill may tear a write. The leading line break separates the next event from the torn line.
    fs.writeSync(this.descriptor, `\n${JSON.stringify(note)}\n`);
  }

  /** Returns the events that were appended since the last call. */
  readNew(): Note[] {
    const bytes = Buffer.alloc(fs.fstatSync(this.descriptor).size - this.readCount);
    fs.readSync(this.descriptor, bytes, 0, bytes.length, this.readCount);
    const wholeCount = bytes.lastIndexOf('\n') + 1;
    this.readCount += wholeCount;
    const lines = bytes.toString('utf8', 0, wholeCount).split('\n');
    return lines.filter((line) => line.endsWith('}')).map((line) => JSON.parse(line) as Note);
  }

  close(): void {
    fs.closeSync(this.descriptor);
  }
}
