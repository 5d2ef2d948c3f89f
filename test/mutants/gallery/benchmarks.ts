/** Mutants of the rules by which a benchmark judges a load, and compares the work of an operation with its baseline. */
import type { Mutant } from '../mutant.ts';

const work = 'lib/benchmarking/engine/baseline/work.ts';
const file = 'test/unit/bench/baseline-check.test.ts';
const run = 'lib/benchmarking/engine/run';
const rates = 'test/unit/bench/sustained-rates.test.ts';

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
  {
    id: 'reads-hide-backlog',
    bug: 'the test for a backlog sees only the first type of operation',
    checkers: ['test'],
    changes: [
      {
        file: `${run}/backlog.ts`,
        replace: '[...this.kinds.values()].map(',
        by: '[...this.kinds.values()].slice(0, 1).map(',
      },
    ],
    test: { file: rates, title: 'fast reads do not hide' },
  },
  {
    id: 'stall-is-backlog',
    bug: 'a stall that the store recovers from counts as a rate that is not sustained',
    checkers: ['test'],
    changes: [
      {
        file: `${run}/backlog.ts`,
        replace: 'Math.min(...means.slice(index))',
        by: 'means[index]!',
      },
    ],
    test: { file: rates, title: 'random latencies are rarely mistaken' },
  },
  {
    id: 'store-blamed-for-clients',
    bug: 'the report blames the store although --clients has limited the load',
    checkers: ['test'],
    changes: [
      {
        file: `${run}/open-loop.ts`,
        replace: 'if (this.isHeldBack) this.heldBackCount += 1;',
        by: 'if (this.isHeldBack) this.isHeldBack = false;',
      },
    ],
    test: { file: rates, title: 'the report blames --clients' },
  },
];
