/** Bundles the program of a child process, because type stripping would add to its memory usage. */
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

/** Writes the bundle to the directory, and returns its path. */
export async function bundleProgram(entry: URL, directory: string): Promise<string> {
  const outfile = path.join(directory, 'program.mjs');
  const entryPoints = [fileURLToPath(entry)];
  await build({ entryPoints, outfile, bundle: true, platform: 'node', format: 'esm' });
  return outfile;
}
