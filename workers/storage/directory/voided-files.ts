/**
 * The files in which a data directory keeps the values that crash recovery has voided (`fence-sweep.ts`).
 *
 * Invariants:
 * 1. A file is complete and durable from the moment when it has its name, so an import never finds a torn line.
 * 2. Ringlet never changes, moves or deletes such a file. It belongs to no node, and is not part of a backup.
 */
import fs from 'node:fs';
import path from 'node:path';
import { codeOf } from '../../../lib/core/errors.ts';
import { publishInBackground } from '../../system/background-publish.ts';
import { dateAt, hostTime } from '../../system/host-time.ts';
import { randomBytes } from '../../system/random.ts';
import { virtualHost } from '../../system/virtual-host.ts';
import { MARKS_DIRECTORY } from './directory-names.ts';
import { realPathOf } from './real-paths.ts';

export interface VoidedFile {
  readonly path: string;
  /** The number of values in the file. */
  readonly count: number;
}

const NAME = /^voided-.*\.jsonl$/;
const NEWLINE = 0x0a;
const SPACE = 0x20;

/**
 * Creates a file with the given lines. The names of the files sort by their times.
 *
 * @param isHeld Returns false once this process has given up the directory.
 * @returns the path of the file, or `null` if the directory was given up
 */
export async function writeVoidedFile(
  directory: string,
  text: string,
  isHeld: () => boolean,
): Promise<string | null> {
  const time = dateAt(hostTime.wallMs).toISOString().replaceAll(':', '-');
  const name = path.join(directory, `voided-${time}-${randomBytes(4).toString('hex')}.jsonl`);
  if (virtualHost !== null) {
    virtualHost.files.set(name, text);
    return name;
  }
  // If the disk is unmounted, the subdirectory is missing, whereas its mount point would accept the file.
  const unfinished = path.join(directory, MARKS_DIRECTORY, 'unfinished-export');
  return (await publishInBackground({ name, unfinished }, text, isHeld)) && name;
}

/** Lists the files of some directories in the order of their names. */
export async function listVoidedFiles(directories: readonly string[]): Promise<VoidedFile[]> {
  const found: VoidedFile[] = [];
  for (const directory of new Set(
    directories.map((one) => (virtualHost ? one : realPathOf(one))),
  )) {
    for (const name of (await namesIn(directory)).filter((one) => NAME.test(one)).sort()) {
      const file = path.join(directory, name);
      const count = await countLines(file).catch(ignoreMissing);
      if (count !== null && count > 0) found.push({ path: file, count });
    }
  }
  return found;
}

async function namesIn(directory: string): Promise<string[]> {
  if (virtualHost !== null) {
    const files = [...virtualHost.files.keys()];
    const own = files.filter((file) => path.dirname(file) === path.normalize(directory));
    return own.map((file) => path.basename(file));
  }
  const entries = await fs.promises
    .readdir(directory, { withFileTypes: true })
    .catch(ignoreMissing);
  return (entries ?? []).filter((entry) => entry.isFile()).map(({ name }) => name);
}

/** Blank lines and a missing last newline are ignored, as in an import, because the user may have edited the file. */
async function countLines(file: string): Promise<number> {
  if (virtualHost !== null) return virtualHost.files.get(file)!.split('\n').length - 1;
  let [count, isBlank] = [0, true];
  for await (const chunk of fs.createReadStream(file) as AsyncIterable<Buffer>) {
    for (const byte of chunk) {
      if (byte > SPACE && isBlank) count++;
      isBlank = byte === NEWLINE || (isBlank && byte <= SPACE);
    }
  }
  return count;
}

function ignoreMissing(error: unknown): null {
  if (codeOf(error) !== 'ENOENT') throw error;
  return null;
}
