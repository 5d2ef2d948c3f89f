/**
 * Loaded into every process of a run of all tests, so that it starts sooner:
 *
 * - Threads of clusters take their code from one file, as in the package, instead of a hundred. `full.config.js`
 *   makes that file anew for each run.
 * - The project's imports name their files in full. Node.js would ask the file system several times for each.
 */
import fs from 'node:fs';
import { registerHooks } from 'node:module';
import { isMainThread } from 'node:worker_threads';

const projectUrl = new URL('../../', import.meta.url).href;
const threadUrl = new URL('../../workers/thread/node-thread.ts', import.meta.url).href;

/** A thread's code in one file. */
export const bundle = new URL('../../node_modules/.cache/node-thread.js', import.meta.url);

registerHooks({
  resolve(name, context, nextResolve) {
    const { parentURL = '' } = context;
    const isOwn = name.startsWith('.') && name.endsWith('.ts') && parentURL.startsWith(projectUrl);
    if (!isOwn) return nextResolve(name, context);
    return { url: new URL(name, parentURL).href, format: 'module-typescript', shortCircuit: true };
  },
});

if (!isMainThread) {
  registerHooks({
    load(url, context, nextLoad) {
      if (url !== threadUrl) return nextLoad(url, context);
      return { source: fs.readFileSync(bundle, 'utf8'), format: 'module', shortCircuit: true };
    },
  });
}
