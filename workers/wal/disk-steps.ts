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
import os from 'node:os';
import { codeOf } from '../../lib/core/errors.ts';
import { performance, setImmediate, setTimeout } from '../system/host-time.ts';
import { ifExists } from '../system/lost-files.ts';
import { isUnsupportedSync } from '../system/sync-files.ts';
import type { Disk, SyncCall } from './disk.ts';

/**
 * The bounds of the time after which a background procedure returns to the event loop. Within them, a
 * slice takes half as long as the thread's other work before it, so that a busy thread still finishes.
 */
const SLICE_MS_MIN = 0.5;
const SLICE_MS_MAX = 2;

const SLEEP_SLICE_MS = 100;

/** Each read of a file waits for a round of the event loop, so the reads are large. */
const READ_BYTES = 16 * 1024 * 1024;

/** An operation that waits for the disk. A driver calls one of its two methods. */
export interface DiskOperation {
  runBlocking(): void;
  runInBackground(disk: Disk, signal?: AbortSignal): Promise<void>;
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

/** The minimum interval between progress reports of a procedure. */
const PROGRESS_MS = 100;

/** Returns a function that calls `onProgress` at most once per {@link PROGRESS_MS}. */
export function throttleProgress(onProgress = () => {}): () => void {
  let lastMs = performance.now();
  return () => {
    const nowMs = performance.now();
    if (nowMs < lastMs + PROGRESS_MS) return;
    lastMs = nowMs;
    onProgress();
  };
}

interface BackgroundOptions {
  /** Called whenever the procedure continues after a wait. */
  readonly onStep?: () => void;
  /** Cancels the procedure at its next pause. File operations are never interrupted or skipped. */
  readonly signal?: AbortSignal | undefined;
}

/** Runs a procedure in short slices, between which the thread does its other work. */
export async function runInBackground<Result>(
  steps: DiskSteps<Result>,
  disk: Disk,
  { onStep, signal }: BackgroundOptions = {},
): Promise<Result> {
  let endMs = performance.now() + SLICE_MS_MIN;
  let step = steps.next();
  while (!step.done) {
    const pausedMs = performance.now();
    if (step.value !== undefined || pausedMs >= endMs) {
      try {
        await (step.value?.runInBackground(disk, signal) ?? pause(signal));
      } catch (error) {
        step = steps.throw(error);
        continue;
      }
      onStep?.();
      const nowMs = performance.now();
      const otherWorkMs = step.value === undefined ? nowMs - pausedMs : 0;
      endMs = nowMs + Math.min(SLICE_MS_MAX, Math.max(SLICE_MS_MIN, otherWorkMs / 2));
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

/** Waits in short slices, between which the procedure reports progress and can be canceled. */
export function* sleepSteps(durationMs: number): DiskSteps {
  for (let leftMs = durationMs; leftMs > 0; leftMs -= SLEEP_SLICE_MS) {
    const sliceMs = Math.min(leftMs, SLEEP_SLICE_MS);
    yield {
      runBlocking: () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, sliceMs),
      runInBackground: async (_, signal) => {
        await new Promise<void>((resolve) => setTimeout(resolve, sliceMs));
        signal?.throwIfAborted();
      },
    };
  }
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
  let bytes: Buffer = Buffer.alloc(0);
  try {
    yield {
      runBlocking: () => {
        bytes = readBlocking(file);
      },
      runInBackground: async () => {
        bytes = await readInBackground(file);
      },
    };
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error;
  }
  return bytes;
}

/** Allocates room for a file's content. A corrupt size must stop only its node, not the process. */
function allocateFor(descriptor: number): Buffer {
  const { size } = fs.fstatSync(descriptor);
  if (size > os.totalmem()) throw new RangeError(`a log of ${size} bytes does not fit in memory`);
  return Buffer.allocUnsafeSlow(size);
}

/** Reads a file that fits in memory, whereas `fs.readFileSync` fails above 2 GiB. */
function readBlocking(file: string): Buffer {
  const descriptor = fs.openSync(file, 'r');
  try {
    const bytes = allocateFor(descriptor);
    for (let end = 0; end < bytes.length; ) {
      const bytesRead = fs.readSync(descriptor, bytes.subarray(end, end + READ_BYTES));
      if (bytesRead === 0) return bytes.subarray(0, end);
      end += bytesRead;
    }
    return bytes;
  } finally {
    fs.closeSync(descriptor);
  }
}

async function readInBackground(file: string): Promise<Buffer> {
  const handle = await fs.promises.open(file, 'r');
  try {
    const bytes = allocateFor(handle.fd);
    for (let end = 0; end < bytes.length; ) {
      const { bytesRead } = await handle.read(bytes, end, Math.min(READ_BYTES, bytes.length - end));
      if (bytesRead === 0) return bytes.subarray(0, end);
      end += bytesRead;
    }
    return bytes;
  } finally {
    await handle.close();
  }
}
