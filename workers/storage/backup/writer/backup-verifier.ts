/**
 * Verifies the stores of a backup on a worker thread of its own, because SQLite's integrity check
 * cannot pause and would delay requests on any other thread.
 *
 * The calling thread verifies small stores, for which starting a worker takes longer than the work.
 * It also takes over if the worker fails, as it does where the permission model forbids workers.
 */
import fs from 'node:fs';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { defaultLimits } from '../../../../lib/core/config/limits.ts';
import { messageOf, quote } from '../../../../lib/core/errors.ts';
import { hostTime, setImmediate } from '../../../system/host-time.ts';
import { ThreadWorker } from '../../../system/thread-worker.ts';
import { fileError, isOutOfSpace, writeReason } from '../../store/store-errors.ts';
import type { StoreFiles } from '../../store/store-files.ts';
import { contentSuffixes } from '../../wal/file-names.ts';
import type { CopyTask, CopyVerdict } from '../stores/verifier-messages.ts';
import { estimateWork, verifyCopy } from '../stores/verify-copy.ts';

const SMALL_STORE_BYTES = 512 * 1024;

/** The number of records that the calling thread verifies between two pauses. */
const SLICE_COUNT = 256;

/** The interval at which a copy reports its progress, and checks whether it was aborted. */
export const POLL_MS = 100;

/** A small budget gives the worker a small young generation, which frees verified records sooner. */
const WORKER_LIMITS = { ...defaultLimits, memoryBytesMax: 64 * 1024 * 1024 };

/** True if a store can be opened, but has gaps, or corrupt or stale records. */
export function hasUnrepairedLoss({
  corruptCount,
  gapCount,
  hasStaleRecords,
}: CopyVerdict): boolean {
  return corruptCount + gapCount > 0 || hasStaleRecords;
}

/**
 * Returns a verdict for each store. No file is open any more when the promise settles.
 *
 * @param onProgress Called several times per second with the finished fraction of the work. If it
 * throws, the verification is aborted.
 * @throws {RingletError} RINGLET_DATADIR if a store cannot be read, RINGLET_DISK_FULL
 */
export async function verifyCopies(
  stores: readonly CopyTask[],
  onProgress: (fraction: number) => void = () => {},
): Promise<CopyVerdict[]> {
  const run = new Verification(stores, onProgress);
  if (!stores.every(isSmall)) await verifyOnWorker(stores, run);
  for (const files of stores.slice(run.verdicts.length)) run.add(await verifyInline(files, run));
  return run.verdicts;
}

/** The verdicts and the progress of one call of {@link verifyCopies}. */
class Verification {
  readonly verdicts: CopyVerdict[] = [];
  /** The finished work for the current store. */
  work = 0;
  private readonly estimates: readonly number[];
  private readonly onProgress: (fraction: number) => void;
  private reportMs = 0;

  constructor(stores: readonly CopyTask[], onProgress: (fraction: number) => void) {
    this.estimates = stores.map(estimateWork);
    this.onProgress = onProgress;
  }

  add(verdict: CopyVerdict): void {
    this.verdicts.push(verdict);
    this.work = 0;
  }

  reportIfDue(): void {
    if (hostTime.nowMs < this.reportMs) return;
    this.reportMs = hostTime.nowMs + POLL_MS / 2;
    const { estimates, verdicts } = this;
    const sum = (amounts: readonly number[]) => amounts.reduce((all, one) => all + one, 0);
    const current = Math.min(this.work, estimates[verdicts.length]!);
    const done = sum(estimates.slice(0, verdicts.length)) + current;
    this.onProgress(done / Math.max(1, sum(estimates)));
  }
}

function isSmall({ storePath }: StoreFiles): boolean {
  const sizeOf = (file: string) => fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0;
  const bytes = contentSuffixes.reduce((sum, suffix) => sum + sizeOf(storePath + suffix), 0);
  return bytes <= SMALL_STORE_BYTES;
}

/** Adds fewer verdicts than there are stores if the worker fails. */
async function verifyOnWorker(stores: readonly CopyTask[], run: Verification): Promise<void> {
  const started = startWorker();
  if (started === null) return;
  const { worker, port } = started;
  const ended = Promise.allSettled([worker.ended]).then(() => null);
  let next = Promise.withResolvers<CopyVerdict>();
  port.on('message', (message: number | CopyVerdict) => {
    if (typeof message === 'number') run.work += message;
    else next.resolve(message);
  });
  try {
    for (const files of stores) {
      next = Promise.withResolvers();
      port.postMessage(files);
      const response = Promise.race([next.promise, ended]);
      const isPending = response.then(() => false);
      do run.reportIfDue();
      while (await Promise.race([isPending, hostTime.sleep(POLL_MS).then(() => true)]));
      const message = await response;
      if (message === null) {
        const error = await worker.ended.catch((reason: unknown) => reason);
        // On a full disk, a second attempt would only block the calling thread.
        if (isOutOfSpace(error)) throw verificationError(error, files.storePath);
        break;
      }
      run.add(message);
    }
  } finally {
    await worker.end(new Error('not needed'));
    port.close();
  }
}

function startWorker(): { worker: ThreadWorker; port: MessagePort } | null {
  try {
    const worker = new ThreadWorker({ limits: WORKER_LIMITS });
    const { port1, port2 } = new MessageChannel();
    worker.begin({ isVerifier: true, controlPort: port2 });
    return { worker, port: port1 };
  } catch {
    return null;
  }
}

async function verifyInline(files: CopyTask, run: Verification): Promise<CopyVerdict> {
  const steps: Generator<number, CopyVerdict | null> = verifyCopy(files);
  try {
    for (;;) {
      await new Promise<void>((resolve) => setImmediate(resolve));
      run.reportIfDue();
      const verdict = runSlice(steps, files, run);
      if (verdict !== null) return verdict;
    }
  } finally {
    steps.return(null);
  }
}

function runSlice(
  steps: Generator<number, CopyVerdict | null>,
  { storePath }: StoreFiles,
  run: Verification,
): CopyVerdict | null {
  try {
    for (let count = 0; count < SLICE_COUNT; count++) {
      const step = steps.next();
      if (step.done) return step.value;
      run.work += step.value;
    }
    return null;
  } catch (error) {
    throw verificationError(writeReason(error, storePath), storePath);
  }
}

function verificationError(error: unknown, storePath: string): Error {
  const problem = `Cannot verify the backup ${quote(storePath)}: ${messageOf(error)}`;
  return fileError(error, 'RINGLET_DATADIR', problem);
}
