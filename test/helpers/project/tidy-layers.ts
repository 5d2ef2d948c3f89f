/**
 * The layers of the project: which folder belongs to which, what is in it, and what it must not use.
 * The table in ARCHITECTURE.md is made from this one.
 *
 * A file imports from its own layer or from a layer of a lower rank.
 */

interface Layer {
  readonly rank: number;
  /** A file, or a folder with a slash at the end. A folder in it may be a layer of its own. */
  readonly path: string;
  /** What belongs here, in words. */
  readonly what: string;
}

/** Layers by rank, from the lowest. Those of one rank do not import each other. */
const ranks: readonly (readonly (readonly [path: string, what: string])[])[] = [
  [['lib/core/error-codes.ts', 'The table of error codes']],
  [['lib/core/errors.ts', 'The error class and its codes']],
  [['lib/core/error-serialization.ts', 'Errors as plain data, for other threads and processes']],
  [['lib/core/base/', 'Addresses, keys, codecs, hashes, random numbers and option checks']],
  [
    ['lib/core/clock/', 'Version vectors, dots and causal contexts'],
    ['lib/core/ring/', 'Partitions, replica placement and membership changes'],
  ],
  [
    ['lib/core/config/', 'Options, limits and their defaults'],
    ['lib/core/protocol/', 'Messages and their binary encoding'],
  ],
  [
    ['lib/core/network/', 'Simulated links between nodes, with fault injection'],
    ['lib/core/store/', 'The storage interface, and hash trees for anti-entropy'],
  ],
  [['lib/core/runtime/', 'The turn loop, mailboxes and the shared-memory read cache']],
  [
    ['actors/replica/', "A node's replicas, hints, hash trees and failure detector"],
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
  [['workers/transport/', 'Messages and calls between threads']],
  [['workers/wal/', 'The write-ahead log and the write buffer']],
  [['workers/store/', "A node's SQLite database and block file"]],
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
  [
    ['lib/index.ts', 'The entry point `ringlet`'],
    ['lib/simulator.ts', 'The entry point `ringlet/simulator`'],
    ['workers/internal.ts', 'An internal entry point for commands and experiments'],
  ],
  [
    ['lib/cli/charts/', 'SVG charts'],
    ['lib/cli/workload/', 'YCSB workloads'],
    ['lib/jobs/', 'The job queue'],
    ['lib/serve/', 'The DynamoDB and Redis servers'],
    ['lib/table/', 'The entry point `ringlet/dynamodb`: maps on a DynamoDB table'],
    ['lib/move/', '`ringlet move`, which migrates tables and maps'],
  ],
  [
    [
      'lib/adapters/',
      'The entry points for sessions, Keyv, abstract-level, OpenTelemetry, jobs and the structured codec',
    ],
    ['lib/page/', 'The web UI: its server, and the front end in `browser/`'],
  ],
  [
    ['examples/', 'Example applications'],
    ['lib/terminal/', 'Options, output and exit statuses of commands'],
  ],
  [['lib/try/', '`ringlet try`, which runs a test suite with injected faults']],
  [['lib/testing/', 'The entry point `ringlet/testing`, which starts the servers for a test run']],
  [
    ['lib/cli/chaos/', 'Random fault injection for a cluster on threads'],
    ['lib/cli/repl/', 'The REPL'],
    ['lib/cli/sim/', 'Seed sweeps and replays'],
    ['lib/cli/text/', 'Readers for text and CSV files'],
    ['lib/page/browser/', 'The front end of the web UI'],
  ],
  [
    ['lib/cli/bench/', 'The measurements and report of `ringlet bench`'],
    ['lib/cli/paper/', "The paper's experiments"],
    ['lib/cli/carts/', 'The clients of `ringlet replay carts`'],
    ['lib/move/command/', 'The sources, targets and report of `ringlet move`'],
    ['lib/cli/tables/', 'The import of DynamoDB exports'],
  ],
  [['lib/cli/', 'The `ringlet` command, with one file for each subcommand']],
  [['bench/', "The project's benchmark suites, and comparisons with other stores"]],
  [['test/', 'Tests (see CONTRIBUTING.md)']],
];

const layers: readonly Layer[] = ranks.flatMap((row, rank) =>
  row.map(([path, what]) => ({ rank, path, what })),
);

/** Below this rank there are no threads, files, clocks and packages: see {@link hostNames}. */
export const HOST_RANK = layers.find(({ path }) => path === 'workers/system/')!.rank;

/** What only the host may use. Below {@link HOST_RANK} modules of Node.js and packages are refused too. */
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

/** Engines may differ in the last bits of these, and a seed must give the same run in all of them. */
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

/** What some layers must do without, although it has a lower rank or belongs to the language. */
interface Refusal {
  readonly paths: readonly string[];
  readonly imports: readonly string[];
  readonly names: readonly string[];
  /** For people: what is refused, and why. */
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
    paths: ['lib/page/browser/'],
    imports: ['workers/', 'lib/index.ts'],
    names: [],
    rule: 'no `workers/`: the page runs in browsers, with a simulated cluster too',
  },
  {
    paths: ['lib/adapters/', 'lib/serve/dynamo/', 'lib/serve/redis/'],
    imports: ['workers/internal.ts', 'lib/sim/'],
    names: [],
    rule: 'no inner entries of `workers/` and `lib/sim/`: they use what every application can',
  },
];

/** Folders that stand on the library as applications do. */
const guests = [
  'lib/adapters/',
  'lib/jobs/',
  'lib/serve/',
  'lib/move/',
  'lib/page/',
  'lib/terminal/',
  'lib/try/',
  'lib/testing/',
  'lib/cli/',
];

/** What guests import of the library. */
const guestImports = [
  'lib/index.ts',
  'lib/simulator.ts',
  'lib/table/table-store.ts',
  'lib/core/config/',
  'lib/core/error-codes.ts',
  'lib/core/errors.ts',
  'lib/core/error-serialization.ts',
  'lib/core/base/',
  // Inner entries, which the package does not export.
  'lib/api/map/internal.ts',
  'lib/sim/internal.ts',
  'workers/internal.ts',
  // What `lib/core/base/` would have if its files could use modules of Node.js.
  'workers/system/host-time.ts',
  'workers/system/processes.ts',
  'workers/system/signals.ts',
  'workers/system/remote-path.ts',
  'workers/system/rename-file.ts',
  'workers/system/sync-files.ts',
  'workers/system/version.ts',
];

/** True if a file belongs to a guest, and `imported` to those parts of the library that no guest may know. */
export function isHiddenFrom(file: string, imported: string): boolean {
  const areWithin = (paths: readonly string[], one: string) =>
    paths.some((path) => isWithin(one, path));
  return areWithin(guests, file) && !areWithin([...guests, ...guestImports], imported);
}

/** The layer of a file: the innermost folder that is one; `null` if there is none. */
export function layerOf(file: string): Layer | null {
  const around = layers.filter(({ path }) => isWithin(file, path));
  return around.sort((a, b) => b.path.length - a.path.length)[0] ?? null;
}

/** What a file must not import, as files and folders, and names that it must not use besides {@link hostNames}. */
export function refusedIn(file: string): Pick<Refusal, 'imports' | 'names'> {
  const found = refusals.filter(({ paths }) => paths.some((path) => isWithin(file, path)));
  return {
    imports: found.flatMap(({ imports }) => imports),
    names: found.flatMap(({ names }) => names),
  };
}

/** True if `file` is `path`, or lies in it. */
export function isWithin(file: string, path: string): boolean {
  return path.endsWith('/') ? file.startsWith(path) : file === path;
}

/** Each has a row in the table. The layers in it have none: their names say enough. */
const unlisted = ['lib/cli/', 'lib/move/', 'lib/page/', 'lib/sim/'];

/** The row of `lib/core/errors.ts` also stands for these files. */
const unlistedFiles = ['lib/core/error-codes.ts', 'lib/core/error-serialization.ts'];

/** The layers as a table in Markdown. */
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
