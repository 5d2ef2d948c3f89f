/** Mutants of batched gets, in which the client compares the replicas itself, and of their fallback. */
import type { Mutant } from '../mutant.ts';

const file = 'test/sim/reads/faults.test.ts';

export const batchedGetMutants: readonly Mutant[] = [
  {
    id: 'batched-get-ignores-digests',
    bug: 'a batched get returns the record of one replica although the others differ',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/api/client/replica-comparison.ts',
        replace: 'isDeferred(a) ? matchesDeferred(key, a, b) : matchesDeferred(key, b, a)',
        by: 'true',
      },
    ],
    test: { file, title: 'bucket getMany, direct: one replica has missed' },
  },
  {
    id: 'batched-get-ignores-loss',
    bug: 'nodes that have lost data count toward the quorum of a batched get',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/request/batch-get-server.ts',
        replace: 'metadata.isBehindAt(partition, key)',
        by: 'false',
      },
    ],
    test: { file, title: 'bucket getMany: two nodes that have lost a key' },
  },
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
