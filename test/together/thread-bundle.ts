/** Bundles the code of worker threads into the file that `quick-modules.js` loads. */
import fs from 'node:fs';
import path from 'node:path';
import { buildSync } from 'esbuild';
import { projectFolder } from '../helpers/project/project-files.ts';

/** The file is renamed into place when it is complete, because another run may be loading it. */
export function bundleThread(): void {
  const file = path.join(projectFolder, 'node_modules/.cache/node-thread.js');
  const outfile = `${file}.${process.pid}`;
  buildSync({
    absWorkingDir: projectFolder,
    entryPoints: ['workers/thread/node-thread.ts'],
    outfile,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    logLevel: 'silent',
  });
  fs.renameSync(outfile, file);
}
