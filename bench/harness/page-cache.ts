/** Gives all measurements of large data the same state of the operating system's page cache. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { promisify } from 'node:util';

/**
 * Loads the stores into the operating system's page cache, so that no side pays for having been idle
 * longer. Another process reads them, because closing a file here would release SQLite's lock.
 */
export async function cacheFiles(dataDir: string): Promise<void> {
  const files = fs.readdirSync(dataDir).filter((name) => /\.db(-blocks)?$/.test(name));
  const script = 'for (const file of process.argv.slice(1)) fs.createReadStream(file).resume()';
  await promisify(execFile)(process.execPath, ['-e', script, ...files], { cwd: dataDir });
}
