/**
 * Translates between node IDs and addresses. Removed nodes keep their entries, because events and
 * counters still refer to them.
 */
import type { ActorAddress } from '../core/base/address.ts';
import { show } from '../core/base/check.ts';
import { suggestion } from '../core/base/suggestion.ts';
import { type PlacedNode, zoneNamed, zonesOf } from '../core/config/zones.ts';
import { type ErrorCode, RingletError } from '../core/errors.ts';
import type { HostNode } from '../core/runtime/host.ts';

/** Translates between node ids and their numeric addresses. For internal use. */
export class NodeNames {
  private readonly present: () => readonly HostNode[];
  private readonly members: () => readonly PlacedNode[];
  /** The ID for each address, including those of removed nodes. */
  private readonly known = new Map<ActorAddress, string>();
  private addresses = new Map<string, ActorAddress>();
  /** The list from which both maps were last updated. A host replaces it when its nodes change. */
  private indexed: readonly HostNode[] = [];

  constructor(present: () => readonly HostNode[], members: () => readonly PlacedNode[]) {
    this.present = present;
    this.members = members;
  }

  /** The ids of the current nodes. */
  get ids(): readonly string[] {
    return this.present().map(({ id }) => id);
  }

  /** One more than the highest address of a current node. */
  get addressCount(): number {
    return Math.max(...this.present().map(({ address }) => address)) + 1;
  }

  /**
   * Returns the address of the node with this id.
   *
   * @throws {RingletError} `code` if the node does not exist.
   */
  addressOf(id: string, code: ErrorCode): ActorAddress {
    this.update();
    const address = this.addresses.get(id);
    if (address !== undefined) return address;
    throw unknownNodeError(code, id, this.ids, this.members());
  }

  /**
   * Returns the addresses of a node, or of the nodes in a zone.
   *
   * @throws {RingletError} `code` if neither exists.
   */
  addressesOf(name: string, code: ErrorCode): ActorAddress[] {
    return (this.zoneNamed(name) ?? [name]).map((id) => this.addressOf(id, code));
  }

  /** Returns the ids of a zone's nodes, or `null` if the name belongs to a node or is unknown. */
  zoneNamed(name: string): string[] | null {
    this.update();
    return this.addresses.has(name) ? null : zoneNamed(name, this.ids, this.members());
  }

  /** Returns the id of the node that has this address, or that had it last. */
  idOf(address: ActorAddress): string {
    this.update();
    return this.known.get(address) ?? `#${address}`;
  }

  private update(): void {
    const nodes = this.present();
    if (nodes === this.indexed) return;
    this.indexed = nodes;
    this.addresses = new Map(nodes.map(({ id, address }) => [id, address]));
    for (const { id, address } of nodes) this.known.set(address, id);
  }
}

/** Returns the error for a zone that is passed to an operation that needs a single node. */
export function zoneForNodeError(
  operation: string,
  zone: string,
  ids: readonly string[],
): RingletError {
  const problem = `${operation} needs a single node, but ${show(zone)} is a zone`;
  return new RingletError('RINGLET_NODE_UNKNOWN', problem, {
    advice: `Use one of its nodes: ${ids.join(', ')}.`,
  });
}

/** An error message lists at most this many node IDs, to stay readable. */
const IDS_LISTED_MAX = 6;

/** Returns the error for a node ID that is not in `ids`. */
export function unknownNodeError(
  code: ErrorCode,
  id: string,
  ids: readonly string[],
  members: readonly PlacedNode[] = [],
): RingletError {
  const zones = [...zonesOf(members).keys()];
  const orZone = zones.length === 0 ? '' : `a zone (${zones.join(', ')}) or `;
  const listed =
    ids.length > IDS_LISTED_MAX
      ? 'an id from `cluster.nodeIds`'
      : `one of these ids: ${ids.join(', ')}`;
  const advice = suggestion(id, [...zones, ...ids]) || `Use ${orZone}${listed}.`;
  return new RingletError(code, `The cluster has no node ${show(id)}`, { advice });
}
