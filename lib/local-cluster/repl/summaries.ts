/**
 * The summaries that REPL commands print for a large cluster in place of one line for each node.
 *
 * Invariant: a summary replaces only the text of a command. Its `--json` result stays complete.
 */
import { LIST_LENGTH_MAX, shortList } from '../../core/base/short-list.ts';
import { zoneNameOf } from '../../core/config/zones.ts';
import type { ClusterRingMember, RingPreview } from '../../index.ts';
import { formatCount, formatTable, plural } from '../../terminal/output.ts';
import {
  type PartitionHealth,
  partitionLabels,
  partitionLevels,
} from '../web-ui/partition-health.ts';
import { nameNodes, type Zone } from '../web-ui/topology.ts';
import { usageError } from './command.ts';

/**
 * Reads the optional argument `all`, which turns a command's summary off.
 * @throws {InputError} if the argument is another word
 */
export function parseAll(command: string, word: string | undefined): boolean {
  if (word !== undefined && word !== 'all') throw usageError(command, '[all]');
  return word === 'all';
}

/** Returns one line for each node, or a single line if there are many, as in `a, b and 98 more are down`. */
export function formatDown(ids: readonly string[]): string[] {
  return ids.length > LIST_LENGTH_MAX
    ? [`${shortList(ids)} are down`]
    : ids.map((id) => `${id} is down`);
}

/** Counts the nodes in each state, in total and by zone, and names those that are not running. */
export function summarizeNodes(
  states: ReadonlyMap<string, string>,
  zones: readonly Zone[],
): string[] {
  const byState = Map.groupBy(states.keys(), (id) => states.get(id)!);
  const names = [...new Set(['running', ...byState.keys()])];
  const countsOf = (ids: readonly string[]): string[] =>
    names.map((name) => formatCount(ids.filter((id) => states.get(id) === name).length));
  const totals = countsOf([...states.keys()]).map((count, index) => `${count} ${names[index]}`);
  const rows = zones.map(({ name, nodes }) => [name, ...countsOf(nodes)]);
  return [
    `${plural(states.size, 'node')}: ${totals.join(', ')}`,
    ...(zones.length > 0 ? shortTable(['zone', ...names], rows) : []),
    ...names.slice(1).map((name) => `Nodes ${name}: ${nameNodes(byState.get(name)!, zones)}`),
  ];
}

/** Counts the partitions at each level of health, and lists those that have lost their majority. */
export function summarizePartitions(
  partitions: Record<PartitionHealth, number[]>,
  isComplete: boolean,
): string[] {
  const levels = partitionLevels.filter((level) => partitions[level].length > 0);
  const counts = levels.map(
    (level) => `${formatCount(partitions[level].length)} ${partitionLabels[level]}`,
  );
  const lists = levels
    .filter((level) => level === 'no-majority' || level === 'offline')
    .map((level) => {
      const list = isComplete ? partitions[level].join(', ') : shortList(partitions[level]);
      return `Ring partitions ${partitionLabels[level]}: ${list}`;
    });
  return [`Ring partitions: ${counts.join(', ')}`, ...lists];
}

/** Returns one row for each rack, and names the members that are changing or own no partition. */
export function summarizeMembers(members: readonly ClusterRingMember[]): string[] {
  const rows = [...Map.groupBy(members, ({ rack }) => zoneNameOf(rack ?? '-'))].map(
    ([rack, group]) => {
      const counts = group.map(({ partitionCount }) => partitionCount);
      const total = counts.reduce((sum, count) => sum + count, 0);
      const weights = group.map(({ weight }) => weight);
      return [
        rack,
        formatCount(group.length),
        formatRange(weights),
        formatCount(total),
        formatRange(counts),
      ];
    },
  );
  const unusual = Map.groupBy(
    members.filter(({ status, partitionCount }) => status !== 'member' || partitionCount === 0),
    ({ status }) => (status === 'member' ? 'without partitions' : status),
  );
  return [
    ...shortTable(['zone or rack', 'nodes', 'weight', 'partitions', 'per node'], rows),
    ...[...unusual].map(
      ([label, group]) => `Nodes ${label}: ${shortList(group.map(({ id }) => id))}`,
    ),
  ];
}

/** Returns the rows of a plan's preview, in which nodes with the same counts share a row. */
export function summarizeMoves(head: readonly string[], members: RingPreview['members']): string[] {
  const byChange = members.toSorted(
    (a, b) => Math.abs(b.after - b.before) - Math.abs(a.after - a.before),
  );
  const groups = Map.groupBy(byChange, ({ before, after }) => `${before} ${after}`);
  const rows = [...groups.values()].map((group) => {
    const { id, before, after } = group[0]!;
    const name = group.length === 1 ? id : `each of ${plural(group.length, 'node')}`;
    return [name, String(before), String(after)];
  });
  return shortTable(head, rows);
}

/**
 * Reduces each numeric row of the `stats` table to its distribution.
 * @param rows The name of each counter, followed by its value on each node of `ids`.
 */
export function summarizeStats(
  rows: readonly (readonly string[])[],
  ids: readonly string[],
): string[] {
  const summary = rows.flatMap(([name, ...cells]) => {
    const values = cells.map(Number);
    const sorted = values.filter((value) => !Number.isNaN(value)).sort((a, b) => a - b);
    if (name === 'id' || name === 'address' || sorted.length === 0) return [];
    const [min, median, max] = [sorted[0]!, sorted[sorted.length >> 1]!, sorted.at(-1)!];
    return [[name, min, median, max, min === max ? '-' : ids[values.indexOf(max)]].map(String)];
  });
  return [
    ...formatTable([[plural(ids.length, 'node'), 'min', 'median', 'max', 'max on'], ...summary]),
    'Use `stats NODES` to show some nodes, or `stats all` to list every node.',
  ];
}

function shortTable(head: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const restCount = rows.length - LIST_LENGTH_MAX;
  const table = formatTable([head, ...rows.slice(0, LIST_LENGTH_MAX)]);
  return restCount > 0 ? [...table, `and ${plural(restCount, 'more row')}`] : table;
}

function formatRange(numbers: readonly number[]): string {
  const [min, max] = [Math.min(...numbers), Math.max(...numbers)];
  return min === max ? String(min) : `${min} to ${max}`;
}
