/**
 * Module hooks that speed up startup. They are preloaded into every process in a run of the test
 * suite.
 *
 * - Worker threads load their code from one bundle, as in the published package, instead of about a
 *   hundred files. The check runner rebuilds it for each run. A mutant does not use the bundle,
 *   which has the unmodified code.
 * - Relative imports within the project are resolved without file system access, because they
 *   always name the exact file. Node.js would make several file system calls for each import.
 */
import fs from 'node:fs';
import { registerHooks } from 'node:module';
import { isMainThread } from 'node:worker_threads';

const projectUrl = new URL('../../', import.meta.url).href;
const threadUrl = new URL('../../workers/thread/node-thread.ts', import.meta.url).href;

/** `thread-bundle.ts` writes this file. */
const bundle = new URL('../../node_modules/.cache/node-thread.js', import.meta.url);

registerHooks({
  resolve(name, context, nextResolve) {
    const { parentURL = '' } = context;
    const isOwn = name.startsWith('.') && name.endsWith('.ts') && parentURL.startsWith(projectUrl);
    if (!isOwn) return nextResolve(name, context);
    return { url: new URL(name, parentURL).href, format: 'module-typescript', shortCircuit: true };
  },
});

if (!isMainThread && process.env.SOURCE_CHANGES === undefined) {
  // A thread that hosts a cluster, as in a simulation, must share its modules with the nodes.
  let hasHost = false;
  registerHooks({
    load(url, context, nextLoad) {
      hasHost ||= url.endsWith('/workers/host/thread-host.ts');
      if (url !== threadUrl || hasHost) return nextLoad(url, context);
      return { source: fs.readFileSync(bundle, 'utf8'), format: 'module', shortCircuit: true };
    },
  });
}
