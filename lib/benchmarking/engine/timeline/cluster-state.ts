/**
 * Tracks the effects of a timeline's commands on a cluster. It is used to check a timeline before the
 * run, and to find the faults that remain after the run.
 */
import {
  resolveRack,
  smallestZone,
  type PlacedNode as WeightedNode,
} from '../../../core/config/zones.ts';
import {
  type PlacedNode,
  splitNames,
  Topology,
} from '../../../local-cluster/repl/node-selection.ts';
import { type ParsedCommand, parseDiskDelay } from '../../../local-cluster/repl/parse.ts';
import { parseJoinOptions, parseRack } from '../../../local-cluster/repl/plan-commands.ts';

export class ClusterState {
  /** The nodes that later commands may name. A node that is leaving still counts. */
  private readonly nodes: Map<string, PlacedNode>;
  readonly down = new Set<string>();
  readonly frozen = new Set<string>();
  readonly slowDisks = new Set<string>();
  hasNetworkFaults = false;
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
  apply(command: ParsedCommand, ids: readonly string[]): void {
    const name = actionOf(command);
    if (!this.isPlanOpen) this.membersBeforePlan = this.members;
    const [, argument = ''] = command.words;
    for (const [index, id] of newIdsOf(command).entries()) {
      const { rack } = name === 'join' ? parseJoinOptions(argument) : this.nodes.get(ids[index]!)!;
      this.add(id, rack);
    }
    for (const id of ids) this.applyToNode(name, id, argument);
    if (isRingChange(command) || name === 'commit') this.hasRingChange = true;
    if (['partition', 'isolate', 'link'].includes(name)) this.hasNetworkFaults = true;
    else if (name === 'heal') this.hasNetworkFaults = false;
    else if (name === 'pause') this.isRingChangePaused = true;
    else if (name === 'resume' || name === 'cancel') this.isRingChangePaused = false;
    else if (name === 'plan' || name === 'commit') this.isPlanOpen = name === 'plan';
  }

  private rackNamed(name: string | null): string | null {
    return resolveRack(name, [...this.members, ...this.membersBeforePlan]);
  }

  private add(id: string, given: string | null | undefined): void {
    const rack = given === undefined ? smallestZone(this.members) : this.rackNamed(given);
    this.nodes.set(id, { id, rack, isLeaving: false });
    this.down.delete(id);
    this.slowDisks.delete(id);
  }

  private applyToNode(name: string, id: string, argument: string): void {
    const update = (change: Partial<PlacedNode>) =>
      this.nodes.set(id, { ...this.nodes.get(id)!, ...change });
    if (['kill', 'wipe', 'restart', 'thaw'].includes(name)) this.frozen.delete(id);
    if (name === 'kill' || name === 'wipe') this.down.add(id);
    else if (name === 'restart') this.down.delete(id);
    else if (name === 'freeze') this.frozen.add(id);
    else if (name === 'slow-disk' && parseDiskDelay(argument) > 0) this.slowDisks.add(id);
    else if (name === 'slow-disk') this.slowDisks.delete(id);
    else if (name === 'leave' || name === 'replace') update({ isLeaving: true });
    else if (name === 'remove') update({ isLeaving: true, rack: null });
    else if (name === 'rack') update({ rack: this.rackNamed(parseRack(argument)) });
  }
}

/** Returns the name of a command, except that `pause NODE` is `freeze` and `resume NODE` is `thaw`. */
export function actionOf({ name, words }: ParsedCommand): string {
  if (words.length !== 1) return name;
  return name === 'pause' ? 'freeze' : name === 'resume' ? 'thaw' : name;
}

export function isRingChange({ name }: ParsedCommand): boolean {
  return ['join', 'leave', 'replace', 'remove', 'weight', 'rack'].includes(name);
}

/**
 * Returns the existing nodes whose state a command changes.
 * @throws {InputError} if the command names an unknown node or zone
 */
export function selectedIdsOf(command: ParsedCommand, topology: Topology): string[] {
  const [name, nodes] = [actionOf(command), command.words[0]!];
  if (['leave', 'replace', 'weight', 'rack'].includes(name)) return topology.selectStaying(nodes);
  const hasNodes = ['kill', 'restart', 'wipe', 'freeze', 'thaw', 'slow-disk', 'remove'].includes(
    name,
  );
  return hasNodes ? topology.select(nodes) : [];
}

/** Returns the IDs of the nodes that `join` or `replace` adds. */
export function newIdsOf({ name, words }: ParsedCommand): string[] {
  if (name === 'join') return splitNames(words[0]!);
  return name === 'replace' ? splitNames(words[1]!) : [];
}
