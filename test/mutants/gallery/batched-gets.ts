/** Mutants of batched gets, in which the client compares the replicas itself. */
import type { Mutant } from '../mutant.ts';

const file = 'test/sim/batched-gets.test.ts';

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
    test: { file, title: 'a stale or missing replica' },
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
    test: { file, title: 'two nodes that have lost a key' },
  },
];
