/**
 * Chooses the nodes that a get or scan queries. Replica nodes come first, balanced by load, and
 * fallback nodes replace those that are down. A method returns `false` if it found no node to query.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import {
  addFallback,
  markSent,
  quorumOutcome,
  ReplyState,
} from '../../../lib/core/protocol/quorum.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import {
  countInFlight,
  lacksReachableNodes,
  nextFallback,
  nodeAt,
  unqueriedOwners,
} from '../node-selection.ts';
import type { RequestServices } from '../request-services.ts';
import type { CoordinatedRead } from './coordinated-read.ts';
import { preferSecondDisk } from './disk-rules.ts';

/** Queries the node in one slot of a read's quorum tally. */
export interface ReplicaReader<Read> {
  /** Reads this node's own data, and counts the result as its reply. */
  readLocally(context: Context, read: Read, slot: number): void;
  sendRequest(context: Context, read: Read, node: ActorAddress, slot: number): void;
}

export class ReadTargets<Read extends CoordinatedRead> {
  private readonly shared: RequestServices;
  private readonly reader: ReplicaReader<Read>;

  constructor(shared: RequestServices, reader: ReplicaReader<Read>) {
    this.shared = shared;
    this.reader = reader;
  }

  /** Reads the local replica if this node is a replica node. */
  querySelf(context: Context, read: Read): boolean {
    const slot = read.owners.indexOf(context.self);
    if (slot >= 0) this.query(context, read, slot);
    return slot >= 0;
  }

  /** Queries more nodes until the quorum is reachable or no node is left. */
  queryForQuorum(context: Context, read: Read): void {
    const { tally } = read.core;
    while (quorumOutcome(tally) === 'short') {
      const ownersLeft = tally.primariesSucceeded + tally.primariesOutstanding;
      const isQueried =
        ownersLeft < tally.primariesNeeded
          ? this.queryOwner(context, read)
          : this.queryNext(context, read);
      if (!isQueried) return;
    }
  }

  /** Queries more nodes without the usual wait if the quorum depends on nodes that are unreachable. */
  replaceUnreachable(context: Context, read: Read): void {
    const { peers } = this.shared;
    if (peers.unreachable.isEmpty) return;
    const { tally } = read.core;
    while (lacksReachableNodes(peers, read, tally)) {
      if (this.queryOwner(context, read)) continue;
      if (read.isStrict) return;
      const lostCount = countInFlight(read, tally, (node) => peers.unreachable.has(node));
      if (read.fallbacks.length >= read.fallbackCountMax + lostCount) return;
      if (!this.queryFallback(context, read, false)) return;
    }
  }

  /** Queries the best remaining node. */
  queryNext(context: Context, read: Read): boolean {
    if (this.queryOwner(context, read)) return true;
    return read.fallbacks.length < read.fallbackCountMax && this.queryFallback(context, read);
  }

  /** Queries all replica nodes that have not been queried yet and are not down. */
  queryRemainingOwners(context: Context, read: Read): boolean {
    if (!this.queryOwner(context, read)) return false;
    while (this.queryOwner(context, read));
    return true;
  }

  /**
   * Queries the less loaded of two random replica nodes that have not been queried yet. Slow nodes
   * are used only if no other is left.
   */
  private queryOwner(context: Context, read: Read): boolean {
    const { peers, load, needsOtherThread } = this.shared;
    const { nowMs, probe, random } = context;
    const { owners, core, queriesAll } = read;
    const unqueried = unqueriedOwners(this.shared, owners, core.tally, nowMs, queriesAll);
    const candidates = peers.withoutSlow(preferSecondDisk(this.shared, read, unqueried), nowMs);
    if (candidates.length === 0) return false;
    const node =
      read.ignoresLoad || probe.buggify('coordinator: ignore the load')
        ? candidates[0]!
        : (probe.choose?.(candidates) ?? load.choose(candidates, random, needsOtherThread));
    this.query(context, read, owners.indexOf(node));
    return true;
  }

  private queryFallback(context: Context, read: Read, mayBeUnreachable = true): boolean {
    const { peers, ring } = this.shared;
    // The fallbacks come from the current ring, which may have changed since the read began.
    const candidates = ring
      .readFallbacks(read.partition, read.message.replicationFactor)
      .filter((candidate) => !read.owners.includes(candidate));
    const node = nextFallback(peers, candidates, read.fallbacks, mayBeUnreachable);
    if (node === null) return false;
    context.probe.sometimes('coordinator: a read queries a fallback', true);
    this.queryAsFallback(context, read, node);
    return true;
  }

  queryAsFallback(context: Context, read: Read, node: ActorAddress): void {
    assert(
      !read.isStrict || read.isSearching,
      'a strict read queries fallback nodes only for its session',
    );
    assert(
      !read.owners.includes(node) && !read.fallbacks.includes(node),
      'a node counts only once toward a read quorum',
    );
    read.fallbacks = [...read.fallbacks, node];
    const slot = addFallback(read.core.tally);
    assert(
      nodeAt(read, slot) === node,
      'the fallback nodes of a read match the slots of its tally',
    );
    this.query(context, read, slot);
  }

  /** Queries a fallback node in place of a replica node that is unresponsive but not yet down. */
  queryForUnresponsive(context: Context, read: Read): boolean {
    const { isStrict, owners, fallbacks, core, isSearching } = read;
    if (isStrict || isSearching) return false;
    const isUnresponsive = (owner: ActorAddress, slot: number) =>
      core.tally.states[slot] === ReplyState.inFlight &&
      this.shared.peers.isUnresponsive(owner, context.nowMs);
    if (owners.filter(isUnresponsive).length <= fallbacks.length) return false;
    return this.queryFallback(context, read);
  }

  /** Queries another fallback node if one was marked down before it replied. */
  replaceDownFallback(context: Context, read: Read): void {
    const isDownFallback = (node: ActorAddress, slot: number) =>
      slot >= read.owners.length && this.shared.peers.isDown(node);
    if (countInFlight(read, read.core.tally, isDownFallback) > 0) this.queryFallback(context, read);
  }

  /** Resends the request to the nodes that have not replied, in case a message was lost. */
  resend(context: Context, read: Read): void {
    for (const [slot, state] of read.core.tally.states.entries()) {
      if (state !== ReplyState.inFlight) continue;
      context.probe.sometimes('coordinator: a replica read is resent', true);
      this.send(context, read, slot);
    }
  }

  private query(context: Context, read: Read, slot: number): void {
    markSent(read.core.tally, slot);
    this.send(context, read, slot);
  }

  private send(context: Context, read: Read, slot: number): void {
    assert(read.state === 'unanswered', 'a read queries no node after its response');
    const node = nodeAt(read, slot);
    if (node === context.self) return this.reader.readLocally(context, read, slot);
    read.sentMs = context.nowMs;
    read.roundTripMs = Math.max(read.roundTripMs, this.shared.zones.roundTripTo(node));
    this.reader.sendRequest(context, read, node, slot);
  }
}
