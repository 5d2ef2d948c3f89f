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
  [['lib/errors.ts', 'the error class and its codes']],
  [['lib/base/', 'addresses, keys, bytes, hashes, random numbers, assertions']],
  [
    ['lib/clock/', 'versions: which write has seen which'],
    ['lib/ring/', 'partitions, who owns them, and how that changes'],
  ],
  [
    ['lib/config.ts', 'options, limits and their defaults'],
    ['lib/protocol/', 'messages, and their form as bytes'],
  ],
  [
    ['lib/network/', 'links between nodes, and their faults'],
    ['lib/store/', 'what a store promises, and hash trees to compare stores'],
  ],
  [['lib/runtime/', 'the turn, and the memory that clients read']],
  [
    ['actors/replica/', "a node's copies, hints and hash trees"],
    ['lib/client/', 'requests from the call to the reply'],
  ],
  [
    ['actors/ring/', 'gossip, and partitions that move to other nodes'],
    ['actors/upkeep/', 'repair in the background'],
    ['lib/bucket/', 'what an application reads and writes through'],
  ],
  [['lib/map/', 'items that are changed in one step']],
  [
    ['actors/request/', 'the coordinators of gets, puts and scans'],
    ['lib/cluster/', 'the cluster as an application has it'],
  ],
  [['actors/', 'a node: its parts, and which message goes to which']],
  [
    ['lib/sim/disk/', 'a simulated disk, the store on it, and how both break'],
    ['lib/sim/plan/', 'what a seed decides: cluster, workload, faults'],
  ],
  [['lib/sim/world/', 'the simulated host: clock, threads, links, nodes']],
  [['lib/sim/faults/', 'what fails in a run, and how much may fail']],
  [['lib/sim/judge/', 'the invariants, and the oracle that knows what may be read']],
  [['lib/sim/swarm/', 'a run of a seed: workload, phases, shrinking']],
  [['lib/sim/', 'the simulated cluster that applications test with']],
  [['workers/system/', 'clocks, processes and files of the machine']],
  [['workers/link/', 'messages and calls between threads']],
  [['workers/journal/', "a store's log files, and the records of them that are in memory"]],
  [['workers/store/', "a node's SQLite file and its blocks"]],
  [
    ['workers/folder/', 'the data folder: its lock, its names, `cluster.json`'],
    ['workers/thread/', 'a worker thread, and the nodes on it'],
  ],
  [['workers/host/', 'the cluster on threads: start, supervision, backup, metrics']],
  [
    ['workers/follow/', 'a copy elsewhere that follows a data folder'],
    ['workers/inspect/', 'reading a folder without opening its cluster'],
    ['workers/shared/', 'a folder that several processes share'],
  ],
  [
    ['lib/index.ts', 'the entry `ringlet`'],
    ['lib/simulator.ts', 'the entry `ringlet/simulator`'],
    ['workers/instruments.ts', 'an inner entry: folders and threads, for commands and experiments'],
  ],
  [
    ['lib/cli/charts/', 'charts as SVG'],
    ['lib/cli/workload/', 'standard workloads'],
    ['lib/jobs/', 'the job queue'],
    ['lib/serve/', "DynamoDB's API and Redis's protocol"],
    ['lib/table/', 'the entry `ringlet/dynamodb`: maps in a table'],
    ['lib/serve/move/', "tables copied between servers of DynamoDB's API, and maps between stores"],
  ],
  [
    ['lib/adapters/', 'the entries for other packages and for jobs, and a codec of Node.js'],
    ['lib/page/', 'the page that shows a cluster: its server, and `browser/`'],
  ],
  [
    ['examples/', 'programs to learn from'],
    ['lib/cli/terminal/', 'options, output and exit status of commands'],
  ],
  [
    ['lib/cli/chaos/', 'faults at random for a cluster on threads'],
    ['lib/cli/shell/', 'the commands of the prompt'],
    ['lib/cli/sim/', 'sweeps over seeds, and the replay of one'],
    ['lib/cli/text/', 'text files as people save them'],
    ['lib/page/browser/', 'the page itself'],
  ],
  [
    ['lib/cli/bench/', 'what `ringlet bench` measures, and its report'],
    ['lib/cli/paper/', "the paper's experiments"],
    ['lib/cli/carts/', 'the clients of `ringlet replay carts`'],
    ['lib/cli/move/', 'the folders and tables between which maps move, and the report of a move'],
    ['lib/cli/tables/', 'tables that DynamoDB has exported'],
  ],
  [['lib/cli/', 'a file for each command of `ringlet`']],
  [
    [
      'bench/',
      'benchmarks of clusters (`macro`), their cost to a program (`host`), a web server, jobs, functions (`micro`) and other stores (`peers`)',
    ],
  ],
  [['test/', 'tests; CONTRIBUTING.md says where a new one goes']],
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
    paths: ['actors/', 'lib/runtime/', 'lib/network/', 'lib/store/', 'lib/sim/'],
    imports: [],
    names: inexactNames,
    rule: 'no `Math.log`, `Math.sin` and the like, which engines compute differently',
  },
  {
    paths: ['actors/'],
    imports: ['lib/network/', 'lib/client/', 'lib/bucket/', 'lib/cluster/'],
    names: ['Date', 'Promise', 'queueMicrotask', 'async', 'await'],
    rule: 'no links, promises, dates or code of applications: a node is a function of its input',
  },
  {
    paths: ['lib/client/', 'lib/bucket/', 'lib/cluster/'],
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
    imports: ['workers/instruments.ts', 'lib/sim/'],
    names: [],
    rule: 'no inner entries of `workers/` and `lib/sim/`: they use what every application can',
  },
];

/** Folders that stand on the library as applications do. */
const guests = ['lib/adapters/', 'lib/jobs/', 'lib/serve/', 'lib/page/', 'lib/cli/'];

/** What guests import of the library. */
const guestImports = [
  'lib/index.ts',
  'lib/simulator.ts',
  'lib/table/table-store.ts',
  'lib/config.ts',
  'lib/errors.ts',
  'lib/base/',
  // Inner entries, which the package does not export.
  'lib/map/instruments.ts',
  'lib/sim/instruments.ts',
  'workers/instruments.ts',
  // What `lib/base/` would have if its files could use modules of Node.js.
  'workers/system/host-time.ts',
  'workers/system/processes.ts',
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
const unlisted = ['lib/cli/', 'lib/page/', 'lib/serve/', 'lib/sim/'];

/** The layers as a table in Markdown. */
export function layerTable(): string {
  const rows = layers
    .filter(({ path }) => !unlisted.some((folder) => path !== folder && isWithin(path, folder)))
    .map(({ path, what }) => `| ${code(path)} | ${what} |`);
  return [
    '| folder or file | what is in it |',
    '|-|-|',
    ...rows,
    '',
    'Files above `workers/system/` use no packages, no modules of Node.js, and no clocks, timers or random numbers of the engine. `test/tidy.test.ts` checks this and more.',
  ].join('\n');
}

function code(name: string): string {
  return `\`${name}\``;
}
