/** `npm run bench`: runs the named benchmark or tool, or a short comparison with SQLite. */
import { listSubcommands, runNode, type Subcommand } from './harness/subcommands.ts';
import { scenarios } from './timelines/catalog.ts';

const rows: readonly (readonly [name: string, file: string, description: string])[] = [
  ['cost', 'bench/cost/main.ts', 'compare CPU time with SQLite and with other checkouts'],
  ['shop', 'bench/shop/main.ts', 'compare an order service with the same service on SQLite'],
  ['blog', 'bench/blog/main.ts', 'compare a blogging site with the same site on SQLite'],
  ['order-entry', 'bench/order-entry/main.ts', 'compare contended transactions with SQLite'],
  ['queries', 'bench/queries/main.ts', 'measure pages, index queries, batched gets and counts'],
  ['footprint', 'bench/footprint/main.ts', 'measure memory and disk usage, also in containers'],
  ['nodes', 'bench/nodes/main.ts', 'measure clusters of 3 to 1,024 nodes'],
  ['ycsb', 'bench/ycsb/main.ts', 'run YCSB on Ringlet, SQLite, Redis and etcd'],
  ['micro', 'bench/micro/main.ts', 'time single functions'],
  [
    'overload',
    'bench/overload/main.ts',
    'measure transactions that arrive faster than they commit',
  ],
  [
    'simulated',
    'bench/simulated/main.ts',
    'check the latency and the costs of maps in virtual time',
  ],
  ['ablations', 'bench/ablations/main.ts', 'measure what each fast path of maps saves'],
  ['page', 'test/helpers/browser/page-cost.ts', 'measure the overhead of the web UI'],
  ['document', 'bench/document.ts', 'write results into docs/results.md'],
];
const subcommands = new Map<string, Subcommand>(
  rows.map(([name, file, description]) => [name, { description, program: [file] }]),
);
for (const [name, { description }] of Object.entries(scenarios)) {
  subcommands.set(name, { description, program: ['bench/timelines/main.ts', name] });
}

/** One short trial of the cases in the CPU time table of `docs/results.md`. */
const DEFAULT_ARGUMENTS =
  'cost web-full web-shared-full job-1 job-50 --no-floor --trials 1 --rounds 4';

const usage = `Usage: npm run bench -- [NAME] [options]

Without a name, the command compares the CPU time of web requests and jobs
with SQLite, which takes a minute or two on an idle machine. It runs:
  npm run bench -- ${DEFAULT_ARGUMENTS}

Benchmarks and tools (npm run bench -- NAME --help lists their options):
${listSubcommands(subcommands)}`;

const given = process.argv.slice(2);
const hasName = given.length > 0 && !given[0]!.startsWith('-');
const [name = '', ...rest] = hasName ? given : [...DEFAULT_ARGUMENTS.split(' '), ...given];
const subcommand = subcommands.get(name);
if (!hasName && (given.includes('--help') || given.includes('-h'))) {
  console.log(usage);
} else if (subcommand === undefined) {
  console.error(`There is no benchmark "${name}".\n\n${usage}`);
  process.exitCode = 2;
} else {
  process.exitCode = runNode([...subcommand.program, ...rest]);
}
