/**
 * A client's knowledge of the links between nodes. The host sends every network command to its
 * clients, so they know about a partition before any failure detector does.
 */
import type { ActorAddress } from '../core/base/address.ts';
import { NetworkFaults } from '../core/network/faults.ts';
import type { NetworkCommand } from '../core/network/rules.ts';

/** The time that failure detectors get to notice that the links have changed. */
const RECONNECT_MS = 5000;

export class KnownLinks {
  private readonly faults = new NetworkFaults(0);
  private changedMs = Number.NEGATIVE_INFINITY;

  apply(commands: readonly NetworkCommand[], nowMs: number): void {
    for (const command of commands) this.faults.execute(command);
    this.changedMs = nowMs;
  }

  get hasFaults(): boolean {
    return this.faults.hasAny;
  }

  /** True if the links have changed so recently that nodes may consider reachable peers down. */
  mayBeReconnecting(nowMs: number): boolean {
    return nowMs - this.changedMs < RECONNECT_MS;
  }

  /** Returns those of `nodes` with which `source` can exchange messages in both directions. */
  reachedFrom(source: ActorAddress, nodes: readonly ActorAddress[]): readonly ActorAddress[] {
    if (!this.faults.hasAny) return nodes;
    return nodes.filter((node) => this.areConnected(source, node));
  }

  areConnected(one: ActorAddress, other: ActorAddress): boolean {
    return (
      !this.faults.hasAny ||
      one === other ||
      (this.delivers(one, other) && this.delivers(other, one))
    );
  }

  /**
   * Returns true if the client knows of faults, and none affects a link between these nodes. Without
   * any known fault, the host's notice of one may still be in flight.
   */
  hasFaultsOnlyOutside(nodes: readonly ActorAddress[]): boolean {
    const { faults } = this;
    const isAffected = (source: ActorAddress) =>
      nodes.some((target) => target !== source && faults.affects(source, target));
    return faults.hasAny && !nodes.some(isAffected);
  }

  /** Returns true if a fault or rule may apply to a message between two nodes, in either direction. */
  isAffected(one: ActorAddress, other: ActorAddress): boolean {
    return one !== other && (this.faults.affects(one, other) || this.faults.affects(other, one));
  }

  /** Returns the latency that faults add to a round trip between two nodes. */
  roundTripMs(one: ActorAddress, other: ActorAddress): number {
    return this.faults.hasAny ? this.latencyMs(one, other) + this.latencyMs(other, one) : 0;
  }

  private delivers(source: ActorAddress, target: ActorAddress): boolean {
    const link = this.faults.linkBetween(source, target);
    return !this.faults.isDisconnected(link) && this.faults.settingsOf(link)?.loss !== 1;
  }

  private latencyMs(source: ActorAddress, target: ActorAddress): number {
    return this.faults.settingsOf(this.faults.linkBetween(source, target))?.latencyMs ?? 0;
  }
}
