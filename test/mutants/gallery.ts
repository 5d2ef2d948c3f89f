/**
 * The mutants for mutation testing of the simulator. Each is a source change that introduces a bug:
 * one that similar databases have had, or one that targets a specific invariant. Every invariant
 * has at least one. The simulator must detect each mutant within a few seeds, so a surviving
 * mutant reveals a bug in a checker.
 */

import { adapterMutants } from './gallery/adapters.ts';
import { admissionMutants } from './gallery/admission.ts';
import { antiEntropyMutants } from './gallery/anti-entropy.ts';
import { arrayPathMutants } from './gallery/array-paths.ts';
import { availabilityMutants } from './gallery/availability.ts';
import { benchmarkMutants } from './gallery/benchmarks.ts';
import { bulkMutants } from './gallery/bulk.ts';
import { cacheMutants } from './gallery/caches.ts';
import { callMutants } from './gallery/calls.ts';
import { codecMutants } from './gallery/codecs.ts';
import { comparisonMutants } from './gallery/comparisons.ts';
import { cursorMutants } from './gallery/cursors.ts';
import { deferredMutants } from './gallery/deferred.ts';
import { deleteMutants } from './gallery/deletes.ts';
import { directReadMutants } from './gallery/direct-reads.ts';
import { directWriteMutants } from './gallery/direct-writes.ts';
import { diskMutants } from './gallery/disks.ts';
import { evidenceMutants } from './gallery/evidence.ts';
import { explanationMutants } from './gallery/explanations.ts';
import { fenceMutants } from './gallery/fences.ts';
import { fsyncMutants } from './gallery/fsyncs.ts';
import { gapMutants } from './gallery/gaps.ts';
import { gossipMutants } from './gallery/gossip.ts';
import { hintMutants } from './gallery/hints.ts';
import { hostMutants } from './gallery/hosts.ts';
import { indexCountMutants } from './gallery/index-counts.ts';
import { indexExpiryMutants } from './gallery/index-expiry.ts';
import { indexQueryMutants } from './gallery/index-queries.ts';
import { instanceMutants } from './gallery/instances.ts';
import { isolationMutants } from './gallery/isolation.ts';
import { isolationEdgeMutants } from './gallery/isolation-edges.ts';
import { isolationRuleMutants } from './gallery/isolation-rules.ts';
import { jobMutants } from './gallery/jobs.ts';
import { keyTypeMutants } from './gallery/key-types.ts';
import { keyMutants } from './gallery/keys.ts';
import { listingMutants } from './gallery/listings.ts';
import { locationMutants } from './gallery/locations.ts';
import { longListingMutants } from './gallery/long-listings.ts';
import { lossMutants } from './gallery/losses.ts';
import { lostIntentMutants } from './gallery/lost-intents.ts';
import { majorityMutants } from './gallery/majorities.ts';
import { mapMutants } from './gallery/maps.ts';
import { pageMutants } from './gallery/pages.ts';
import { passMutants } from './gallery/passes.ts';
import { pipelineMutants } from './gallery/pipeline.ts';
import { quorumMutants } from './gallery/quorums.ts';
import { realHostMutants } from './gallery/real-host.ts';
import { recipeMutants } from './gallery/recipes.ts';
import { requestMutants } from './gallery/requests.ts';
import { restartMutants } from './gallery/restarts.ts';
import { ringMutants } from './gallery/ring.ts';
import { rowCacheMutants } from './gallery/row-cache.ts';
import { safeDefaultMutants } from './gallery/safe-defaults.ts';
import { slipMutants } from './gallery/slips.ts';
import { sortedSetMutants } from './gallery/sorted-sets.ts';
import { storeMutants } from './gallery/stores.ts';
import { tableMutants } from './gallery/tables.ts';
import { toolMutants } from './gallery/tools.ts';
import { transactionMutants } from './gallery/transactions.ts';
import { uniqueMutants } from './gallery/unique.ts';
import { versionMutants } from './gallery/versions.ts';
import { waitingMutants } from './gallery/waiting.ts';
import { watchMutants } from './gallery/watches.ts';
import { zoneMutants } from './gallery/zones.ts';
import type { Mutant } from './mutant.ts';

/**
 * The assertions of maps, and I39, would stop a simulated run before its other checkers could show
 * that they detect the bug. Those of the collector would do so for all of its mutants, so one of them
 * also runs without assertions.
 */
function withoutAssertions(mutant: Mutant): Mutant {
  const { test, changes } = mutant;
  const isOfMaps = test === undefined && changes.some(({ file }) => file.startsWith('lib/maps/'));
  if (!isOfMaps && mutant.id !== 'collected-by-time') return mutant;
  const disabled = {
    file: 'lib/core/base/assert.ts',
    replace: 'if (!condition)',
    by: 'if (false)',
  };
  const unchecked = {
    file: 'test/simulator/bulk/deployment.ts',
    replace: 'this.onViolation(problem)',
    by: 'void problem',
  };
  const added = mutant.checkers.includes('I39') ? [disabled] : [disabled, unchecked];
  return { ...mutant, changes: [...changes, ...added] };
}

export const gallery: readonly Mutant[] = [
  ...versionMutants,
  ...storeMutants,
  ...pageMutants,
  ...gapMutants,
  ...lostIntentMutants,
  ...lossMutants,
  ...fsyncMutants,
  ...quorumMutants,
  ...majorityMutants,
  ...requestMutants,
  ...availabilityMutants,
  ...hintMutants,
  ...deleteMutants,
  ...antiEntropyMutants,
  ...ringMutants,
  ...gossipMutants,
  ...mapMutants,
  ...transactionMutants,
  ...isolationRuleMutants,
  ...instanceMutants,
  ...isolationMutants,
  ...isolationEdgeMutants,
  ...longListingMutants,
  ...pipelineMutants,
  ...admissionMutants,
  ...waitingMutants,
  ...uniqueMutants,
  ...cursorMutants,
  ...arrayPathMutants,
  ...indexCountMutants,
  ...indexQueryMutants,
  ...indexExpiryMutants,
  ...keyMutants,
  ...keyTypeMutants,
  ...recipeMutants,
  ...adapterMutants,
  ...passMutants,
  ...benchmarkMutants,
  ...comparisonMutants,
  ...explanationMutants,
  ...toolMutants,
  ...evidenceMutants,
  ...restartMutants,
  ...fenceMutants,
  ...deferredMutants,
  ...bulkMutants,
  ...cacheMutants,
  ...rowCacheMutants,
  ...codecMutants,
  ...directReadMutants,
  ...listingMutants,
  ...locationMutants,
  ...directWriteMutants,
  ...diskMutants,
  ...zoneMutants,
  ...watchMutants,
  ...jobMutants,
  ...tableMutants,
  ...safeDefaultMutants,
  ...slipMutants,
  ...sortedSetMutants,
  ...hostMutants,
  ...realHostMutants,
  ...callMutants,
].map(withoutAssertions);
