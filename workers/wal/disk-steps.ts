/**
 * Runs long storage procedures, such as crash recovery, either at once or in the background.
 *
 * A procedure is a generator. It yields each operation that waits for the disk, and yields nothing
 * wherever it may be paused. Both drivers therefore run the same code with the same order of fsyncs.
 *
 * A thread pool could take over only the replay of the log, because a SQLite connection cannot move
 * between threads.
 */
import fs from 'node:fs';
import { codeOf } from '../../lib/core/errors.ts';
import { performance, setImmediate } from '../system/host-time.ts';
import { ifExists } from '../system/lost-files.ts';
import { isUnsupportedSync } from '../system/sync-files.ts';
import type { Disk, SyncCall } from './disk.ts';

/** The time after which a background procedure returns to the event loop. */
const SLICE_MS = 0.5;

/** An operation that waits for the disk. A driver calls one of its two methods. */
export interface DiskOperation {
  runBlocking(): void;
  runInBackground(disk: Disk): Promise<void>;
}

/** A procedure that does nothing until a driver runs it. An operation's error is thrown into it. */
export type DiskSteps<Result = void> = Generator<DiskOperation | undefined, Result, void>;

/** Runs a procedure to its end, and blocks the thread meanwhile. */
export function runBlocking<Result>(steps: DiskSteps<Result>, onStep?: () => void): Result {
  let step = steps.next();
  while (!step.done) {
    try {
      step.value?.runBlocking();
      onStep?.();
    } catch (error) {
      step = steps.throw(error);
      continue;
    }
    step = steps.next();
  }
  return step.value;
}

interface BackgroundOptions {
  /** Called whenever the procedure continues after a wait. */
  readonly onStep?: () => void;
  /** Cancels the procedure at its next pause. Operations are never interrupted or skipped. */
  readonly signal?: AbortSignal | undefined;
}

/** Runs a procedure in short slices, between which the thread does its other work. */
export async function runInBackground<Result>(
  steps: DiskSteps<Result>,
  disk: Disk,
  { onStep, signal }: BackgroundOptions = {},
): Promise<Result> {
  let endMs = performance.now() + SLICE_MS;
  let step = steps.next();
  while (!step.done) {
    if (step.value !== undefined || performance.now() >= endMs) {
      try {
        await (step.value?.runInBackground(disk) ?? pause(signal));
      } catch (error) {
        step = steps.throw(error);
        continue;
      }
      onStep?.();
      endMs = performance.now() + SLICE_MS;
    }
    step = steps.next();
  }
  return step.value;
}

async function pause(signal: AbortSignal | undefined): Promise<void> {
  await new Promise<void>((resolve) => setImmediate(resolve));
  signal?.throwIfAborted();
}

// -------------------------------------------------------------------------------- File operations

/** Converts a call with an error callback to a promise. */
function completion(start: (onEnd: (error: Error | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => start((error) => (error ? reject(error) : resolve())));
}

export function* syncSteps(descriptor: number, call: SyncCall = 'fdatasync'): DiskSteps {
  yield {
    runBlocking: () => fs[`${call}Sync`](descriptor),
    runInBackground: (disk) => completion((onEnd) => disk.sync(descriptor, call, onEnd)),
  };
}

/** Fsyncs the content of a file, if the file exists. */
export function* syncFileSteps(file: string): DiskSteps {
  const descriptor = ifExists(() => fs.openSync(file, 'r+'));
  if (descriptor === null) return;
  try {
    yield* syncSteps(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

/** Fsyncs a directory, on the systems that support it. */
export function* syncDirectorySteps(directory: string): DiskSteps {
  if (process.platform === 'win32') return;
  const descriptor = fs.openSync(directory, 'r');
  try {
    yield* syncSteps(descriptor, 'fsync');
  } catch (error) {
    if (!isUnsupportedSync(error)) throw error;
  } finally {
    fs.closeSync(descriptor);
  }
}

export function* truncateSteps(descriptor: number, size: number): DiskSteps {
  yield {
    runBlocking: () => fs.ftruncateSync(descriptor, size),
    runInBackground: () => completion((onEnd) => fs.ftruncate(descriptor, size, onEnd)),
  };
}

/** Reads a whole file. A missing file counts as empty. */
export function* readFileSteps(file: string): DiskSteps<Buffer> {
  let bytes = Buffer.alloc(0);
  try {
    yield {
      runBlocking: () => {
        bytes = fs.readFileSync(file);
      },
      runInBackground: async () => {
        bytes = await fs.promises.readFile(file);
      },
    };
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error;
  }
  return bytes;
}
