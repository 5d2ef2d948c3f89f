/** Copies the data directory of an open cluster, whose nodes may still be flushing or checkpointing. */
import fs from 'node:fs';
import path from 'node:path';
import { askUntil } from '../runner/ask-until.ts';

/** Returns a string that changes whenever a file in the directory is created, written or deleted. */
function fingerprintOf(directory: string): string {
  const names = fs.readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort();
  const lines = names.map((name) => {
    const { size, mtimeNs } = fs.lstatSync(path.join(directory, name), { bigint: true });
    return `${name} ${size} ${mtimeNs}`;
  });
  return lines.join('\n');
}

/**
 * Retries until no file changes during the copy, so that the result is what a crash would leave.
 * The lock file is omitted, because reading it would release this process's lock.
 */
export async function copyLiveDirectory(source: string, target: string): Promise<void> {
  await askUntil(() => {
    fs.rmSync(target, { recursive: true, force: true });
    try {
      const before = fingerprintOf(source);
      fs.cpSync(source, target, { recursive: true, filter: (file) => !file.endsWith('.lock') });
      return fingerprintOf(source) === before;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      return false;
    }
  });
}
