/**
 * Resolves the node arguments of REPL commands and timeline events, such as `a`, `zone-1` and
 * `a,zone-2`, to node IDs.
 *
 * Invariants: a node ID takes precedence over a zone of the same name. A command resolves all of its
 * arguments before it acts, so an unknown name changes nothing.
 */
import { show } from '../core/base/check.ts';
import { InputError } from '../core/base/input-error.ts';
import { shortList } from '../core/base/short-list.ts';
import { suggestion } from '../core/base/suggestion.ts';
import { isZone, zonesOf } from '../core/config/zones.ts';
import type { ClusterRingMember } from '../simulator.ts';

/** The names of nodes and zones. */
export type Names = readonly string[];

export interface PlacedNode {
  readonly id: string;
  readonly rack: string | null;
  readonly isLeaving: boolean;
}

/** The part of a real or simulated cluster that says which nodes it has, and in which racks. */
export interface RingSource {
  readonly nodeIds: readonly string[];
  ring(): { readonly members: readonly Pick<ClusterRingMember, 'id' | 'status' | 'rack'>[] };
}

/** The names that select nodes at one moment. */
export class Topology {
  readonly nodeIds: readonly string[];
  /** The nodes of each zone. A node that is leaving is still there, so faults affect it. */
  readonly zones: ReadonlyMap<string, readonly string[]>;
  private readonly nodes: readonly PlacedNode[];
  private readonly when: string;

  /** @param when Qualifies the error for an unknown name, as in ` at that time`. */
  constructor(nodes: readonly PlacedNode[], when = '') {
    this.nodes = nodes;
    this.when = when;
    this.nodeIds = nodes.map(({ id }) => id);
    const weighted = nodes.map((node) => ({ ...node, weight: 1 }));
    // A node outside the zones must not hide the zones of the other nodes.
    this.zones = zonesOf(weighted.filter((node) => isZone(node.rack)));
  }

  /** All node IDs and zone names. */
  get names(): string[] {
    return [...new Set([...this.nodeIds, ...this.zones.keys()])];
  }

  /**
   * Resolves nodes and zones, which may be separated by commas. The result is not empty and has no duplicates.
   * @throws {InputError} if a name is unknown
   */
  select(names: Names | string): string[] {
    const list = typeof names === 'string' ? splitNames(names) : names;
    return [...new Set(list.flatMap((name) => this.nodesNamed(name)))];
  }

  /**
   * Like {@link select}, but omits the nodes of a zone that are leaving, because a new weight or rack
   * would cancel their departure.
   */
  selectStaying(text: string): string[] {
    const named = splitNames(text);
    const isLeaving = (id: string) => this.nodes.some((node) => node.id === id && node.isLeaving);
    const ids = this.select(text).filter((id) => named.includes(id) || !isLeaving(id));
    if (ids.length === 0) throw new InputError(`All nodes of ${text} are already leaving.`);
    return ids;
  }

  /** Resolves the groups of `partition`. */
  selectGroups(lists: readonly Names[]): string[][] {
    const groups = lists.map((list) => this.select(list));
    const twice = groups.flat().find((id, index, all) => all.indexOf(id) !== index);
    if (twice === undefined) return groups;
    throw new InputError(`Node ${twice} appears twice. Put it in only one group.`);
  }

  /** Resolves the argument of `isolate`, which must leave a node on the other side. */
  selectIsolated(names: Names): string[] {
    const ids = this.select(names);
    if (ids.length < this.nodeIds.length) return ids;
    throw new InputError(
      'These are all nodes of the cluster, so there is nothing to isolate them from. To separate them from each other, use `partition`.',
    );
  }

  /** Resolves the arguments of `block` and `unblock`, which must name at least one link. */
  selectEnds(from: Names, to: Names): [sources: string[], targets: string[]] {
    const [sources, targets] = [this.select(from), this.select(to)];
    if (new Set([...sources, ...targets]).size > 1) return [sources, targets];
    throw new InputError(`Node ${sources[0]} has no link to itself. Name two different nodes.`);
  }

  /** Returns the link from each node of `from` to each other node of `to`. */
  selectLinks(from: Names, to: Names): (readonly [from: string, to: string])[] {
    const [sources, targets] = [this.select(from), this.select(to)];
    const links = sources.flatMap((source) => targets.map((id) => [source, id] as const));
    // A single link from a node to itself is kept, so that the network rejects it.
    return links.length === 1 ? links : links.filter(([source, id]) => source !== id);
  }

  /** @throws {InputError} if no node or zone has this name */
  private nodesNamed(name: string): readonly string[] {
    const ids = this.nodeIds.includes(name) ? [name] : this.zones.get(name);
    if (ids !== undefined) return ids;
    const zones = [...this.zones.keys()];
    const sentences = [
      `The cluster has no node ${zones.length > 0 ? 'or zone ' : ''}${show(name)}${this.when}.`,
      suggestion(name, this.nodeIds),
      `Its nodes are ${shortList(this.nodeIds)},`,
      zones.length > 0 ? `and its zones are ${shortList(zones)}.` : 'and it has no zones.',
    ];
    throw new InputError(sentences.filter((sentence) => sentence !== '').join(' '));
  }
}

/** Returns the current nodes of a cluster with their racks. A removed node is in no rack. */
export function placedNodesOf(target: RingSource): PlacedNode[] {
  const members = target.ring().members.filter(({ status }) => status !== 'removed');
  const byId = new Map(members.map((member) => [member.id, member]));
  return target.nodeIds.map((id) => {
    const member = byId.get(id);
    return { id, rack: member?.rack ?? null, isLeaving: member?.status === 'leaving' };
  });
}

export function topologyOf(target: RingSource): Topology {
  return new Topology(placedNodesOf(target));
}

/**
 * Splits a comma-separated list.
 * @throws {InputError} if a name is empty, or if names are separated by spaces
 */
export function splitNames(text: string): string[] {
  const names = text.split(',').map((name) => name.trim());
  if (names.every((name) => /^\S+$/.test(name))) return names;
  throw new InputError(
    `Invalid list of nodes ${show(text)}. Separate the names with commas and no spaces, as in a,b.`,
  );
}
