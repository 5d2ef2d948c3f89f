/** Mutants that make a request fail or wait although its keys have a responsive quorum. */
import type { Mutant } from '../mutant.ts';

const combined = 'lib/api/map/combining/combined-write.ts';
const failover = 'lib/api/client/failover.ts';

/** The availability check has its own cluster, so the rest of the run is as short as possible. */
const detection = {
  checkers: ['I28'],
  plan: { nodes: 1, n: 1, zones: 0, faults: [], durationMs: 100 },
} as const satisfies Partial<Mutant>;

export const availabilityMutants: readonly Mutant[] = [
  {
    id: 'read-hedges-once',
    bug: 'a read replaces only one of its unresponsive replica nodes',
    changes: [
      {
        file: 'actors/request/reads/read-targets.ts',
        replace: 'if (!this.queryOwner(context, request)) return false;',
        by: 'return false;',
      },
    ],
    ...detection,
  },
  {
    id: 'client-hedges-once',
    bug: 'a request stays with its second coordinator although that is frozen too',
    changes: [
      {
        file: failover,
        replace: 'isHedged ? isSilent && isOtherResponsive',
        by: 'isHedged ? false',
      },
    ],
    ...detection,
  },
  {
    id: 'healed-links-are-ignored',
    bug: 'a request fails because failure detectors have not noticed that the network has healed',
    changes: [{ file: failover, replace: '!isQuorumConnected(request, nodes)', by: 'true' }],
    ...detection,
  },
  {
    id: 'combined-write-joins-unrelated-items',
    bug: 'updates of different items share a transaction, and fail if the intent partition is unavailable',
    changes: [
      {
        file: combined,
        replace:
          '    if (addsItem && (this.items.size === 1 || writes.length === 1)) return false;\n',
        by: '',
      },
      // The batch keeps the locks of a read-only transaction, which connect the items.
      {
        file: 'lib/api/map/combining/change-batch.ts',
        replace: '      this.releaseUnused(keys);\n',
        by: '',
      },
      { file: combined, replace: 'if (this.changes.length === 1) return', by: 'return' },
      { file: combined, replace: 'changes.length > 1 && isRingletError(error)', by: 'false' },
    ],
    ...detection,
  },
];
