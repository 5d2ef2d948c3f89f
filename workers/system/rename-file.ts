/**
 * Renames files and directories. Every rename in the package goes through this file.
 *
 * Windows rejects a rename while another process has the target open, or has the source open
 * without permitting it. Virus scanners, search indexers and Ringlet's own readers do that briefly,
 * so the rename is retried there. On other systems, the same error codes are permanent.
 */
import fs from 'node:fs';
import { codeOf } from '../../lib/core/errors.ts';
import { hostTime } from './host-time.ts';

/** The errors with which Windows reports a file that is in use. */
const IN_USE_CODES: readonly unknown[] = ['EPERM', 'EACCES', 'EBUSY'];

/**
 * The backoff delay before each retry of a rename on Windows. The delays add up to about two
 * seconds.
 */
const WINDOWS_DELAYS_MS = [1, 2, 5, 10, 20, 50, 100, 100, 200, 200, 300, 500, 500];

const SYSTEM_DELAYS_MS = process.platform === 'win32' ? WINDOWS_DELAYS_MS : [];

/**
 * Works like `fs.renameSync`, and blocks the thread between retries.
 *
 * @param delaysMs The delay before each retry. By default, only Windows retries.
 */
export function renameFile(
  from: string,
  to: string,
  delaysMs: readonly number[] = SYSTEM_DELAYS_MS,
): void {
  for (const delayMs of delaysMs) {
    try {
      fs.renameSync(from, to);
      return;
    } catch (error) {
      if (!IN_USE_CODES.includes(codeOf(error))) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, delayMs);
    }
  }
  fs.renameSync(from, to);
}

/** Works like {@link renameFile}, but does not block the thread. */
export async function renameFileAsync(
  from: string,
  to: string,
  delaysMs: readonly number[] = SYSTEM_DELAYS_MS,
  move: (from: string, to: string) => Promise<void> = fs.promises.rename,
): Promise<void> {
  for (const delayMs of delaysMs) {
    try {
      return await move(from, to);
    } catch (error) {
      if (!IN_USE_CODES.includes(codeOf(error))) throw error;
      await hostTime.sleep(delayMs);
    }
  }
  await move(from, to);
}
