/** Mutants of the benchmark's comparisons: between modules, between simulated sides, and with a simulated baseline. */
import type { Mutant } from '../mutant.ts';

const engine = 'lib/benchmarking';

export const comparisonMutants: readonly Mutant[] = [
  {
    id: 'error-blames-other-module',
    bug: 'a comparison attributes an uncaught error to the module that is running, not to the one that threw it',
    checkers: ['test'],
    changes: [
      {
        file: `${engine}/workloads/module/supervisor.ts`,
        replace: 'source.hasFrameIn(error)',
        by: 'source === latest.source',
      },
    ],
    test: { file: 'test/cli/bench-compare-modules.test.ts', title: 'an error names its module' },
  },
  {
    id: 'sampling-error-fails-check',
    bug: 'a simulated baseline check fails an edit that only changes which keys are drawn',
    checkers: ['test'],
    changes: [
      { file: `${engine}/verdicts/baseline/verdict.ts`, replace: 'slack, noise)', by: 'slack)' },
    ],
    test: { file: 'test/cli/bench-simulated.test.ts', title: 'only draws other keys' },
  },
];
