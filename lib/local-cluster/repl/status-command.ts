/**
 * The REPL's `status` command. It reads the state from the cluster, so it also shows the faults that
 * the web UI, a server or another process injected.
 */

import { describeFailedIndex } from '../../../workers/internal.ts';
import { LIST_LENGTH_MAX, shortList } from '../../core/base/short-list.ts';
import { latencyBetween, type ZoneLatency, zonePairs } from '../../core/config/zone-latency.ts';
import { describeIncompleteZones, zonesOf } from '../../core/config/zones.ts';
import type { LinkSettings, NetworkFault, RingProgress, RingTransition } from '../../index.ts';
import { formatCount, plural } from '../../terminal/output.ts';
import { partitionsByHealth } from '../web-ui/partition-health.ts';
import { listZones, nameSides, sidesOf, type Zone } from '../web-ui/topology.ts';
import type { ReplCommand, ReplTarget } from './command.ts';
import { parseAll, summarizeNodes, summarizePartitions } from './summaries.ts';

/** The maximum number of links that one line names. The rest are only counted. */
const LINK_COUNT_MAX = 12;

export interface NodeStatus {
  readonly id: string;
  readonly state: string;
}

/** The hints that one running node holds for another node. */
interface PendingHints {
  readonly holder: string;
  readonly target: string;
  readonly count: number;
}

interface SlowDisk {
  readonly id: string;
  readonly delayMs: number;
}

interface RingChangeStatus extends RingProgress {
  readonly changes: readonly { readonly type: string; readonly node: string | null }[];
}

export function statusCommand(target: ReplTarget): ReplCommand {
  return {
    usage: '[all]',
    about:
      'show which nodes are running, down or frozen, and any slow disks, network partitions, link faults, pending hints, ring changes and failed indexes; `all` lists every node of a large cluster',
    async run(word) {
      const isComplete = parseAll('status', word);
      const [{ nodes, hints }, links, faults, ringChange, slowDisks] = await Promise.all([
        readNodes(target),
        target.network.counters(),
        target.network.faults(),
        readRingChange(target, target.transition()),
        readSlowDisks(target),
      ]);
      const runningIds = nodes.filter(({ state }) => state === 'running').map(({ id }) => id);
      const failedIndexes = await target.failedIndexes?.(runningIds);
      const { members, owners } = target.ring();
      const states = new Map(nodes.map(({ id, state }) => [id, shownState(state)]));
      const zoneList = listZones(members.filter(({ id }) => states.has(id)));
      const isLarge = nodes.length > LIST_LENGTH_MAX;
      const isSummary = isLarge && !isComplete;
      const findings = [
        ...formatSlowDisks(slowDisks, isSummary),
        ...formatFaults(faults, { isComplete, zones: zoneList }),
        ...formatHints(hints, !isSummary),
        ...formatChange(ringChange, isComplete),
      ];
      const lossyCount = links.filter(({ dropped }) =>
        Object.values(dropped).some((count) => count > 0),
      ).length;
      const { zoneLatencyMs = 0, zoneLatencies } = target;
      const zones = Object.fromEntries(zonesOf(members));
      const zoneWarning = describeIncompleteZones(members);
      const idWidth = Math.max(...nodes.map(({ id }) => id.length));
      const sides = sidesOf(target.nodeIds, faults);
      const text = [
        ...(isSummary
          ? summarizeNodes(states, zoneList)
          : [...states].map(([id, state]) => `${id.padEnd(idWidth)}  ${state}`)),
        ...(isLarge
          ? summarizePartitions(partitionsByHealth({ owners, nodes, sides }), isComplete)
          : []),
        ...formatZones(zones, { zoneLatencyMs, zoneLatencies }, isSummary),
        ...(zoneWarning === null ? [] : [zoneWarning]),
        ...(findings.length > 0 ? findings : ['No network faults, pending hints or ring changes.']),
        ...(failedIndexes ?? []).map(describeFailedIndex),
        ...(lossyCount > 0
          ? [`Since startup, ${plural(lossyCount, 'link')} dropped messages.`]
          : []),
        ...(isSummary ? ['Use `status all` to list every node.'] : []),
      ];
      return {
        text,
        result: {
          nodes,
          links,
          faults,
          hints,
          ringChange,
          zones,
          zoneLatencyMs,
          ...(zoneLatencies && { zoneLatencies }),
          slowDisks,
          ...(failedIndexes !== undefined && { failedIndexes }),
        },
      };
    },
  };
}

/** Returns a node's state in the words of the REPL, where `freeze` pauses a node. */
export function shownState(state: string): string {
  return state === 'paused' ? 'frozen' : state;
}

/** Returns the state of every node, and the hints that the running nodes hold. */
export async function readNodes(
  target: ReplTarget,
): Promise<{ readonly nodes: NodeStatus[]; readonly hints: PendingHints[] }> {
  const all = (await target.stats()).flatMap(({ nodes }) => nodes);
  const statsOf = new Map(all.map((stats) => [stats.id, stats]));
  const nodes = target.nodeIds.map((id) => ({
    id,
    state: target.node(id).isUp ? (statsOf.get(id)?.state ?? 'running') : 'down',
  }));
  const hints = nodes.flatMap(({ id: holder }) =>
    (statsOf.get(holder)?.peers ?? [])
      .filter(({ hintCount }) => hintCount > 0)
      .map(({ id, hintCount }) => ({ holder, target: id, count: hintCount })),
  );
  return { nodes, hints };
}

async function readSlowDisks({ nodeIds, node }: ReplTarget): Promise<SlowDisk[]> {
  const disks = await Promise.all(
    nodeIds.map(async (id) => ({ id, delayMs: await node(id).diskDelayMs() })),
  );
  return disks.filter(({ delayMs }) => delayMs > 0);
}

export async function readRingChange(
  target: ReplTarget,
  change: RingTransition | null,
): Promise<RingChangeStatus | null> {
  const changes = target.ring().pending.map(({ type, node }) => ({ type, node }));
  const progress = await change?.progress();
  return progress === undefined || progress.stage === 'done' ? null : { ...progress, changes };
}

function formatSlowDisks(disks: readonly SlowDisk[], isSummary: boolean): string[] {
  const groups = Map.groupBy(disks, ({ id, delayMs }) => (isSummary ? delayMs : id));
  return [...groups.values()].map(
    (group) =>
      `Slow disk on ${shortList(group.map(({ id }) => id))}: +${group[0]!.delayMs} ms per fsync`,
  );
}

function formatZones(
  zones: Record<string, readonly string[]>,
  latency: ZoneLatency,
  isSummary: boolean,
): string[] {
  const latencyMs = latency.zoneLatencyMs;
  const names = Object.entries(zones).map(([zone, ids]) =>
    isSummary ? zone : `${zone} (${ids.join(',')})`,
  );
  const list = formatList(names, !isSummary);
  if (latencyMs === 0) return names.length === 0 || isSummary ? [] : [`Zones: ${list}`];
  if (latency.zoneLatencies !== undefined && names.length > 1) {
    const pairs = zonePairs(Object.keys(zones)).map(
      (pair) => `${pair.join(':')} ${latencyBetween(latency, ...pair)} ms`,
    );
    return [`Zones: ${list}`, `One-way latency: ${formatList(pairs, !isSummary)}`];
  }
  // After a node is moved to a rack that is not a zone, the latency applies between racks.
  return [`Zones, ${latencyMs} ms apart: ${list || 'the racks that `ring` shows'}`];
}

/** Formats network faults. Links that have the same fault share a line. */
export function formatFaults(
  faults: readonly NetworkFault[],
  { isComplete = false, zones = [] }: { isComplete?: boolean; zones?: readonly Zone[] } = {},
): string[] {
  const lines: string[] = [];
  const linksOf = new Map<string, string[]>();
  for (const fault of faults) {
    if (fault.type === 'partition') {
      const { groups } = fault;
      const isListed = isComplete || groups.flat().length <= LIST_LENGTH_MAX;
      const sides = isListed
        ? groups.map((ids) => ids.join(',')).join('|')
        : nameSides(groups, zones);
      lines.push(`Network partition: ${sides}`);
    } else if (fault.type === 'default') {
      lines.push(`All links: ${formatSettings(fault.settings)}`);
    } else if (fault.type === 'rule') {
      const { verdict } = fault;
      const delay = 'delayMs' in verdict ? ` (${verdict.delayMs} ms)` : '';
      lines.push(`Message rule "${fault.id}": ${verdict.type}${delay}`);
    } else {
      const effect =
        fault.type === 'link'
          ? formatSettings(fault.settings)
          : { block: 'blocked', hold: 'messages are held' }[fault.type];
      if (!linksOf.has(effect)) linksOf.set(effect, []);
      linksOf.get(effect)!.push(`${fault.from}>${fault.to}`);
    }
  }
  for (const [effect, links] of linksOf) {
    const count = isComplete ? links.length : LINK_COUNT_MAX;
    const rest = links.length > count ? ` and ${links.length - count} more` : '';
    const named = links.slice(0, count).join(', ');
    lines.push(`${links.length === 1 ? 'Link' : 'Links'} ${named}${rest}: ${effect}`);
  }
  return lines;
}

function formatSettings(settings: Partial<LinkSettings>): string {
  const pairs = Object.entries(settings).map(([name, value]) => `${name}=${value}`);
  return pairs.join(' ') || 'no delay or loss';
}

export function formatHints(hints: readonly PendingHints[], isComplete = false): string[] {
  const byTarget = Map.groupBy(hints, ({ target }) => target);
  if (!isComplete && hints.length > LIST_LENGTH_MAX) {
    const total = hints.reduce((sum, { count }) => sum + count, 0);
    const holderCount = new Set(hints.map(({ holder }) => holder)).size;
    return [
      `Pending hints for ${shortList([...byTarget.keys()])}: ${formatCount(total)} on ${plural(holderCount, 'node')}`,
    ];
  }
  return [...byTarget].map(([target, held]) => {
    const holders = held.map(({ holder, count }) => `${formatCount(count)} on ${holder}`);
    return `Pending hints for ${target}: ${holders.join(', ')}`;
  });
}

export function formatChange(change: RingChangeStatus | null, isComplete = false): string[] {
  if (change === null) return [];
  const { changes, stage, isPaused, waitingFor, movedCount } = change;
  const names = changes.map(({ type, node }) => (node === null ? type : `${type} ${node}`));
  const details = [
    isPaused ? 'paused until `resume`' : stage,
    ...(waitingFor.length > 0 ? [`waiting for ${formatList(waitingFor, isComplete)}`] : []),
    `${plural(movedCount, 'record')} moved`,
  ];
  return [`Ring change: ${formatList(names, isComplete) || 'finishing'} (${details.join('; ')})`];
}

function formatList(items: readonly string[], isComplete: boolean): string {
  return isComplete ? items.join(', ') : shortList(items);
}
