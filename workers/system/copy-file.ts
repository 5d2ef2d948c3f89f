/**
 * Copies a file that another process may truncate concurrently. On Linux, `fs.copyFile` would then
 * hang, because it keeps requesting the bytes that the file originally had.
 */
import fs from 'node:fs';
import { codeOf } from '../../lib/core/errors.ts';
import { inheritOwner } from './file-owner.ts';

const SLICE_BYTES = 1024 * 1024;

/**
 * Copies at most as many bytes as the source initially has. It uses a copy-on-write clone if the
 * file system supports that.
 *
 * @param onProgress Receives the number of bytes copied so far. It may throw to abort the copy.
 */
export async function copyChangingFile(
  source: string,
  target: string,
  onProgress?: (bytes: number) => void,
): Promise<void> {
  try {
    await fs.promises.copyFile(source, target, fs.constants.COPYFILE_FICLONE_FORCE);
  } catch (error) {
    if (codeOf(error) === 'ENOSPC') throw error;
    // Systems use many codes for "cloning is not supported". If the files themselves caused the
    // error, the fallback fails too.
    await copyBytes(source, target, onProgress);
  }
}

async function copyBytes(
  source: string,
  target: string,
  onProgress?: (bytes: number) => void,
): Promise<void> {
  await using from = await fs.promises.open(source, 'r');
  const { O_WRONLY, O_CREAT, O_TRUNC, O_NOFOLLOW } = fs.constants;
  const flags = O_WRONLY | O_CREAT | O_TRUNC | (O_NOFOLLOW ?? 0);
  await using to = await fs.promises.open(target, flags, 0o600);
  inheritOwner(to.fd, target);
  const { size } = await from.stat();
  const slice = Buffer.allocUnsafe(Math.min(size, SLICE_BYTES));
  for (let left = size; left > 0; ) {
    const { bytesRead } = await from.read(slice, 0, Math.min(left, slice.length));
    if (bytesRead === 0) return;
    await to.writeFile(slice.subarray(0, bytesRead));
    left -= bytesRead;
    onProgress?.(size - left);
  }
}
