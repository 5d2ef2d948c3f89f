/**
 * Membership changes under load (Dynamo §4.8.1): members join, leave, change their weight or are
 * forcibly removed. The nemesis also acts as the administrator. It resubmits changes that were
 * lost, and shuts down nodes that have left the ring.
 */

import type { ActorAddress } from '../../../core/base/address.ts';
import { describeAddress, describeChange } from '../../../core/protocol/describe.ts';
import { addressIn, type ChangeRequest } from '../../../core/ring/ring-change.ts';
import { plannedDiskOf } from '../plan/disks.ts';
import type { FaultKind } from '../plan/plan.ts';
import { memberCountMaxOf, memberCountMinOf } from '../plan/resize.ts';
import { plannedZoneOf } from '../plan/zones.ts';
import { hasLostKey } from '../world/stored-keys.ts';
import type { FaultScope } from './fault-scope.ts';
import { acceptLostGaps } from './salvage-faults.ts';

const ringKinds: ReadonlySet<FaultKind> = new Set(['join', 'leave', 'reweigh', 'remove']);

/**
 * Returns true if this kind of fault is a membership change, which moves partitions between nodes.
 */
export function isRingKind(kind: FaultKind): boolean {
  return ringKinds.has(kind);
}

/**
 * The maximum number of membership changes per run. Each is slow to simulate, and a user's workload
 * may run for hours of virtual time.
 */
const CHANGE_COUNT_MAX = 100;
const CHANGE_TIMEOUT_MS = 1000;

export class RingFaults {
  private readonly scope: FaultScope;
  /** The membership changes that no member has confirmed yet, by ID. */
  private readonly pending = new Map<number, ChangeRequest>();
  private readonly inFlight = new Set<number>();
  /**
   * The request with which each node joined or was removed. The requests are kept so that they can
   * be submitted again. A member can confirm a change and then be lost before it gossips the
   * change.
   */
  private readonly joined = new Map<ActorAddress, ChangeRequest>();
  private readonly removed = new Map<ActorAddress, ChangeRequest>();
  private readonly leaving = new Set<ActorAddress>();
  changeCount = 0;

  constructor(scope: FaultScope) {
    this.scope = scope;
  }

  /** The current members that have not been asked to leave. */
  private get members(): readonly ActorAddress[] {
    const { ring, nodes } = this.scope.world;
    return ring.members
      .map(({ address }) => address)
      .filter((address) => nodes.includes(address) && !this.leaving.has(address));
  }

  /** True if the run has reached its limit of membership changes. */
  get isExhausted(): boolean {
    return this.changeCount >= CHANGE_COUNT_MAX;
  }

  join(): void {
    for (let count = this.drawNodeCount(); count > 0; count--) this.joinOne(count);
  }

  leave(): void {
    for (let count = this.drawNodeCount(); count > 0; count--) this.leaveOne();
  }

  /** Majorities of sizes that differ by one always overlap, so resizing takes larger steps too. */
  private drawNodeCount(): number {
    const { plan, random } = this.scope;
    return plan.resize === true ? 1 + random.int(4) : 1;
  }

  private joinOne(number: number): void {
    const { world, random } = this.scope;
    if (world.nodes.length >= memberCountMaxOf(this.scope.plan)) return;
    const id = `m${world.stepCount}${number === 1 ? '' : `-${number}`}`;
    const address = world.addNode(id);
    const weight = random.pick([1, 1, 2, 0.5]);
    const rack = this.rackOf(address);
    if (rack !== null) world.setZone(address, rack);
    const request: ChangeRequest = { type: 'join', member: { address, id, weight, rack } };
    this.joined.set(address, request);
    this.submit('join', request);
  }

  private leaveOne(): void {
    const { members, scope } = this;
    if (members.length <= memberCountMinOf(scope.plan)) return;
    const address = scope.random.pick(members);
    this.leaving.add(address);
    this.submit('leave', { type: 'leave', address });
  }

  reweigh(): void {
    const { members, scope } = this;
    if (members.length === 0) return;
    const address = scope.random.pick(members);
    this.submit('reweigh', {
      type: 'adjust',
      address,
      weight: scope.random.pick([0.5, 1, 2, 4]),
      rack: this.rackOf(address) ?? scope.random.pick([null, null, 'x', 'y', 'z']),
    });
  }

  /** Permanently destroys a random node with its disk, and asks the cluster to remove it. */
  remove(): void {
    const { members, scope } = this;
    const { model, world, random } = scope;
    const candidates = members.filter((node) => model.mayDegrade(node));
    if (candidates.length === 0 || members.length <= memberCountMinOf(scope.plan)) return;
    const address = random.pick(candidates);
    model.recordDegraded(address);
    if (!scope.plan.isWithinModel) model.recordAcceptedLoss();
    world.retireNode(address);
    const request: ChangeRequest = { type: 'remove', address };
    this.removed.set(address, request);
    this.submit('remove', request);
  }

  private rackOf(address: ActorAddress): string | null {
    const { plan } = this.scope;
    return plannedDiskOf(plan, address) ?? plannedZoneOf(plan, address);
  }

  private submit(kind: FaultKind, request: ChangeRequest): void {
    this.changeCount++;
    this.scope.recordFault(kind, describeChange(request));
    this.pending.set(1 + this.scope.random.uint32(), request);
    this.sendPending();
  }

  /**
   * Sends every unconfirmed change that is not already in flight. A retry has the same ID, so it is
   * idempotent.
   */
  private sendPending(): void {
    const { world } = this.scope;
    const settings = { timeoutMs: CHANGE_TIMEOUT_MS, signal: null };
    for (const [id, request] of this.pending) {
      if (this.inFlight.has(id)) continue;
      this.inFlight.add(id);
      const onEnded = () => this.inFlight.delete(id);
      world.clients.at(-1)!.startChangeRing(
        [{ id, request }],
        settings,
        () => {
          onEnded();
          this.pending.delete(id);
        },
        onEnded,
      );
    }
  }

  /** True if a membership change was submitted and no member has confirmed it yet. */
  get hasPendingChange(): boolean {
    return this.pending.size > 0;
  }

  /**
   * Acts as the administrator: retries pending changes and shuts down nodes that have left the
   * ring.
   * @returns `true` if no membership change is in progress
   */
  advance(): boolean {
    const { world, log } = this.scope;
    this.sendPending();
    for (const node of world.nodes) {
      if (!world.isUp(node)) continue;
      this.acceptLostKeys(node);
      acceptLostGaps(this.scope, node);
      if (!world.node(node).gossip.hasDeparted) continue;
      log(`nemesis: ${describeAddress(node)} has left the ring`);
      world.retireNode(node);
    }
    return !this.resendLost() && this.pending.size === 0 && this.isSettled;
  }

  /**
   * Unblocks the partitions in which a key has no intact replica left. A real administrator would
   * overwrite such keys, but that would hide them from the checkers. The nodes must repair all other
   * corrupt records themselves before the change can finish.
   */
  private acceptLostKeys(node: ActorAddress): void {
    const { world, model, log } = this.scope;
    const { fill, handover } = world.node(node);
    for (const guard of [fill, handover]) {
      for (const partition of guard.blocked) {
        if (!hasLostKey(world, partition)) continue;
        log(`nemesis: ${describeAddress(node)} gives up the lost keys of partition ${partition}`);
        model.recordAcceptedLoss();
        guard.acceptLoss(partition);
      }
    }
  }

  /** True if all members are up and use the latest ring, and none of them is leaving. */
  private get isSettled(): boolean {
    const { world } = this.scope;
    const { epoch, members } = world.ring;
    const isSettled = (node: ActorAddress) =>
      world.isUp(node) &&
      world.node(node).gossip.isSettled &&
      world.node(node).ring.ring.epoch === epoch;
    return members.every(({ weight }) => weight > 0) && world.nodes.every(isSettled);
  }

  /**
   * Resubmits the joins and removals that no remaining node knows about.
   * @returns `false` if there were none
   */
  private resendLost(): boolean {
    const { world } = this.scope;
    const { ring, nodes } = world;
    if (this.pending.size > 0 || !nodes.every((node) => world.isUp(node))) return false;
    const isMember = (address: ActorAddress) =>
      ring.members.some((member) => member.address === address);
    const waiting = nodes.flatMap((node) => world.node(node).gossip.record.state.changes);
    const isKnown = ({ type }: ChangeRequest, node: ActorAddress) =>
      waiting.some(({ request }) => request.type === type && addressIn(request) === node);
    const hasLeft = (node: ActorAddress) => world.node(node).gossip.isDeparting;
    const lost = [
      ...[...this.joined].filter(
        ([node]) => nodes.includes(node) && !isMember(node) && !hasLeft(node),
      ),
      ...[...this.removed].filter(([node]) => isMember(node)),
    ].filter(([node, request]) => !isKnown(request, node));
    for (const [, request] of lost) this.pending.set(1 + this.scope.random.uint32(), request);
    this.sendPending();
    return lost.length > 0;
  }
}
