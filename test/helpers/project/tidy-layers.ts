/**
 * Defines the project's layers: the directories in each, and what they must not use.
 *
 * A file may import only from its own layer or from a layer of lower rank. Within a layer, no two sibling
 * directories may import each other (`checkDirectoryCircles` in `test/helpers/project/tidy-rules.ts`).
 */

interface Layer {
  readonly rank: number;
  /** A file, or a directory with a trailing slash. A subdirectory may be a separate layer. */
  readonly path: string;
}

/**
 * The layers by rank, lowest first. Layers of the same rank do not import each other. The ranks must keep the order of
 * the table in ARCHITECTURE.md.
 */
const ranks: readonly (readonly string[])[] = [
  ['lib/core/'],
  ['actors/'],
  ['lib/client/'],
  ['lib/buckets/'],
  ['lib/maps/'],
  ['lib/cluster/'],
  ['lib/recovery/'],
  ['workers/'],
  ['lib/jobs/'],
  ['lib/index.ts'],
  ['lib/simulator/'],
  ['lib/simulator.ts'],
  ['lib/terminal/'],
  ['lib/faults/'],
  ['lib/adapters/'],
  ['lib/dynamodb/'],
  ['lib/emulators/'],
  ['lib/testing/'],
  ['lib/local-cluster/'],
  // The benchmark is a pipeline. Its modes, and the files after them, connect the stages.
  ['lib/benchmarking/charts/', 'lib/benchmarking/define-workload.ts'],
  ['lib/benchmarking/options/'],
  ['lib/benchmarking/plan/'],
  ['lib/benchmarking/workloads/'],
  ['lib/benchmarking/targets/'],
  ['lib/benchmarking/run/'],
  ['lib/benchmarking/verdicts/'],
  ['lib/benchmarking/report/'],
  ['lib/benchmarking/modes/'],
  ['lib/benchmarking/'],
  ['lib/search/'],
  ['lib/cli/', 'examples/'],
  ['bench/'],
  ['test/'],
];

const layers: readonly Layer[] = ranks.flatMap((row, rank) => row.map((path) => ({ rank, path })));

/** Returns the layers that do not rank above all layers of the earlier paths, or are in no path. */
export function layersOutOfOrder(paths: readonly string[]): string[] {
  const rowOf = (layer: Layer) => paths.findLastIndex((path) => isWithin(layer.path, path));
  const shipped = layers.filter(({ path }) => /^(?:lib|actors|workers)\//.test(path));
  const isMisplaced = (layer: Layer) =>
    rowOf(layer) < 0 ||
    shipped.some((other) => rowOf(other) < rowOf(layer) && other.rank >= layer.rank);
  return shipped.filter(isMisplaced).map(({ path }) => path);
}

/** These directories use no threads, files, clocks or packages, so that a seed determines a run. */
const deterministic = [
  'lib/core/',
  'actors/',
  'lib/client/',
  'lib/buckets/',
  'lib/maps/',
  'lib/cluster/',
  'lib/recovery/',
  'lib/simulator/shared/',
  'lib/simulator/model-host/',
  'lib/simulator/internal.ts',
];

export function isDeterministic(file: string): boolean {
  return deterministic.some((path) => isWithin(file, path));
}

/**
 * The globals that are forbidden in deterministic code. Node.js modules and packages are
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
    paths: [
      'actors/',
      'lib/core/runtime/',
      'lib/core/network/',
      'lib/core/store/',
      'lib/simulator/model-host/',
      'lib/simulator/shared/',
      'test/simulator/',
    ],
    imports: [],
    names: inexactNames,
    rule: 'no `Math.log`, `Math.sin` and the like, which engines compute differently',
  },
  {
    paths: ['actors/'],
    imports: ['lib/core/network/'],
    names: ['Date', 'Promise', 'queueMicrotask', 'async', 'await'],
    rule: 'no links, promises or dates: a node is a function of its input',
  },
  {
    paths: ['lib/maps/api/'],
    imports: ['lib/maps/sequencer/'],
    names: [],
    rule: 'no `lib/maps/sequencer/`: callers know a store only through `lib/maps/contract/`',
  },
  {
    paths: ['lib/maps/'],
    imports: ['lib/buckets/'],
    names: [],
    rule: 'no `lib/buckets/`: what both APIs use is in `lib/client/`',
  },
  {
    paths: ['lib/client/', 'lib/buckets/', 'lib/maps/', 'lib/cluster/'],
    imports: ['actors/'],
    names: [],
    rule: 'no `actors/`: applications reach nodes by messages alone',
  },
  {
    paths: [
      'lib/simulator.ts',
      'lib/simulator/internal.ts',
      'lib/simulator/shared/',
      'lib/simulator/model-host/',
    ],
    imports: ['workers/', 'lib/jobs/', 'lib/index.ts', 'lib/simulator/real-host/'],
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
    paths: ['lib/adapters/', 'lib/emulators/dynamo/', 'lib/emulators/redis/'],
    imports: ['workers/internal.ts', 'lib/simulator/'],
    names: [],
    rule: 'no inner entries of `workers/` and `lib/simulator/`: they use what every application can',
  },
  {
    paths: [
      'lib/adapters/',
      'lib/dynamodb/maps/',
      'lib/emulators/dynamo/',
      'lib/emulators/redis/',
      'lib/emulators/serve.ts',
      'lib/emulators/served-cluster.ts',
      'lib/local-cluster/web-ui/',
      'lib/benchmarking/define-workload.ts',
      'examples/',
    ],
    imports: ['lib/terminal/'],
    names: [],
    rule: 'no `lib/terminal/`: they run inside applications, which own the terminal',
  },
];

/** The product directories, which use the library through its entry points, as applications do. */
const guests = [
  'lib/adapters/',
  'lib/jobs/',
  'lib/dynamodb/move/',
  'lib/local-cluster/',
  'lib/simulator/real-host/',
  'lib/benchmarking/',
  'lib/search/',
  'lib/emulators/',
  'lib/testing/',
  'lib/terminal/',
  'lib/faults/',
  'lib/cli/',
];

/** The library files that products may import. */
const guestImports = [
  'lib/index.ts',
  'lib/simulator.ts',
  'lib/dynamodb/maps/table-store.ts',
  'lib/core/config/',
  'lib/core/error-codes.ts',
  'lib/core/errors.ts',
  'lib/core/error-serialization.ts',
  'lib/core/base/',
  // These are internal entry points, which the package does not export.
  'lib/buckets/internal.ts',
  'lib/cluster/internal.ts',
  'lib/maps/api/internal.ts',
  'lib/simulator/internal.ts',
  'workers/internal.ts',
  // An application loads this file with its web UI, which does not need the rest of `workers/internal.ts`.
  'workers/shared/page-urls.ts',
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
  'workers/system/system-errors.ts',
  'workers/system/version.ts',
  'workers/system/virtual-host.ts',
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
