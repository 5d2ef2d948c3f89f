/** The tables that every mode reports: work, cache hits, stale reads, siblings and the load of the nodes. */
import { formatCount, formatMs } from '../../terminal/output.ts';
import { formatCapacity, formatShare, UNKNOWN } from '../plan/descriptions.ts';
import { type BenchPlan, hasCapacity, hasOwnHost } from '../plan/plan.ts';
import type { Observations, SideRun } from '../run/measurement.ts';
import type { NodeLoadReport } from '../workloads/probes/node-load.ts';
import type { ReportTable, TableSection } from './page.ts';
import { workSectionsOf } from './work-tables.ts';

export function observationsOf(plan: BenchPlan, runs: readonly SideRun[]): TableSection[] {
  if (runs.length === 0) return [];
  return [
    ...workSectionsOf(plan, runs),
    readSection(plan, runs),
    ...((hasCapacity(plan) || plan.isSimulated) && !hasOwnHost(plan)
      ? [loadSection(plan, runs)]
      : []),
  ];
}

export function formatStaleShare({ consistency }: Observations): string {
  return consistency === null ? UNKNOWN : formatShare(consistency.staleShare);
}

function readSection({ module, sides }: BenchPlan, runs: readonly SideRun[]): TableSection {
  const hasCache = sides.some((side) => side.hasCache);
  const isVersioned = sides.some((side) => side.isVersioned);
  const title = 'Cache and consistency';
  if (runs.every(({ cache, consistency }) => cache === null && consistency === null)) {
    return {
      title,
      tables: [],
      notes: ['The run read no single keys, so the cache served 0% of its reads.'],
    };
  }
  const hasStale = runs.some(({ consistency }) => consistency?.staleReads);
  const stalenessNames = hasStale ? (['p50', 'p99', 'max'] as const) : [];
  const head = [
    ...['reads', 'from cache', 'stale'],
    ...stalenessNames.map((name) => `staleness ${name} ms`),
    ...(isVersioned ? ['with siblings', 'most siblings'] : []),
  ];
  const rows = runs.map((run) => {
    const { label, cache, consistency: reads } = run;
    const siblings = reads
      ? [formatShare(reads.siblingReads / reads.reads), `${reads.siblingsMax}`]
      : [UNKNOWN, UNKNOWN];
    return [
      ...[label, cache === null ? UNKNOWN : formatShare(cache.share), formatStaleShare(run)],
      ...stalenessNames.map((name) =>
        reads?.stalenessMs ? formatMs(reads.stalenessMs[name]) : UNKNOWN,
      ),
      ...(isVersioned ? siblings : []),
    ];
  });
  const notes = [
    ...(hasCache ? [] : ['The read cache was turned off.']),
    ...(runs.some(({ cache }) => cache?.hits)
      ? ['A read from the cache reaches no node. --no-cache turns the cache off.']
      : []),
    ...(hasStale
      ? ['A stale read missed an acknowledged write. Its staleness is the age of that write.']
      : []),
    ...(module === null ? [] : ['Stale reads are not measured in a workload module.']),
  ];
  return { title, tables: [[head, ...rows]], notes };
}

function loadSection(plan: BenchPlan, runs: readonly SideRun[]): TableSection {
  return {
    title: 'Load of each node',
    tables: [nodeLoadTable(runs)],
    notes: [
      `The capacity is modeled: each node may read or write ${formatCapacity(plan)} replicas per second, and the percentages are shares of that.`,
      'Near 100%, latency is mostly the time in the queues of the nodes.',
      'Map writes also wait for a saturated replica. Bucket writes wait for only W replicas, so the others can fall behind.',
      ...(plan.sides.some(({ api }) => api === 'map') || plan.module !== null
        ? [
            'The sequencer of maps has no modeled limit, and combines concurrent writes of a hot key.',
          ]
        : []),
      'The imbalance is the share of running nodes whose load is more than 15% from the mean (Dynamo, section 6.2).',
    ],
  };
}

/** Returns a table with a row for each node, and a column for each run on a cluster. */
export function nodeLoadTable(runs: readonly SideRun[]): ReportTable {
  const columns = runs.flatMap(({ label, nodeLoad }) => (nodeLoad ? [{ label, ...nodeLoad }] : []));
  const ids = new Set(columns.flatMap(({ nodes }) => nodes.map(({ id }) => id)));
  const cellOf = ({ nodes }: NodeLoadReport, id: string): string => {
    const node = nodes.find((one) => one.id === id);
    if (node === undefined) return UNKNOWN;
    if (node.utilization === null) return formatCount(node.opsPerSecond);
    return `${formatCount(node.opsPerSecond)} (${Math.round(100 * node.utilization)}%)`;
  };
  return [
    ['node load (ops/s)', ...columns.map(({ label }) => label)],
    ...[...ids].map((id) => [id, ...columns.map((column) => cellOf(column, id))]),
    ['busiest ÷ mean', ...columns.map(({ peakToMean }) => peakToMean.toFixed(2))],
    ['imbalance', ...columns.map(({ imbalanceRatio }) => formatShare(imbalanceRatio))],
  ];
}
