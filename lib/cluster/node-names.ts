/**
 * Nodes by id and by address. Nodes that have gone keep their names here, because events and
 * counters still mention them.
 */
import type { ActorAddress } from '../base/address.ts';
import { show } from '../base/check.ts';
import { suggestion } from '../base/suggestion.ts';
import { type ErrorCode, RingletError } from '../errors.ts';
import type { HostNode } from '../runtime/host.ts';

export class NodeNames {
  private readonly present: () => readonly HostNode[];
  /** Names by address, also of nodes that have gone. */
  private readonly known = new Map<ActorAddress, string>();

  constructor(present: () => readonly HostNode[]) {
    this.present = present;
  }

  get ids(): readonly string[] {
    return this.present().map(({ id }) => id);
  }

  /** One more than the greatest address of a present node. */
  get addressCount(): number {
    return Math.max(...this.present().map(({ address }) => address)) + 1;
  }

  /** @throws {RingletError} `code`, with the nearest name */
  addressOf(id: string, code: ErrorCode): ActorAddress {
    const node = this.present().find((candidate) => candidate.id === id);
    if (node !== undefined) return node.address;
    const hint = suggestion(id, this.ids);
    throw new RingletError(code, `there is no node ${show(id)}${hint}`);
  }

  /** The name of the node that has the address, or had it last. */
  idOf(address: ActorAddress): string {
    let id = this.known.get(address);
    if (id === undefined || this.present().some((node) => node.address === address)) {
      for (const node of this.present()) this.known.set(node.address, node.id);
      id = this.known.get(address);
    }
    return id ?? `#${address}`;
  }
}
