/** Mutants of the search for bugs in a module: its instances, the independence of its seeds, and its shrinking. */
import { detectedIn, type Mutant } from '../mutant.ts';

const engine = 'lib/benchmarking';
const instances = 'test/cli/sim-instances.test.ts';
const repetition = 'test/cli/sim-repetition.test.ts';
const nodeApi = 'lib/simulator/real-host/node-api';
const inProcesses = detectedIn('cli/sim-processes');
const inServices = detectedIn('cli/sim-services');
const inIo = detectedIn('unit/virtual-host/io');

export const instanceMutants: readonly Mutant[] = [
  {
    id: 'killed-instance-sees-result',
    bug: 'an instance that is killed after a call still receives its result',
    checkers: ['test'],
    changes: [
      {
        file: `${engine}/workloads/simulation/instance-process.ts`,
        replace: 'result.finally(onResult)',
        by: 'result.finally(() => void onResult())',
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
        file: `${engine}/workloads/module/source.ts`,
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
        file: `${engine}/workloads/simulation/outside-world.ts`,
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
        file: 'lib/search/workload-search.ts',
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
        file: `${engine}/workloads/module/source.ts`,
        replace: 'forgetCopies([...this.packageUrls]',
        by: 'forgetCopies([]',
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
        file: `${engine}/workloads/module/supervisor.ts`,
        replace: 'this.excusesHang?.(limitMs)',
        by: 'false',
      },
    ],
    test: { file: repetition, title: 'an operation has hung only if' },
  },
  detectedIn('unit/virtual-host/globals')(
    'virtual-timeout-accepts-anything',
    'the virtual AbortSignal.timeout accepts a negative delay',
    'AbortSignal.timeout',
    [`${nodeApi}/virtual-timers.ts`, ' || delayMs < 0'],
  ),
  inIo(
    'pool-results-race',
    'real timing orders the results of the thread pool',
    'arrive in order',
    [
      'lib/simulator/real-host/virtual-loop.ts',
      'result.task = owner',
      'this.results.splice(this.results.indexOf(result), 1); this.results.unshift(result); result.task = owner',
    ],
  ),
  inIo(
    'processes-share-connections',
    'a process uses the pooled connection of another',
    'its own ports',
    [`${nodeApi}/virtual-http.ts`, '??= pools.get(running())', '??= 0'],
  ),
  detectedIn('unit/virtual-host/real-io')(
    'simulation-starts-child-process',
    'a simulation starts a real child process',
    'a child process',
    [`${nodeApi}/real-io.ts`, 'if (!isOfLoader(origin))', 'if (false)'],
  ),
  inServices(
    'fault-error-is-a-bug',
    'a connection that chaos has broken fails the seed',
    'the errors of faults',
    [`${engine}/workloads/module/completion.ts`, 'simulation?.io?.isOfFault(error)', 'false'],
  ),
  inServices(
    'kill-drops-write-of-shared-client',
    'a kill drops a write on the socket of another process',
    'keeps its replies in order',
    [
      `${engine}/workloads/simulation/network/request-tap.ts`,
      'running === process ? running : undefined',
      'running',
    ],
  ),
  inServices(
    'instance-reaches-another',
    'an instance without a server reaches that of another one',
    'no longer listens',
    [`${nodeApi}/virtual-network.ts`, '(!isOwn || one.process === end.process)', 'true'],
  ),
  inProcesses(
    'instances-share-required-module',
    'all instances get one copy of a required ES module',
    'modules in any format',
    [`${engine}/workloads/module/source.ts`, 'if (isEs) requireCopy(ownUrl);'],
  ),
  inProcesses(
    'search-ignores-recovery',
    'a seed passes although its application never recovers',
    'keeps a rejected promise',
    [`${engine}/workloads/running-module.ts`, 'interrupted.add(name);', ';'],
  ),
  inProcesses(
    'story-invents-write',
    'a story takes an unsent write for one in between',
    'no write that was not sent',
    ['lib/search/trial/call-patterns.ts', ' && endRank < call.endRank'],
  ),
];
