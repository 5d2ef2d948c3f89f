/** Mutants of the rules by which a benchmark compares the work of an operation with its baseline. */
import type { Mutant } from '../mutant.ts';

const work = 'lib/benchmarking/engine/baseline/work.ts';
const file = 'test/unit/bench/baseline-check.test.ts';

export const benchmarkMutants: readonly Mutant[] = [
  {
    id: 'more-work-passes',
    bug: 'a baseline check passes an operation that reads more keys',
    checkers: ['test'],
    changes: [{ file: work, replace: 'if (is > allowed)', by: 'if (false)' }],
    test: { file, title: 'reports more reads' },
  },
  {
    id: 'fewer-calls-fail',
    bug: 'a baseline check fails the fix of an N+1 query, because it examines index entries',
    checkers: ['test'],
    changes: [{ file: work, replace: ' + creditOf(name, before, after)', by: '' }],
    test: { file, title: 'fewer calls pay' },
  },
];
