/** `npm run bench`: runs the named benchmark or tool, or the standard suite if no name is given. */
import { listSubcommands, runNode, type Subcommand } from './harness/subcommands.ts';
import { scenarios } from './timelines/catalog.ts';

const rows: readonly (readonly [name: string, file: string, description: string])[] = [
  ['cost', 'bench/cost/main.ts', 'compare CPU time with SQLite and with other checkouts'],
  ['scale', 'bench/scale/main.ts', 'measure a cluster with more data than its caches hold'],
  ['queries', 'bench/queries/main.ts', 'measure pages, index queries, batched gets and counts'],
  ['footprint', 'bench/footprint/main.ts', 'measure memory and disk usage, also in containers'],
  ['ycsb', 'bench/ycsb/main.ts', 'run YCSB on Ringlet, SQLite, Redis and etcd'],
  ['verdicts', 'bench/verdicts/main.ts', 'measure how often the baseline check is right'],
  ['peers', 'bench/peers/main.ts', 'compare Ringlet with LMDB, NATS and others'],
  ['micro', 'bench/micro/main.ts', 'time single functions'],
  ['failover', 'bench/failover.ts', 'count the requests that fail when a node is killed or frozen'],
  ['hot-key', 'bench/hot-key.ts', 'measure concurrent updates of one key'],
  ['large', 'bench/large.ts', 'measure small writes in a store with large values'],
  ['move', 'bench/move.ts', 'measure `ringlet move` while it is killed and resumed'],
  ['page', 'test/helpers/browser/page-cost.ts', 'measure the overhead of the web UI'],
  ['compare', 'bench/compare.ts', 'report the differences between two result files'],
  ['report', 'bench/report.ts', 'draw result files as an HTML page'],
  ['document', 'bench/document.ts', 'write results into docs/benchmark.md'],
];
const subcommands = new Map<string, Subcommand>(
  rows.map(([name, file, description]) => [name, { description, program: [file] }]),
);
for (const [name, { description }] of Object.entries(scenarios)) {
  subcommands.set(name, { description, program: ['bench/timelines/main.ts', name] });
}
const listing = `Other benchmarks and tools (npm run bench -- NAME --help):\n${listSubcommands(subcommands)}`;

const args = process.argv.slice(2);
const [name = '-', ...rest] = args;
const subcommand = subcommands.get(name);
if (subcommand !== undefined) {
  process.exitCode = runNode([...subcommand.program, ...rest]);
} else if (name.startsWith('-')) {
  process.exitCode = runNode(['bench/main.ts', ...args]);
  if (args.includes('--help') || args.includes('-h')) console.log(`\n${listing}`);
} else {
  console.error(`There is no benchmark "${name}".\n\n${listing}`);
  process.exitCode = 2;
}
