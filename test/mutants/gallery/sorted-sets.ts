/** Mutants of the stored form of Redis sorted sets. */
import { detectedIn, type Mutant } from '../mutant.ts';

const stored = detectedIn('unit/serve/redis-sorted-sets');
const sortedSet = 'lib/emulators/redis/sorted-set.ts';

export const sortedSetMutants: readonly Mutant[] = [
  stored(
    'sorted-set-trusts-ties',
    'members with equal scores stay in the order in which an earlier release has stored them',
    'an earlier release',
    [sortedSet, '!this.hasGreaterName(rank)', 'false'],
  ),
  stored(
    'sorted-set-decodes-all-names',
    'a search for a member decodes the names of all others',
    'decodes few members',
    [sortedSet, '!hashes.has(', '!hashes.add('],
  ),
];
