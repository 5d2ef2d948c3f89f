/**
 * Copies a file that somebody else may shorten meanwhile. `fs.copyFile` never ends then, on Linux: it
 * goes on asking for the bytes that the file had at first.
 */
import fs from 'node:fs';
import { codeOf } from '../../lib/core/errors.ts';
import { inheritOwner } from './file-owner.ts';

const SLICE_BYTES = 1024 * 1024;

/** Copies no more bytes than the source has at first. Where the file system can, the copy shares its blocks. */
export async function copyChangingFile(source: string, target: string): Promise<void> {
  try {
    await fs.promises.copyFile(source, target, fs.constants.COPYFILE_FICLONE_FORCE);
  } catch (error) {
    if (codeOf(error) === 'ENOSPC') throw error;
    // Systems have many codes for "not supported". If the files are the reason, this fails too.
    await copyBytes(source, target);
  }
}

async function copyBytes(source: string, target: string): Promise<void> {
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
  }
}
