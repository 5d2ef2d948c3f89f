/**
 * The table from which `.ci/run` selects the checks of a change. Both columns list prefixes: `paths` of
 * files, and `checks` of the names that `.ci/release --list` prints.
 *
 * - A file belongs to the area with the longest matching path. A file in no area affects every check.
 * - Test files, pages, fault suites and mutants need no row, because each affects its own check.
 */
export interface Area {
  readonly paths: string;
  readonly checks: string;
}

export const areas: Readonly<Record<string, Area>> = {
  core: {
    paths: 'lib/core/',
    checks: 'unit/ property/ contract/ scenario/ threads/requests/ simulator:more-1',
  },
  replication: {
    paths: `actors/ lib/core/clock/ lib/core/network/ lib/core/protocol/ lib/core/ring/
      lib/core/runtime/ test/scenario/ test/helpers/scenario/ test/helpers/protocol/`,
    checks: `sim/ scenario/ paper/ property/cluster/ property/ring/ unit/maintenance/
      unit/replica/ unit/request/ threads/nodes/ring simulator: zone-kills`,
  },
  client: {
    paths: 'lib/client/ lib/buckets/ lib/cluster/ lib/index.ts test/helpers/cluster/',
    checks: `unit/bucket/ unit/client/ unit/cluster/ sim/ threads/requests/ threads/locations
      threads/local-quorums threads/compatibility threads/ignored-arguments package/ simulator:more-1`,
  },
  maps: {
    paths: 'lib/maps/ lib/core/scan/ test/stores/ test/helpers/isolation/',
    checks: `unit/map/ property/values/ sim/ stores/ threads/requests/ threads/shared/
      bulk-sweep host-sweep:more simulator:more-1 shared-kills job-kills schema-kills blog-kills`,
  },
  storage: {
    paths: `workers/storage/store/ workers/storage/wal/ workers/storage/inspect/ workers/storage/recover/ lib/core/store/
      lib/recovery/ lib/cli/inspect lib/cli/recover test/contract/ test/data/ test/helpers/store/
      test/helpers/crash/ test/helpers/flips/ test/helpers/migration/`,
    checks: `unit/store/ unit/inspect/ contract/ property/store/ threads/files/ cli/inspect
      cli/recover damage: migration-kills disk-faults`,
  },
  hosts: {
    paths: 'workers/ test/helpers/disks/',
    checks: `unit/directory/ unit/host/ unit/thread/ threads/nodes/ threads/disks/ threads/files/
      disk-faults soak host-sweep:more`,
  },
  processes: {
    paths: 'workers/shared/ workers/transport/ test/helpers/shared/',
    checks:
      'unit/thread/ threads/shared/ threads/requests/ stores/client stores/guest shared-kills',
  },
  backups: {
    paths: `workers/storage/backup/ workers/host/backup/ workers/storage/directory/manifest/ lib/cli/backup lib/cli/continuous-backup/
      lib/cli/restore lib/cli/take-backup test/helpers/follow/ test/helpers/restore/`,
    checks: `unit/host/ threads/follow/ threads/files/backup threads/files/restore
      threads/files/incomplete threads/files/directory cli/backup cli/restore cli/copy
      cli/documents:docs/backups backups follow-kills restore-kills`,
  },
  jobs: {
    paths: 'lib/jobs/ lib/adapters/jobs test/helpers/jobs/',
    checks: `sim/jobs/ threads/shared/jobs threads/requests/queue threads/table/workers
      cli/repl-jobs cli/documents:docs/jobs job-`,
  },
  'adapters and examples': {
    paths: 'lib/adapters/ examples/',
    checks: `threads/programs/ threads/recipes/ cli/documents:docs/recipes package/ bench/blog
      blog-kills`,
  },
  'maps on DynamoDB': {
    paths: `lib/dynamodb/maps/ lib/dynamodb/move/ lib/cli/move test/helpers/table/
      test/helpers/move/`,
    checks: 'threads/table/ stores/ cli/move table-kills try-table',
  },
  servers: {
    paths: 'lib/emulators/ lib/testing/ lib/cli/serve test/helpers/serve/ test/redis-packages/',
    checks:
      'unit/serve/ property/serve/ threads/serve/ cli/serve cli/import-tables stores/table redis',
  },
  'ringlet try': {
    paths: 'lib/testing/try/ lib/cli/try',
    checks: 'unit/cli/ cli/try cli/documents:docs/tutorial-testing try-table',
  },
  simulator: {
    paths:
      'lib/simulator lib/faults/ lib/cli/sim lib/search/ lib/cli/seed-options.ts test/simulator/ test/sim/ test/helpers/real-host/',
    checks:
      'unit/sim/ sim/ property/cluster/ cli/sim cli/suite simulator: bulk-sweep host-sweep:more',
  },
  'REPL and web UI': {
    paths: 'lib/local-cluster/ test/helpers/browser/',
    checks:
      'unit/page/ unit/cli/ threads/programs/page cli/repl cli/ctl cli/start cli/background threads/programs/explain cli/fault-record',
  },
  'ringlet bench': {
    paths:
      'lib/benchmarking/ lib/search/trial/ lib/simulator/real-host/ lib/cli/bench lib/cli/paper test/helpers/load/',
    checks: 'unit/bench/ unit/cli/ unit/virtual-host/ cli/bench cli/sim- cli/paper bench/timelines',
  },
  'load generator': {
    paths: 'lib/faults/runner.ts',
    checks: 'unit/workload/ unit/bench/ unit/cli/ cli/bench cli/cli threads/programs/page',
  },
  commands: { paths: 'lib/cli/ lib/terminal/ test/helpers/command/', checks: 'unit/cli/ cli/' },
  benchmarks: { paths: 'bench/ test/bench/', checks: 'bench/' },
  package: {
    paths: 'build.js tsconfig.build.json test/package/ test/helpers/docs/',
    checks: 'package cli/documents threads/recipes/',
  },
  'covered by every run': {
    paths: '.ci/ docs/ LICENSE biome.json test/checks/ test/helpers/project/',
    checks: '',
  },
};
