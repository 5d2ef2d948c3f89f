/** Mutants of the rules by which a benchmark judges a load, and compares the work of an operation with its baseline. */
import type { Mutant } from '../mutant.ts';

const work = 'lib/benchmarking/verdicts/baseline/work.ts';
const file = 'test/unit/bench/baseline-check.test.ts';
const run = 'lib/benchmarking/run';
const verdicts = 'lib/benchmarking/verdicts';
const changes = 'test/unit/bench/capacity-changes.test.ts';
const account = 'test/unit/bench/account.test.ts';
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
    bug: 'the test for a backlog sees only the total of all types of operations',
    checkers: ['test'],
    changes: [{ file: `${verdicts}/backlog.ts`, replace: '[total, ...types]', by: '[total]' }],
    test: { file: rates, title: 'fast reads do not hide' },
  },
  {
    id: 'step-is-backlog',
    bug: 'a fault that lifts the latency to a new level counts as a rate that is not sustained',
    checkers: ['test'],
    changes: [
      { file: `${verdicts}/growth.ts`, replace: ' && !isLatencyStep(flow, from, to)', by: '' },
    ],
    test: { file: account, title: 'a latency is no backlog' },
  },
  {
    id: 'capacities-averaged',
    bug: 'one interval of a backlog covers two capacities, and reports their mean',
    checkers: ['test'],
    changes: [
      {
        file: `${verdicts}/growth.ts`,
        replace: 'score > highest && ',
        by: 'false && ',
      },
    ],
    test: { file: changes, title: 'falls twice' },
  },
  {
    id: 'backlog-names-first-event',
    bug: 'a backlog is attributed to the first event of the run',
    checkers: ['test'],
    changes: [
      {
        file: `${verdicts}/backlog.ts`,
        replace: 'started.findLast(',
        by: 'started.find(',
      },
    ],
    test: { file: changes, title: 'recovers twice' },
  },
  {
    id: 'noise-is-backlog',
    bug: 'random arrivals and jitter count as a backlog',
    checkers: ['test'],
    changes: [
      {
        file: `${verdicts}/growth.ts`,
        replace: ' && shortfall > noiseLimitOf(flow, from, to)',
        by: '',
      },
    ],
    test: { file: account, title: 'raise no false alarm' },
  },
  {
    id: 'unstarted-operations-forgotten',
    bug: 'a backlog ends with the last operation that was started',
    checkers: ['test'],
    changes: [
      { file: `${run}/account.ts`, replace: '0, this.scheduled(slot, slot + 1))', by: '0, 0)' },
    ],
    test: { file: changes, title: 'kept from starting' },
  },
  {
    id: 'stall-starts-late',
    bug: 'the operations that time out in a stall are left out of its backlog',
    checkers: ['test'],
    changes: [{ file: `${run}/account.ts`, replace: 'isStalled || ', by: '' }],
    test: { file: 'test/cli/bench-verdicts.test.ts', title: 'a freeze of all nodes' },
  },
  {
    id: 'freeze-blames-window',
    bug: 'the client is blamed for the backlog of frozen nodes',
    checkers: ['test'],
    changes: [
      {
        file: `${verdicts}/bottleneck.ts`,
        replace: 'errors < notable && isIdle',
        by: 'errors < notable && hasRoom',
      },
    ],
    test: { file: 'test/cli/bench-verdicts.test.ts', title: 'a freeze of all nodes' },
  },
  {
    id: 'timeouts-hide-overload',
    bug: 'operations that time out under overload do not count as a backlog',
    checkers: ['test'],
    changes: [{ file: `${run}/account.ts`, replace: '|TIMEOUT|ABORT', by: '' }],
    test: { file: account, title: 'constant: no rate above' },
  },
  {
    id: 'late-operations-pass',
    bug: 'operations that wait for longer than the request timeout do not count toward --max-errors',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/benchmarking/verdicts/limits.ts',
        replace: 'errors + late + notStarted',
        by: 'errors',
      },
    ],
    test: { file: 'test/cli/bench-verdicts.test.ts', title: 'late operations' },
  },
  {
    id: 'held-back-silently',
    bug: 'the report does not say that --clients has limited the load',
    checkers: ['test'],
    changes: [
      {
        file: `${run}/open-loop.ts`,
        replace: 'this.heldBackCount += 1',
        by: 'this.heldBackCount += 0',
      },
    ],
    test: { file: rates, title: 'a notice says that --clients kept' },
  },
  {
    id: 'phase-by-completion',
    bug: 'an operation is charged to the phase in which it has finished',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/benchmarking/run/timeline/phases.ts',
        replace: ' - sample.latencyMs / 1000',
        by: '',
      },
    ],
    test: { file: rates, title: 'a spike is reported' },
  },
  {
    id: 'data-measured-in-place',
    bug: 'a benchmark changes a directory that has data without --disposable',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/benchmarking/targets/data-directory.ts',
        replace: '{ ...options, dataDir: copy.path }',
        by: 'options',
      },
    ],
    test: { file: 'test/cli/bench-data.test.ts', title: 'a comparison protects' },
  },
  {
    id: 'few-calls-between-zones',
    bug: 'so few map calls run at once that distant zones cause a queue',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/contract/admission/window-size.ts',
        replace: 'SLOW_FACTOR = 4',
        by: 'SLOW_FACTOR = 1 / 32',
      },
    ],
    test: { file: 'test/bench/simulated.test.ts', title: 'distant-zones' },
  },
];
