/**
 * Describes the active network faults of a simulated cluster, both as text and as pairs of nodes
 * that cannot communicate.
 */
import type { ActorAddress } from '../../../../core/base/address.ts';
import type { NetworkCommand } from '../../../../sim/internal.ts';
import { describeAddress } from '../../../../sim/internal.ts';
import type { LinkSettings, World } from '../../../../simulator.ts';

export interface LinkFault {
  readonly text: string;
  /** The directed links on which the fault lets no message through. */
  readonly cut: readonly (readonly [from: number, to: number])[];
}

/** A fault that blocks or holds all messages from one set of nodes to another, in one direction. */
interface DirectedFault {
  readonly from: readonly ActorAddress[];
  readonly to: readonly ActorAddress[];
  readonly what: 'blocked' | 'delayed';
}

export function readLinkFaults({ linkFaults, nodes }: World): LinkFault[] {
  const faults = linkFaults.flatMap((command) => directedFaultOf(command, nodes) ?? []);
  return [
    ...linkFaults.flatMap((command) => faultOf(command, nodes) ?? []),
    // The simulator has a separate command for each link, so equivalent commands are merged for
    // display.
    ...joinDirections(mergeFaults(mergeFaults(faults, 'from', 'to'), 'to', 'from')),
  ];
}

function faultOf(command: NetworkCommand, nodes: readonly ActorAddress[]): LinkFault | null {
  if (command.type === 'set-default') {
    return { text: `all links: ${describeSettings(command.settings)}`, cut: [] };
  }
  if (command.type !== 'partition') return null;
  const others = nodes.filter((node) => !command.groups.some((group) => group.includes(node)));
  const groups = others.length === 0 ? command.groups : [...command.groups, others];
  const cut = groups.flatMap((group) => {
    const outside = nodes.filter((node) => !group.includes(node));
    return pairs(group, outside);
  });
  return { text: `network partition: ${groups.map(namesOf).join(' | ')}`, cut };
}

function directedFaultOf(
  command: NetworkCommand,
  nodes: readonly ActorAddress[],
): DirectedFault | null {
  if (command.type === 'block') {
    return { from: command.sources, to: command.targets, what: 'blocked' };
  }
  if (command.type !== 'rule' || command.rule.verdict.type !== 'hold') return null;
  const { sources, targets } = command.rule;
  return { from: sources ?? nodes, to: targets ?? nodes, what: 'delayed' };
}

/**
 * Merges network faults of the same kind that have the same senders (if `equal` is `from`) or the
 * same receivers (if it is `to`). The nodes on the other side are combined.
 */
function mergeFaults(
  faults: readonly DirectedFault[],
  equal: 'from' | 'to',
  other: 'from' | 'to',
): DirectedFault[] {
  const groups = Map.groupBy(faults, (fault) => `${fault.what} ${fault[equal]}`);
  return [...groups.values()].map((group) => {
    const nodes = new Set(group.flatMap((fault) => fault[other]));
    return { ...group[0]!, [other]: [...nodes].sort((a, b) => a - b) };
  });
}

function joinDirections(faults: readonly DirectedFault[]): LinkFault[] {
  const isBack = (fault: DirectedFault) => (other: DirectedFault) =>
    fault.what === other.what && `${fault.from} ${fault.to}` === `${other.to} ${other.from}`;
  return faults.flatMap((fault, index) => {
    const { from, to, what } = fault;
    const back = faults.findIndex(isBack(fault));
    if (back !== -1 && back < index) return [];
    const cut = back === -1 ? pairs(from, to) : [...pairs(from, to), ...pairs(to, from)];
    return [{ text: `${namesOf(from)} ${back === -1 ? '→' : '↔'} ${namesOf(to)} ${what}`, cut }];
  });
}

function pairs(sources: readonly number[], targets: readonly number[]): [number, number][] {
  return sources.flatMap((from) =>
    targets.filter((to) => to !== from).map((to): [number, number] => [from, to]),
  );
}

function describeSettings(settings: LinkSettings): string {
  const { loss, duplication, reordering, latencyMs, jitterMs, bandwidthBytesPerSecond } = settings;
  const isLate = latencyMs + jitterMs > 0;
  return [
    ...(loss > 0 ? [`${percent(loss)} loss`] : []),
    ...(duplication > 0 ? [`${percent(duplication)} duplication`] : []),
    ...(reordering > 0 ? [`${percent(reordering)} reordering`] : []),
    ...(isLate ? [`latency ${latencyMs} to about ${Math.round(latencyMs + 2 * jitterMs)} ms`] : []),
    ...(bandwidthBytesPerSecond === null
      ? []
      : [`bandwidth ${Math.round(bandwidthBytesPerSecond / 1000)} KB/s`]),
  ].join(', ');
}

function percent(share: number): string {
  return `${Math.max(1, Math.round(100 * share))}%`;
}

function namesOf(nodes: readonly ActorAddress[]): string {
  return nodes.map(describeAddress).join(' ');
}
