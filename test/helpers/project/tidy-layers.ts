/**
 * Defines the project's layers: the directories in each, their contents, and what they must not
 * use. The table in ARCHITECTURE.md is generated from this file.
 *
 * A file may import only from its own layer or from a layer of lower rank.
 */

interface Layer {
  readonly rank: number;
  /** A file, or a directory with a trailing slash. A subdirectory may be a separate layer. */
  readonly path: string;
  /** A description of the layer's contents. */
  readonly what: string;
}

/** The layers by rank, lowest first. Layers of the same rank do not import each other. */
const ranks: readonly (readonly (readonly [path: string, what: string])[])[] = [
  [['lib/core/error-codes.ts', 'The table of error codes']],
  [['lib/core/errors.ts', 'The error class and its codes']],
  [['lib/core/error-serialization.ts', 'Errors as plain data, for other threads and processes']],
  [['lib/core/base/', 'Addresses, keys, codecs, hashes, random numbers and option checks']],
  [
    ['lib/core/clock/', 'Version vectors, dots and causal contexts'],
    ['lib/core/ring/', 'Partitions, replica placement and membership changes'],
  ],
  [['lib/core/config/', 'Options, limits and their defaults']],
  [['lib/core/protocol/', 'Messages, their binary encoding, and quorum counting']],
  [
    ['lib/core/network/', 'Simulated links between nodes, with fault injection'],
    ['lib/core/store/', 'The storage interface, and Merkle trees for anti-entropy'],
  ],
  [
    ['lib/core/runtime/', 'The turn loop, mailboxes and the shared-memory read cache'],
    ['lib/core/scan/', 'Planning and merging the pages of a scan'],
  ],
  [
    ['actors/replica/', "A node's replicas, hints, Merkle trees and failure detector"],
    ['lib/api/client/', 'Request routing, timeouts, retries and backpressure'],
  ],
  [
    ['actors/ring/', 'Gossip and partition transfers'],
    [
      'actors/maintenance/',
      'Anti-entropy, hinted handoff, scrubbing and tombstone garbage collection',
    ],
    ['lib/api/bucket/', 'The bucket API'],
  ],
  [['lib/api/map/', 'The map API: atomic updates, transactions, indexes and watches']],
  [
    ['actors/request/', 'The coordinators of gets, puts and scans'],
    ['lib/api/cluster/', 'The cluster API: nodes, events, metrics, tracing, export and import'],
  ],
  [['actors/', 'The node actor, which dispatches messages to its components']],
  [
    ['lib/sim/disk/', 'The simulated disk and store, with fault injection'],
    ['lib/sim/plan/', 'The cluster, workload and faults that a seed selects'],
  ],
  [['lib/sim/world/', 'The simulated host: clock, threads, links and nodes']],
  [['lib/sim/faults/', 'The faults of a run, and the fault budget']],
  [['lib/sim/checkers/', 'The invariant checkers and the read oracle']],
  [['lib/sim/swarm/', 'The run of a seed: workload, phases and shrinking']],
  [['lib/sim/', 'The deterministic simulator']],
  [['workers/system/', 'Clocks, processes and file operations']],
  [['workers/transport/', 'Messages and calls between threads and processes']],
  [['workers/wal/', 'The write-ahead log and the write buffer']],
  [['workers/store/', "A node's SQLite database, and the migration of older formats"]],
  [
    ['workers/directory/', 'The data directory: its lock, file names and `cluster.json`'],
    ['workers/thread/', 'A worker thread, its nodes and the mailbox router'],
  ],
  [['workers/host/', 'Startup, supervision, backups and metrics of a cluster on threads']],
  [
    ['workers/follow/', 'Continuous backup'],
    ['workers/inspect/', 'Offline inspection of a data directory'],
    ['workers/shared/', 'Sharing a data directory between processes, with failover'],
  ],
  [['workers/recover/', 'Offline repair after an accepted data loss']],
  [['lib/embedding/jobs/', 'The job queue']],
  [
    ['lib/index.ts', 'The entry point `ringlet`'],
    ['lib/simulator.ts', 'The entry point `ringlet/simulator`'],
    ['workers/internal.ts', 'An internal entry point for commands and experiments'],
  ],
  [
    ['lib/benchmarking/charts/', 'SVG charts'],
    ['lib/testing/serve/', 'The DynamoDB and Redis servers'],
    [
      'lib/embedding/dynamodb-maps/',
      'The entry point `ringlet/dynamodb`: maps on a DynamoDB table',
    ],
    ['lib/embedding/move/', '`ringlet move`, which migrates tables and maps'],
  ],
  [
    [
      'lib/embedding/adapters/',
      'The entry points for sessions, Keyv, abstract-level, OpenTelemetry, jobs and the structured codec',
    ],
    ['lib/benchmarking/define-workload.ts', 'The entry point `ringlet/bench`'],
    ['lib/local-cluster/web-ui/', 'The web UI: its server, and the front end in `browser/`'],
  ],
  [
    ['examples/', 'Example applications'],
    [
      'lib/terminal/',
      'Code that commands share: options, output, exit statuses and cluster access',
    ],
  ],
  [['lib/terminal/input/', 'Readers for text and CSV files']],
  [['lib/testing/try/', '`ringlet try`, which runs a test suite with injected faults']],
  [
    [
      'lib/testing/setup/',
      'The entry point `ringlet/testing`, which starts the servers for a test run',
    ],
  ],
  [
    ['lib/local-cluster/daemon/', 'The background process of `ringlet start --background`'],
    [
      'lib/cli/continuous-backup/',
      'The main loop and the restore points of `ringlet backup --follow`',
    ],
    ['lib/local-cluster/repl/', 'The REPL'],
    ['lib/cli/seed-runner/', 'The seed sweeps and replays of `ringlet sim`'],
    ['lib/local-cluster/web-ui/browser/', 'The front end of the web UI'],
  ],
  [['lib/benchmarking/engine/', 'The benchmark engine: workloads, targets, runs and reports']],
  [
    ['lib/benchmarking/paper/', "The paper's experiments"],
    [
      'lib/local-cluster/demo/',
      'The workloads and faults of `ringlet tour` and `ringlet replay carts`',
    ],
    ['lib/embedding/move/command/', 'The sources, targets and report of `ringlet move`'],
    ['lib/testing/table-import/', 'The import of DynamoDB exports'],
  ],
  [['lib/cli/', 'The `ringlet` command, with one file for each subcommand']],
  [['bench/', "The project's benchmark suites, and comparisons with other stores"]],
  [['test/', 'Tests (see CONTRIBUTING.md)']],
];

const layers: readonly Layer[] = ranks.flatMap((row, rank) =>
  row.map(([path, what]) => ({ rank, path, what })),
);

/** Layers below this rank use no threads, files, clocks or packages. See {@link hostNames}. */
export const HOST_RANK = layers.find(({ path }) => path === 'workers/system/')!.rank;

/**
 * The globals that are forbidden below {@link HOST_RANK}. Node.js modules and packages are
 * forbidden there too.
 */
export const hostNames: readonly string[] = [
  'process',
  'Buffer',
  'performance',
  'Date.now',
  'new Date',
  'Math.random',
  'setTimeout',
  'setInterval',
  'setImmediate',
  'WeakRef',
  'FinalizationRegistry',
];

/**
 * Math functions whose last bits can differ between JavaScript engines. A seed must produce the
 * same run in all engines.
 */
const inexactNames = [
  'log',
  'log2',
  'log10',
  'log1p',
  'exp',
  'expm1',
  'pow',
  'sin',
  'cos',
  'tan',
].map((name) => `Math.${name}`);

/**
 * Imports and names that some layers must not use, even though they have a lower rank or are built
 * into the language.
 */
interface Refusal {
  readonly paths: readonly string[];
  readonly imports: readonly string[];
  readonly names: readonly string[];
  /** A human-readable statement of the restriction and its reason. */
  readonly rule: string;
}

const refusals: readonly Refusal[] = [
  {
    paths: ['actors/', 'lib/core/runtime/', 'lib/core/network/', 'lib/core/store/', 'lib/sim/'],
    imports: [],
    names: inexactNames,
    rule: 'no `Math.log`, `Math.sin` and the like, which engines compute differently',
  },
  {
    paths: ['actors/'],
    imports: ['lib/core/network/', 'lib/api/client/', 'lib/api/bucket/', 'lib/api/cluster/'],
    names: ['Date', 'Promise', 'queueMicrotask', 'async', 'await'],
    rule: 'no links, promises, dates or code of applications: a node is a function of its input',
  },
  {
    paths: ['lib/api/client/', 'lib/api/bucket/', 'lib/api/cluster/'],
    imports: ['actors/'],
    names: [],
    rule: 'no `actors/`: applications reach nodes by messages alone',
  },
  {
    paths: ['workers/', 'lib/index.ts'],
    imports: ['lib/sim/'],
    names: [],
    rule: 'no `lib/sim/`: a real cluster carries no simulator',
  },
  {
    paths: ['lib/simulator.ts'],
    imports: ['workers/'],
    names: [],
    rule: 'no `workers/`: the simulator runs in browsers',
  },
  {
    paths: ['lib/local-cluster/web-ui/browser/'],
    imports: ['workers/', 'lib/index.ts'],
    names: [],
    rule: 'no `workers/`: the page runs in browsers, with a simulated cluster too',
  },
  {
    paths: ['lib/embedding/adapters/', 'lib/testing/serve/dynamo/', 'lib/testing/serve/redis/'],
    imports: ['workers/internal.ts', 'lib/sim/'],
    names: [],
    rule: 'no inner entries of `workers/` and `lib/sim/`: they use what every application can',
  },
];

/** The product directories, which use the library through its entry points, as applications do. */
const guests = [
  'lib/embedding/adapters/',
  'lib/embedding/jobs/',
  'lib/embedding/move/',
  'lib/local-cluster/',
  'lib/benchmarking/',
  'lib/testing/',
  'lib/terminal/',
  'lib/cli/',
];

/** The library files that products may import. */
const guestImports = [
  'lib/index.ts',
  'lib/simulator.ts',
  'lib/embedding/dynamodb-maps/table-store.ts',
  'lib/core/config/',
  'lib/core/error-codes.ts',
  'lib/core/errors.ts',
  'lib/core/error-serialization.ts',
  'lib/core/base/',
  // These are internal entry points, which the package does not export.
  'lib/api/map/internal.ts',
  'lib/sim/internal.ts',
  'workers/internal.ts',
  // These utilities would be in `lib/core/base/` if that layer could use Node.js modules.
  'workers/system/heap-limit.ts',
  'workers/system/host-time.ts',
  'workers/system/node-options.ts',
  'workers/system/json-file.ts',
  'workers/system/processes.ts',
  'workers/system/signals.ts',
  'workers/system/remote-path.ts',
  'workers/system/rename-file.ts',
  'workers/system/sync-files.ts',
  'workers/system/version.ts',
];

/**
 * Returns true if `file` belongs to a product and `imported` is a library file that products must
 * not import.
 */
export function isHiddenFrom(file: string, imported: string): boolean {
  const areWithin = (paths: readonly string[], one: string) =>
    paths.some((path) => isWithin(one, path));
  return areWithin(guests, file) && !areWithin([...guests, ...guestImports], imported);
}

/** Returns the innermost layer that contains a file, or `null` if there is none. */
export function layerOf(file: string): Layer | null {
  const around = layers.filter(({ path }) => isWithin(file, path));
  return around.sort((a, b) => b.path.length - a.path.length)[0] ?? null;
}

/**
 * Returns the paths that a file must not import, and the names it must not use in addition to
 * {@link hostNames}.
 */
export function refusedIn(file: string): Pick<Refusal, 'imports' | 'names'> {
  const found = refusals.filter(({ paths }) => paths.some((path) => isWithin(file, path)));
  return {
    imports: found.flatMap(({ imports }) => imports),
    names: found.flatMap(({ names }) => names),
  };
}

/** Returns true if `file` is `path` or is inside it. */
export function isWithin(file: string, path: string): boolean {
  return path.endsWith('/') ? file.startsWith(path) : file === path;
}

/**
 * Directories that get a single row in the table. Their sublayers have self-explanatory names and
 * are omitted.
 */
const unlisted = ['lib/embedding/move/', 'lib/local-cluster/web-ui/', 'lib/sim/'];

/** The row of `lib/core/errors.ts` also stands for these files. */
const unlistedFiles = ['lib/core/error-codes.ts', 'lib/core/error-serialization.ts'];

/** Returns the layers as a Markdown table. */
export function layerTable(): string {
  const rows = layers
    .filter(({ path }) => !unlistedFiles.includes(path))
    .filter(({ path }) => !unlisted.some((folder) => path !== folder && isWithin(path, folder)))
    .map(({ path, what }) => `| ${code(path)} | ${what} |`);
  return [
    '| Path | Contents |',
    '|-|-|',
    ...rows,
    '',
    'The layers above `workers/system/` in this table use no packages, Node.js modules, real clocks, timers or `Math.random`, so the simulator can run them deterministically. `test/tidy.test.ts` enforces these rules.',
  ].join('\n');
}

function code(name: string): string {
  return `\`${name}\``;
}
