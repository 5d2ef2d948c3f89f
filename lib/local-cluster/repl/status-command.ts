/**
 * The REPL's `status` command. It reads the state from the cluster, so it also shows the faults that
 * the web UI, a server or another process injected.
 */

import { latencyBetween, type ZoneLatency, zonePairs } from '../../core/config/zone-latency.ts';
import { describeIncompleteZones, zonesOf } from '../../core/config/zones.ts';
import type { LinkSettings, NetworkFault, RingProgress, RingTransition } from '../../index.ts';
import { formatCount, plural } from '../../terminal/output.ts';
import type { ReplCommand, ReplTarget } from './command.ts';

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
    about:
      'show which nodes are running, down or frozen, and any slow disks, network partitions, link faults, pending hints and ring changes',
    async run() {
      const [{ nodes, hints }, links, faults, ringChange, slowDisks] = await Promise.all([
        readNodes(target),
        target.network.counters(),
        target.network.faults(),
        readRingChange(target, target.transition()),
        readSlowDisks(target),
      ]);
      const findings = [
        ...slowDisks.map(({ id, delayMs }) => `Slow disk on ${id}: +${delayMs} ms per fsync`),
        ...formatFaults(faults),
        ...formatHints(hints),
        ...formatChange(ringChange),
      ];
      const lossyCount = links.filter(({ dropped }) =>
        Object.values(dropped).some((count) => count > 0),
      ).length;
      const { zoneLatencyMs = 0, zoneLatencies } = target;
      const zones = Object.fromEntries(zonesOf(target.ring().members));
      const zoneWarning = describeIncompleteZones(target.ring().members);
      const idWidth = Math.max(...nodes.map(({ id }) => id.length));
      const text = [
        ...nodes.map(({ id, state }) => `${id.padEnd(idWidth)}  ${shownState(state)}`),
        ...formatZones(zones, { zoneLatencyMs, zoneLatencies }),
        ...(zoneWarning === null ? [] : [zoneWarning]),
        ...(findings.length > 0 ? findings : ['No network faults, pending hints or ring changes.']),
        ...(lossyCount > 0
          ? [`Since startup, ${plural(lossyCount, 'link')} dropped messages.`]
          : []),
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

function formatZones(zones: Record<string, readonly string[]>, latency: ZoneLatency): string[] {
  const latencyMs = latency.zoneLatencyMs;
  const names = Object.entries(zones).map(([zone, ids]) => `${zone} (${ids.join(',')})`);
  if (latencyMs === 0) return names.length === 0 ? [] : [`Zones: ${names.join(', ')}`];
  if (latency.zoneLatencies !== undefined && names.length > 1) {
    const pairs = zonePairs(Object.keys(zones)).map(
      (pair) => `${pair.join(':')} ${latencyBetween(latency, ...pair)} ms`,
    );
    return [`Zones: ${names.join(', ')}`, `One-way latency: ${pairs.join(', ')}`];
  }
  // After a node is moved to a rack that is not a zone, the latency applies between racks.
  return [`Zones, ${latencyMs} ms apart: ${names.join(', ') || 'the racks that `ring` shows'}`];
}

/** Formats network faults. Links that have the same fault share a line. */
export function formatFaults(faults: readonly NetworkFault[]): string[] {
  const lines: string[] = [];
  const linksOf = new Map<string, string[]>();
  for (const fault of faults) {
    if (fault.type === 'partition') {
      lines.push(`Network partition: ${fault.groups.map((ids) => ids.join(',')).join('|')}`);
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
      linksOf.set(effect, [...(linksOf.get(effect) ?? []), `${fault.from}>${fault.to}`]);
    }
  }
  for (const [effect, links] of linksOf) {
    const rest = links.length > LINK_COUNT_MAX ? ` and ${links.length - LINK_COUNT_MAX} more` : '';
    const named = links.slice(0, LINK_COUNT_MAX).join(', ');
    lines.push(`${links.length === 1 ? 'Link' : 'Links'} ${named}${rest}: ${effect}`);
  }
  return lines;
}

function formatSettings(settings: Partial<LinkSettings>): string {
  const pairs = Object.entries(settings).map(([name, value]) => `${name}=${value}`);
  return pairs.join(' ') || 'no delay or loss';
}

export function formatHints(hints: readonly PendingHints[]): string[] {
  return [...Map.groupBy(hints, ({ target }) => target)].map(([target, held]) => {
    const holders = held.map(({ holder, count }) => `${formatCount(count)} on ${holder}`);
    return `Pending hints for ${target}: ${holders.join(', ')}`;
  });
}

export function formatChange(change: RingChangeStatus | null): string[] {
  if (change === null) return [];
  const { changes, stage, isPaused, waitingFor, movedCount } = change;
  const names = changes.map(({ type, node }) => (node === null ? type : `${type} ${node}`));
  const details = [
    isPaused ? 'paused until `resume`' : stage,
    ...(waitingFor.length > 0 ? [`waiting for ${waitingFor.join(', ')}`] : []),
    `${plural(movedCount, 'record')} moved`,
  ];
  return [`Ring change: ${names.join(', ') || 'finishing'} (${details.join('; ')})`];
}
