/** Mutants of the search for bugs in a module: its instances, the independence of its seeds, and its shrinking. */
import type { Mutant } from '../mutant.ts';

const engine = 'lib/benchmarking/engine';
const instances = 'test/cli/sim-instances.test.ts';
const repetition = 'test/cli/sim-repetition.test.ts';

export const instanceMutants: readonly Mutant[] = [
  {
    id: 'killed-instance-sees-result',
    bug: 'an instance that is killed after a call still receives its result',
    checkers: ['test'],
    changes: [
      {
        file: `${engine}/simulation/instance-process.ts`,
        replace: 'result.finally(() => this.strike(pending))',
        by: 'result.finally(() => void this.strike(pending))',
      },
    ],
    test: { file: instances, title: 'a killed instance runs no further line' },
  },
  {
    id: 'instances-share-files',
    bug: 'all instances get the same copy of a loaded file, so a local lock seems to work',
    checkers: ['test'],
    changes: [
      {
        file: `${engine}/module/source.ts`,
        replace: 'const query = newQuery();',
        by: "const query = '?load=0';",
      },
    ],
    test: { file: instances, title: 'a killed instance runs no further line' },
  },
  {
    id: 'service-dies-with-caller',
    bug: 'the timers of a mock in the state belong to the instance that has called it',
    checkers: ['test'],
    changes: [
      {
        file: `${engine}/simulation/outside-world.ts`,
        replace: 'loop.scope.run(this.process,',
        by: 'loop.scope.run(caller,',
      },
    ],
    test: { file: instances, title: 'a service in the state outlives' },
  },
  {
    id: 'unused-cluster-passes',
    bug: 'a search passes although no operation has used its cluster',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/cli/seed-runner/workload-search.ts',
        replace: 'if (!hasRequests)',
        by: 'if (false)',
      },
    ],
    test: { file: instances, title: 'a mistake in the use of instances' },
  },
  {
    id: 'package-outlives-seed',
    bug: 'a package keeps its state and its timers from one seed to the next',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/cli/seed-runner/workload-worker.ts',
        replace: '!outcome.hasPackages',
        by: 'true',
      },
    ],
    test: { file: repetition, title: 'nothing behind in a package' },
  },
  {
    id: 'outage-counts-as-hang',
    bug: 'an operation that waits for the end of an outage counts as hung',
    checkers: ['test'],
    changes: [
      {
        file: `${engine}/module/supervisor.ts`,
        replace: 'this.excusesHang?.(limitMs)',
        by: 'false',
      },
    ],
    test: { file: repetition, title: 'an operation has hung only if' },
  },
];
