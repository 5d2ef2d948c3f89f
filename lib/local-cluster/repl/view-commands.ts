/**
 * The REPL commands for diagnostics and maintenance, which show the cluster's state and verify,
 * repair or back up its data.
 */

import { describeMemoryUse } from '../../core/base/memory-use.ts';
import { LIST_LENGTH_MAX } from '../../core/base/short-list.ts';
import { topologyOf } from '../../faults/topology.ts';
import type { RepairResult } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import { formatTable, plural, round } from '../../terminal/output.ts';
import type { ReplCommand, ReplCommands, ReplTarget } from './command.ts';
import { nameOfItem } from './map-keys.ts';
import { formatDown, summarizeStats } from './summaries.ts';

/** The maximum number of corrupt keys that `repair` lists. The rest are only counted. */
const NAMED_COUNT_MAX = 20;

/** The number of nodes in each table that `stats all` prints for a large cluster. */
const TABLE_NODE_COUNT = 8;

const VERIFY_NOTE = [
  'keyCount includes deleted keys and the internal records of maps. divergedCount',
  'counts keys whose replicas differ, missingCount counts replicas that a node',
  'lacks, and strayCount counts records on nodes that should not store them. In a',
  'healthy, idle cluster, only keyCount is above 0.',
];

const REPAIR_NOTE = [
  'comparedCount counts the keys in ranges that differed between replicas, and',
  'sentCount and receivedCount count the records that were copied. isComplete is',
  'true if all nodes are up and all replicas are now intact and identical.',
];

/** Creates the commands `verify`, `repair`, `backup`, `page` and `stats`. */
export function viewCommands(target: ReplTarget): ReplCommands {
  const report = <Result extends object>(
    about: string,
    create: () => Promise<Result>,
    format: (result: Result) => string[],
  ): ReplCommand => ({
    about,
    async run() {
      const result = await create();
      return { text: format(result), result };
    },
  });
  return {
    verify: report(
      'compare the replicas of every key and count the differences',
      () => target.verify(),
      (counts) => [...formatCounts(counts), '', ...VERIFY_NOTE],
    ),
    repair: report(
      'run anti-entropy now, which repairs stale and missing replicas',
      () => target.repair(),
      formatRepair,
    ),
    backup: {
      usage: 'DIR',
      about: 'back up the cluster to a new directory',
      async run(directory) {
        const result = await target.backup(directory!);
        return { text: [`Backed up to ${result.path} (${plural(result.bytes, 'byte')}).`], result };
      },
    },
    page: {
      about: 'print the URL of the web UI, which contains its secret',
      async run() {
        const url = (await target.pageUrl?.()) ?? null;
        if (url === null)
          throw new InputError('This cluster has no web UI. Start the cluster with --page.');
        return { text: [url], result: { url } };
      },
    },
    stats: {
      usage: '[NODES|all]',
      about:
        'show the nonzero counters of all nodes, or of some; `all` lists every node of a large cluster',
      async run(names) {
        const topology = topologyOf(target);
        const isComplete = names === 'all' && !topology.names.includes(names);
        if (names === undefined || isComplete) {
          const result = await target.stats();
          const table = formatStats(
            result.flatMap(({ nodes }) => nodes),
            isComplete,
          );
          const memory = describeMemoryUse(result, target.memoryBudgetBytes);
          return { text: memory === null ? table : [...table, `Memory: ${memory}`], result };
        }
        const ids = topology.select(names);
        const nodes = (await target.stats()).flatMap((thread) => thread.nodes);
        const statsOf = new Map(nodes.map((stats) => [stats.id, stats]));
        const all = ids.map((id) => (target.node(id).isUp ? (statsOf.get(id) ?? null) : null));
        const up = all.filter((stats) => stats !== null);
        const down = formatDown(ids.filter((_, index) => all[index] === null));
        const byId = Object.fromEntries(ids.map((id, index) => [id, all[index]]));
        return {
          text: [...(up.length > 0 ? formatStats(up) : []), ...down],
          result: names === ids[0] ? all[0] : byId,
        };
      },
    },
  };
}

function formatCounts(counts: object): string[] {
  return formatTable(Object.entries(counts).map(([name, value]) => [name, String(value)]));
}

function formatRepair({ damagedKeys, damagedItems, ...counts }: RepairResult): string[] {
  const damaged = [
    ...damagedKeys.map(({ bucket, key }) => {
      const name = typeof key === 'string' ? key : `${Buffer.from(key).toString('hex')} (hex)`;
      return `${bucket} ${name}`;
    }),
    ...damagedItems.map(({ map, key }) => `map ${map} ${nameOfItem(key)}`),
  ];
  const names = damaged
    .slice(0, NAMED_COUNT_MAX)
    .map((name) => `corrupt, with no intact replica: ${name}`);
  const leftCount = damaged.length - names.length;
  const rest = leftCount === 0 ? [] : [`and ${plural(leftCount, 'more key')}`];
  return [...formatCounts(counts), ...names, ...rest, '', ...REPAIR_NOTE];
}

/**
 * Formats a table with one row for each nonzero counter and one column for each node. Arrays appear
 * only in `--json`. Many nodes are summarized, or else split into several tables.
 */
function formatStats(nodes: readonly object[], isComplete = false): string[] {
  const columns = nodes
    .map((node) => new Map(countersOf(node, '')))
    .sort((a, b) => Number(a.get('address')) - Number(b.get('address')));
  const names = [...new Set(columns.flatMap((column) => [...column.keys()]))];
  const rows = names.map((name) => [name, ...columns.map((column) => column.get(name) ?? '0')]);
  const isNothing = (cell: string) => cell === '0' || cell === 'false';
  const shown = rows.filter(([, ...cells]) => !cells.every(isNothing));
  if (nodes.length <= LIST_LENGTH_MAX) return formatTable(shown);
  if (!isComplete)
    return summarizeStats(
      shown,
      columns.map((column) => column.get('id')!),
    );
  const lines: string[] = [];
  for (let start = 1; start <= nodes.length; start += TABLE_NODE_COUNT) {
    const part = shown.map((row) => [row[0]!, ...row.slice(start, start + TABLE_NODE_COUNT)]);
    lines.push(...formatTable(part), '');
  }
  return lines;
}

/**
 * Flattens an object into pairs of name and value. Nested values get dotted names, such as
 * `store.putCount`.
 */
function countersOf(part: object, prefix: string): [name: string, value: string][] {
  return Object.entries(part).flatMap(([name, value]): [string, string][] => {
    if (Array.isArray(value)) return [];
    if (typeof value === 'object' && value !== null) return countersOf(value, `${prefix}${name}.`);
    return [[prefix + name, typeof value === 'number' ? String(round(value, 2)) : String(value)]];
  });
}
