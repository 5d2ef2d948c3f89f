/** Mutants of batched gets, in which the client compares the replicas itself, and of their fallback. */
import type { Mutant } from '../mutant.ts';

const file = 'test/sim/reads/faults.test.ts';

export const batchedGetMutants: readonly Mutant[] = [
  {
    id: 'listed-value-read-sloppily',
    bug: 'a page reads a large value from fallback nodes, which do not have it, and omits its key',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/api/bucket/scan.ts',
        replace: "key, 'quorum', settings)",
        by: "key, 'quorum', { ...given, replication: { ...given.replication, strict: false } })",
      },
    ],
    test: { file, title: 'instead of omitting a large value' },
  },
];
