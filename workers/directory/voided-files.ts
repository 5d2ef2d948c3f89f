/**
 * The files in which a data directory keeps the values that crash recovery has voided (`fence-sweep.ts`).
 *
 * Invariants:
 * 1. A file is complete and durable from the moment when it has its name, so an import never finds a torn line.
 * 2. Ringlet never changes, moves or deletes such a file. It belongs to no node, and is not part of a backup.
 */
import fs from 'node:fs';
import path from 'node:path';
import { codeOf } from '../../lib/core/errors.ts';
import { publishInBackground } from '../system/background-publish.ts';
import { dateAt, hostTime } from '../system/host-time.ts';
import { randomBytes } from '../system/random.ts';
import { virtualHost } from '../system/virtual-host.ts';
import { MARKS_DIRECTORY } from './directory-names.ts';
import { realPathOf } from './real-paths.ts';

export interface VoidedFile {
  readonly path: string;
  /** The number of values in the file. */
  readonly count: number;
}

const NAME = /^voided-.*\.jsonl$/;
const NEWLINE = 0x0a;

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
      if (count !== null) found.push({ path: file, count });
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

async function countLines(file: string): Promise<number> {
  if (virtualHost !== null) return virtualHost.files.get(file)!.split('\n').length - 1;
  let count = 0;
  for await (const chunk of fs.createReadStream(file) as AsyncIterable<Buffer>)
    for (let at = chunk.indexOf(NEWLINE); at >= 0; at = chunk.indexOf(NEWLINE, at + 1)) count++;
  return count;
}

function ignoreMissing(error: unknown): null {
  if (codeOf(error) !== 'ENOENT') throw error;
  return null;
}
