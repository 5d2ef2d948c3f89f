/**
 * The tiers of the test files. A file's name is its path without `test/` and `.test.ts`. In any file,
 * the tests whose titles contain `[slow]` are in the `rotating` tier.
 */
import { startsWithAny, type Tier, words } from './check.ts';
import { durations } from './durations.ts';

/** Every `.ci/run` runs these files, and `npm test` runs those that are new or worth their CPU time. */
const fastDirectories = words(
  'contract/ mutants/ package/ paper/ property/ scenario/ sim/ stores/ unit/ tidy',
);

/** `npm test` gives a file in `fastDirectories` this much CPU time, and any file more for each mutant that it detects. */
const QUICK_SECONDS_MAX = 0.3;
const SECONDS_PER_MUTANT = 0.12;

/** The exceptions in `fastDirectories`, which rotate. */
export const slowFiles = words(`
  package/package paper/section-4-8-membership property/ring/ring-history
  property/store/write-buffer sim/browser sim/more-copies sim/set stores/dynalite
  stores/partial-transactions stores/table unit/bench/account unit/checks/runner
  unit/inspect/inspect
`);

/** These files start threads or processes, so they rotate. */
const slowDirectories = words('bench/ cli/ threads/');

/** The exceptions in `slowDirectories`, which every `.ci/run` runs. */
export const featureFiles = words(`
  bench/reports cli/backup cli/backup-follow cli/bench-compare cli/bench-run cli/cli
  cli/export-import cli/import-tables cli/inspect cli/move cli/move-maps cli/paper cli/recover
  cli/remote-paths cli/serve cli/suite cli/try threads/disks/running threads/files/damaged-reads
  threads/files/restore threads/files/store-crash threads/nodes/background-start
  threads/nodes/life threads/nodes/network threads/nodes/own-thread threads/nodes/ring
  threads/nodes/supervision threads/programs/adapters threads/programs/async-context
  threads/programs/metrics threads/programs/page-items threads/programs/recipes
  threads/programs/session threads/programs/trace threads/requests/client
  threads/requests/full-export threads/requests/maps threads/requests/requests
  threads/requests/suspicious-calls threads/serve/dynamo-faults threads/serve/dynamo-indexes
  threads/serve/dynamo-server threads/serve/dynamo-statements threads/serve/dynamo-streams
  threads/serve/dynamo-transactions threads/serve/redis-clients threads/serve/redis-faults
  threads/serve/testing threads/shared/cache threads/shared/hermitage threads/shared/isolation
  threads/shared/jobs threads/shared/takeover threads/table/programs threads/table/streams
`);

/**
 * The tests that `npm test` runs whatever their duration, so that it exercises every feature. Each row
 * has a file and, to run only some of its tests, parts of their titles.
 */
export const smokeTests: readonly (readonly [name: string, ...titles: string[]])[] = [
  // The project's own rules.
  ['mutants/mutants'],
  ['unit/checks/tiers'],
  // Replication, membership and the simulator.
  ['property/values/clock'],
  ['scenario/scenario'],
  ['sim/simulate', 'injects only the requested kinds of faults'],
  // Maps with indexes, expiry and watches, transactions, snapshots, buckets and jobs.
  ['stores/cluster'],
  ['sim/isolation/transactions'],
  ['sim/isolation/snapshots'],
  ['sim/indexes'],
  ['sim/unique-indexes'],
  ['sim/map-expiry'],
  ['sim/watch'],
  ['unit/bucket/bucket'],
  ['sim/jobs/order'],
  ['sim/jobs/time'],
  ['threads/requests/suspicious-calls'],
  // Files, threads, a second process and a kill.
  ['threads/disks/running'],
  ['threads/nodes/life'],
  ['threads/requests/client', 'a client in a worker thread shares data'],
  ['threads/shared/takeover', 'a client process becomes the host when the host is killed'],
  ['property/store/log-scanner'],
  ['unit/store/salvage-ranges'],
  // Adapters, maps on DynamoDB, the servers and the web UI.
  ['threads/programs/adapters', 'Keyv: ', 'abstract-level: '],
  ['threads/programs/metrics'],
  ['threads/programs/trace', 'traces and metrics are exported'],
  ['threads/programs/session', 'a session keeps its data', 'Express on a cluster'],
  ['threads/programs/page-items'],
  ['threads/table/programs'],
  ['threads/serve/dynamo-faults', 'lost responses: '],
  ['threads/serve/dynamo-streams'],
  ['threads/serve/redis-faults'],
  ['unit/serve/lua', 'Lua sandbox: '],
  ['threads/serve/testing'],
  // The commands.
  ['cli/smoke'],
  ['cli/serve'],
  ['cli/import-tables', 'tables round-trip'],
  ['cli/try', 'requests for AWS are redirected'],
  ['cli/move', 'an item that the target rejects'],
];

/**
 * Returns the tier of a file's tests that are not marked as slow, or `null` if no rule covers it.
 *
 * @param mutantCount The number of mutants that these tests detect.
 */
export function tierOfFile(name: string, mutantCount: number): Tier | null {
  if (smokeTests.some((row) => row.length === 1 && row[0] === name)) return 'quick';
  const earnedSeconds = mutantCount * SECONDS_PER_MUTANT;
  if ((durations[name] ?? Number.POSITIVE_INFINITY) < earnedSeconds) return 'quick';
  if (featureFiles.includes(name)) return 'ci';
  if (slowFiles.includes(name) || startsWithAny(name, slowDirectories)) return 'rotating';
  if (!startsWithAny(name, fastDirectories)) return null;
  return (durations[name] ?? 0) <= QUICK_SECONDS_MAX + earnedSeconds ? 'quick' : 'ci';
}
