/**
 * Tracks the effects of a timeline's commands on a cluster. It is used to check a timeline before the
 * run, and to find the faults that remain after the run.
 */
import {
  resolveRack,
  smallestZone,
  type PlacedNode as WeightedNode,
} from '../../../core/config/zones.ts';
import { ActiveFaults } from '../../../faults/active-faults.ts';
import { victimsOf } from '../../../faults/fault.ts';
import { type PlacedNode, splitNames, Topology } from '../../../faults/topology.ts';
import { parseJoinOptions, parseRack } from '../../../local-cluster/repl/plan-commands.ts';

import type { TimelineEvent } from '../../plan/events.ts';

type Command = Pick<TimelineEvent, 'name' | 'words' | 'fault'>;

export class ClusterState {
  /** The nodes that later commands may name. A node that is leaving still counts. */
  private readonly nodes: Map<string, PlacedNode>;
  readonly faults = new ActiveFaults();
  hasRingChange = false;
  isRingChangePaused = false;
  isPlanOpen = false;
  /** The members when the open plan began. Their zones keep their names until its commit. */
  private membersBeforePlan: readonly WeightedNode[] = [];

  constructor(nodes: readonly PlacedNode[]) {
    this.nodes = new Map(nodes.map((node) => [node.id, node]));
  }

  /** The nodes and zones that the commands so far are expected to produce. */
  get topology(): Topology {
    return new Topology([...this.nodes.values()], ' at that time');
  }

  /** The expected members of the ring. A node that is leaving has weight 0. */
  get members(): WeightedNode[] {
    return [...this.nodes.values()].map((node) => ({ ...node, weight: node.isLeaving ? 0 : 1 }));
  }

  /** True if `leave`, `replace` or `remove` has taken the node out of the cluster. */
  isDeparting(id: string): boolean {
    return this.nodes.get(id)?.isLeaving === true;
  }

  /** @param ids The existing nodes that the command acts on, from {@link selectedIdsOf}. */
  apply(command: Command, ids: readonly string[]): void {
    const { name, fault } = command;
    if (fault !== undefined) return this.faults.add(fault, ids);
    if (!this.isPlanOpen) this.membersBeforePlan = this.members;
    const [, argument = ''] = command.words;
    for (const [index, id] of newIdsOf(command).entries()) {
      const { rack } = name === 'join' ? parseJoinOptions(argument) : this.nodes.get(ids[index]!)!;
      this.add(id, rack);
    }
    for (const id of ids) this.applyToNode(name, id, argument);
    if (isRingChange(command) || name === 'commit') this.hasRingChange = true;
    if (name === 'pause') this.isRingChangePaused = true;
    else if (name === 'resume' || name === 'cancel') this.isRingChangePaused = false;
    else if (name === 'plan' || name === 'commit') this.isPlanOpen = name === 'plan';
  }

  private rackNamed(name: string | null): string | null {
    return resolveRack(name, [...this.members, ...this.membersBeforePlan]);
  }

  private add(id: string, given: string | null | undefined): void {
    const rack = given === undefined ? smallestZone(this.members) : this.rackNamed(given);
    this.nodes.set(id, { id, rack, isLeaving: false });
    this.faults.forget(id);
  }

  private applyToNode(name: string, id: string, argument: string): void {
    const update = (change: Partial<PlacedNode>) =>
      this.nodes.set(id, { ...this.nodes.get(id)!, ...change });
    if (name === 'leave' || name === 'replace') update({ isLeaving: true });
    else if (name === 'remove') update({ isLeaving: true, rack: null });
    else if (name === 'rack') update({ rack: this.rackNamed(parseRack(argument)) });
  }
}

export function isRingChange({ name }: Command): boolean {
  return ['join', 'leave', 'replace', 'remove', 'weight', 'rack'].includes(name);
}

/**
 * Returns the existing nodes whose state a command changes.
 * @throws {InputError} if the command names an unknown node or zone
 */
export function selectedIdsOf(command: Command, topology: Topology): string[] {
  const { name, words, fault } = command;
  if (fault !== undefined) return topology.select(victimsOf(fault));
  if (['leave', 'replace', 'weight', 'rack'].includes(name))
    return topology.selectStaying(words[0]!);
  return name === 'remove' ? topology.select(words[0]!) : [];
}

/** Returns the IDs of the nodes that `join` or `replace` adds. */
export function newIdsOf({ name, words }: Command): string[] {
  if (name === 'join') return splitNames(words[0]!);
  return name === 'replace' ? splitNames(words[1]!) : [];
}
