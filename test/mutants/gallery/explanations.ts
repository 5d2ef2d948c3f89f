/** Mutants of the request history, of the conclusions that are drawn from it, and of the search in a module. */
import type { Mutant } from '../mutant.ts';

const versions = 'lib/cluster/history/versions.ts';
const explain = 'test/threads/programs/explain.test.ts';

export function tested(
  id: string,
  bug: string,
  [file, replace, by]: readonly [string, string, string],
  test: NonNullable<Mutant['test']>,
): Mutant {
  return { id, bug, checkers: ['test'], changes: [{ file, replace, by }], test };
}

export const explanationMutants: readonly Mutant[] = [
  tested(
    'explain-misses-removal',
    'a deleted value that the nodes have removed counts as a missed write',
    [versions, '(isRemoval &&', '(false &&'],
    { file: explain, title: 'deleted and expired values' },
  ),
  tested(
    'explain-blames-overwrite',
    'a plain overwrite counts as a write that last-writer-wins has lost',
    [versions, 'isConcurrent ? next : undefined', 'next'],
    { file: explain, title: 'a plain overwrite' },
  ),
  tested(
    'history-omits-failed-call',
    'a map call that has timed out is missing, because its write succeeds',
    [
      'lib/maps/contract/admission/admission.ts',
      'this.options.client.log ? this.time.nowMs : null',
      'null',
    ],
    { file: explain, title: 'a map call that times out' },
  ),
  tested(
    'search-keeps-module-state',
    "a seed inherits the module's variables from the previous seed of its thread",
    ['lib/benchmarking/workloads/module/source.ts', 'loadCount++ === 0', 'true'],
    { file: 'test/cli/sim-workload.test.ts', title: 'get-and-set' },
  ),
  tested(
    'search-misses-weak-quorum',
    "a strict read returns after R - 1 replies, which a module's search must report as Ringlet's bug",
    [
      'actors/request/reads/get-core.ts',
      'switch (quorumOutcome(tally)) {',
      "switch (tally.succeeded >= tally.needed - 1 ? 'met' : quorumOutcome(tally)) {",
    ],
    { file: 'test/cli/sim-workload.test.ts', title: 'not mistaken for lost writes' },
  ),
];
