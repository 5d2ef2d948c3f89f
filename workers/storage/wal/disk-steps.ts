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
import { performance, setImmediate, setTimeout } from '../../system/host-time.ts';
import { ioThreads } from '../../system/io-threads.ts';
import { probePool } from '../../system/lag-meter.ts';
import { ifExists } from '../../system/lost-files.ts';
import { createPrivateFile, isUnsupportedSync } from '../../system/sync-files.ts';
import { threadPool } from '../../system/thread-pool.ts';
import type { Disk } from './disk.ts';
import { FileSyncer } from './file-syncer.ts';

/**
 * The bounds of the time after which a background procedure returns to the event loop. Within them, a
 * slice takes half as long as the thread's other work before it, so that a busy thread still finishes.
 */
const SLICE_MS_MIN = 0.5;
const SLICE_MS_MAX = 2;

const SLEEP_SLICE_MS = 100;

/** The number of bytes that one step reads. */
const STEP_BYTES_MAX = 1024 * 1024;

/** A copy is fsynced whenever it has grown by this much, which keeps each fsync short. */
const UNSYNCED_BYTES_MAX = 32 * STEP_BYTES_MAX;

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

export function* syncSteps(file: FileSyncer): DiskSteps {
  yield {
    runBlocking: () => file.syncBlocking(),
    runInBackground: (disk) => completion((onEnd) => disk.sync(file, onEnd)),
  };
}

/** Fsyncs the content of a file, if the file exists. This releases the process's POSIX locks on it. */
export function* syncFileSteps(file: string): DiskSteps {
  const descriptor = ifExists(() => fs.openSync(file, 'r+'));
  if (descriptor === null) return;
  const syncer = new FileSyncer(descriptor, file);
  try {
    yield* syncSteps(syncer);
  } finally {
    syncer.close();
    fs.closeSync(descriptor);
  }
}

/** Fsyncs a directory, on the systems that support it. */
export function* syncDirectorySteps(directory: string): DiskSteps {
  if (process.platform === 'win32') return;
  const descriptor = fs.openSync(directory, 'r');
  const syncer = new FileSyncer(descriptor, directory, 'fsync');
  try {
    yield* syncSteps(syncer);
  } catch (error) {
    if (!isUnsupportedSync(error)) throw error;
  } finally {
    syncer.close();
    fs.closeSync(descriptor);
  }
}

export function* truncateSteps(descriptor: number, size: number): DiskSteps {
  yield {
    runBlocking: () => fs.ftruncateSync(descriptor, size),
    runInBackground: async () => {
      // An abandoned truncation would destroy later writes, so it enters only a pool that has just responded.
      const isPoolFree = await threadPool.run(
        () => new Promise<boolean>((resolve) => probePool(() => resolve(true))),
        async () => false,
      );
      if (isPoolFree) await completion((onEnd) => fs.ftruncate(descriptor, size, onEnd));
      else await ioThreads.call('ftruncate', [descriptor, size]);
    },
  };
}

/** Fills `target` from a file. Returns the number of bytes read, which is smaller at the file's end. */
export function* readSteps(
  descriptor: number,
  target: Uint8Array,
  position: number,
): DiskSteps<number> {
  let end = 0;
  while (end < target.length) {
    const size = Math.min(STEP_BYTES_MAX, target.length - end);
    const start = end;
    yield {
      runBlocking: () => {
        end += fs.readSync(descriptor, target, start, size, position + start);
      },
      runInBackground: async () => {
        const bytes = await readInBackground(descriptor, size, position + start);
        target.set(bytes, start);
        end += bytes.length;
      },
    };
    if (end === start) break;
  }
  return end;
}

/** Copies a file to a new one, and fsyncs that. A copy that fails is removed. */
export function* copyFileSteps(source: string, target: string): DiskSteps {
  const descriptor = fs.openSync(source, 'r');
  const buffer = Buffer.allocUnsafe(STEP_BYTES_MAX);
  try {
    createPrivateFile(target);
    for (let position = 0, isAtEnd = false; !isAtEnd; ) {
      const count = yield* readSteps(descriptor, buffer, position);
      fs.appendFileSync(target, buffer.subarray(0, count));
      position += count;
      isAtEnd = count < buffer.length;
      if (isAtEnd || position % UNSYNCED_BYTES_MAX === 0) yield* syncFileSteps(target);
    }
  } catch (error) {
    fs.rmSync(target, { force: true });
    throw error;
  } finally {
    fs.closeSync(descriptor);
  }
}

/** Each attempt has its own buffer and an explicit position, so an abandoned one changes nothing. */
function readInBackground(descriptor: number, size: number, position: number): Promise<Uint8Array> {
  return threadPool.run<Uint8Array>(
    () =>
      new Promise((resolve, reject) => {
        fs.read(
          descriptor,
          Buffer.allocUnsafeSlow(size),
          0,
          size,
          position,
          (error, count, bytes) => (error ? reject(error) : resolve(bytes.subarray(0, count))),
        );
      }),
    async () => {
      const bytes = new Uint8Array(new SharedArrayBuffer(size));
      const count = await ioThreads.call<number>('read', [descriptor, bytes, 0, size, position]);
      return bytes.subarray(0, count);
    },
  );
}
