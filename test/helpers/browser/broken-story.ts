/**
 * Builds the web UI's simulator page with a bug injected into the simulated cluster, so that seeds
 * fail.
 */
import fs from 'node:fs/promises';
import path from 'node:path';
import { build } from 'esbuild';
import { applyChanges } from '../../../bench/harness/source-changes.ts';
import { type PageFiles, staticFiles } from '../../../lib/local-cluster/web-ui/files.ts';
import type { Plan } from '../../../lib/sim/plan/plan.ts';

const root = path.resolve(import.meta.dirname, '../../..');
const brokenFile = 'actors/request/writes/put-core.ts';

/** The injected bug: a write is acknowledged by one replica fewer than its quorum requires. */
const change = {
  file: brokenFile,
  replace: 'const outcome = quorumOutcome(core.tally);',
  by: "const outcome = core.tally.succeeded >= core.tally.needed - 1 ? 'met' : quorumOutcome(core.tally);",
};

/** Plan fields with which most seeds expose the bug quickly. */
export const failingFields: Partial<Plan> = {
  nodes: 5,
  n: 3,
  r: 2,
  w: 2,
  strict: true,
  lastWriterWins: false,
  buckets: 1,
  mapSessions: 0,
  partitions: 8,
  durationMs: 2000,
  operationsPerSecond: 100,
  rounds: 1,
  faults: ['loss', 'partition', 'crash', 'wipe'],
  isWithinModel: true,
};

export async function brokenStoryFiles(): Promise<PageFiles> {
  const built = await build({
    entryPoints: [path.join(root, 'lib/local-cluster/web-ui/browser/simulator/main.ts')],
    define: { RINGLET_VERSION: '"broken"' },
    bundle: true,
    format: 'iife',
    write: false,
    plugins: [
      {
        name: 'bug',
        setup({ onLoad }) {
          onLoad({ filter: /put-core\.ts$/ }, async ({ path: file }) => {
            const source = await fs.readFile(file, 'utf8');
            return { contents: applyChanges(brokenFile, source, [change]), loader: 'ts' };
          });
        },
      },
    ],
  });
  const { contents } = built.outputFiles[0]!;
  const script = { contentType: 'text/javascript', read: async () => contents };
  return new Map([...staticFiles, ['/simulator.js', script]]);
}
