/** The programs of `npm run verify`. `commands.ts` has the arguments with which the tiers run them. */
import type { Subcommand } from '../../bench/harness/subcommands.ts';
import { suites } from '../faults/suites.ts';
import { AVA } from '../together/batch.ts';

const SUITE = 'test/simulator/sweep/main.ts';
const RINGLET = 'lib/cli/main.ts';

/** A plan in which nodes join and leave all the time, and every read must see every acknowledged write. */
const churnPlan = {
  nodes: 5,
  n: 3,
  r: 2,
  w: 2,
  strict: true,
  lastWriterWins: false,
  buckets: 1,
  ownQuorumShare: 0,
  keys: 10,
  sessions: 40,
  blindShare: 0,
  staleShare: 0,
  faults: 'join,leave',
  faultsPerSecond: 0.5,
  durationMs: 8000,
  latencyMsMax: 1,
};
const churnFlags = Object.entries(churnPlan).flatMap((field) => ['--set', field.join('=')]);

const rows: readonly (readonly [name: string, description: string, ...program: string[]])[] = [
  ['package', 'install and use the packed package', 'test/package/main.ts'],
  ['windows', 'build, install and use the package under Wine', 'test/package/windows/main.ts'],
  ['redis', 'compare packages on Redis and on Ringlet', 'test/redis-packages/main.ts'],
  ['mutants', 'check that the simulator finds known bugs', 'test/mutants/main.ts'],
  ...suites.map(([name, description]) => [name, description, 'test/faults/main.ts', name] as const),
  ['flips', 'corrupt the files of stores and clusters', 'test/helpers/flips/flips-command.ts'],
  [
    'overload',
    'send ten times the load that a cluster can handle',
    'test/helpers/load/overload-command.ts',
  ],
  [
    'job-sweep',
    'simulate the job queue under all faults',
    'test/helpers/jobs/job-sweep-command.ts',
  ],
  [
    'bulk-sweep',
    'simulate only bulk calls, range reads and transactions under all faults',
    'test/sim/bulk-sweep.ts',
  ],
  [
    'host-sweep',
    'run the same workloads on the real host, with processes that crash',
    'test/sim/bulk-sweep.ts',
    '--real-host',
  ],
  ['simulator', 'simulate a cluster under all faults', SUITE],
  [
    'rare-conditions',
    'check that the sweep of .ci/release has reached every required rare condition',
    'test/checks/rare-conditions.ts',
  ],
  [
    'churn',
    'simulate 1,000 seeds in which nodes join and leave',
    SUITE,
    '--seeds',
    '1000',
    ...churnFlags,
  ],
  [
    'ring-crashes',
    'simulate a crash at every step of a ring change',
    AVA,
    '--timeout=60m',
    'test/sim/ring-crashes.test.ts',
    '--',
    '--all',
  ],
  [
    'try-table',
    'run the tests of maps on a table under `ringlet try`',
    RINGLET,
    'try',
    '--port',
    '0',
    '--',
    'ava',
    'test/stores/table.test.ts',
  ],
];

export const programs = new Map<string, Subcommand>(
  rows.map(([name, description, ...program]) => [name, { description, program }]),
);
