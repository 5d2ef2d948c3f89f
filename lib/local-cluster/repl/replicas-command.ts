/** The REPL's `replicas` command, which shows the nodes that hold a key and their versions. */
import type { KeyHolder } from '../../../workers/internal.ts';
import { printable } from '../../terminal/output.ts';
import type { ReplCommand, ReplTarget } from './command.ts';
import type { Selection } from './selection.ts';
import { readNodes, shownState } from './status-command.ts';

/** The maximum length of a value in the table. `--json` has the complete values. */
const VALUE_LENGTH_MAX = 40;

export function replicasCommand(target: ReplTarget, selection: Selection): ReplCommand {
  return {
    usage: 'KEY',
    about:
      "show a key's preference list, the version on each node, its hints and any stale replicas, without repairing them",
    async run(key) {
      const [report, { nodes }] = await Promise.all([
        target.replicas(selection.collection, key!),
        readNodes(target),
      ]);
      const holders = report.holders.map((holder) => ({
        ...holder,
        nodeState: nodes.find(({ id }) => id === holder.node)?.state ?? 'down',
      }));
      const rows = holders.map(({ node, nodeState, role, hintFor, state, version, values }) => [
        node,
        shownState(nodeState),
        role === 'hint' ? `hint for ${hintFor.join(',')}` : role,
        state,
        version ?? '-',
        values.map(formatValue).join(' | ') || '-',
      ]);
      const text = [
        `Preference list: ${report.preferenceList.join(', ')} (ring partition ${report.partition})`,
        ...alignLeft([['node', 'status', 'role', 'data', 'version', 'value'], ...rows]),
        ...summarize(holders),
      ];
      return { text, result: { ...report, holders } };
    },
  };
}

function summarize(holders: readonly KeyHolder<string>[]): string[] {
  const replicasIn = (...states: KeyHolder<string>['state'][]): string =>
    holders
      .filter(({ role, state }) => role === 'replica' && states.includes(state))
      .map(({ node }) => node)
      .join(', ');
  const down = replicasIn('unknown');
  const unread = down === '' ? [] : [`Replicas on nodes that are down cannot be read: ${down}.`];
  if (holders.every(({ state }) => state === 'missing' || state === 'unknown')) {
    return ['No running node has this key.', ...unread];
  }
  const stale = replicasIn('stale', 'missing', 'corrupt');
  if (stale === '') return down === '' ? ['All replicas are current.'] : unread;
  return [`Stale replicas: ${stale}.`, ...unread];
}

/** Formats a value for one table cell. */
function formatValue(value: string | null): string {
  if (value === null) return '(deleted)';
  if (value === '') return '""';
  const line = printable(value.slice(0, VALUE_LENGTH_MAX));
  return value.length > VALUE_LENGTH_MAX ? `${line}…` : line;
}

function alignLeft(rows: readonly (readonly string[])[]): string[] {
  const widthOf = (column: number): number => Math.max(...rows.map((row) => row[column]!.length));
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widthOf(column)))
      .join('  ')
      .trimEnd(),
  );
}
