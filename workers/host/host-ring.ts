/**
 * The host's role in membership changes: it starts joining nodes, removes nodes that have left, and
 * saves the membership in `cluster.json`. The nodes alone decide on the new ring (Dynamo §4.8).
 */
import { type ActorAddress, NODE_COUNT_MAX, nodeAddress } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import { queueMicrotask } from '../../lib/core/base/time.ts';
import { problemOf, RingletError } from '../../lib/core/errors.ts';
import type { MembershipState } from '../../lib/core/ring/membership.ts';
import { decodeMembershipState } from '../../lib/core/ring/membership-codec.ts';
import { memberAt, type Ring, type RingMember } from '../../lib/core/ring/ring.ts';
import {
  addressIn,
  compareChanges,
  joiningMembers,
  type RingChange,
  withoutDuplicates,
} from '../../lib/core/ring/ring-change.ts';
import type { ClusterMembers } from '../storage/directory/cluster-file.ts';
import type { ThreadNotice } from '../transport/thread-messages.ts';
import type { HostParts } from './host-state.ts';
import type { NodeSupervisor } from './node-supervisor.ts';

interface HostRingOptions extends HostParts {
  /** The membership that is known before any node has started. */
  readonly membership: MembershipState;
  readonly threadCount: number;
  readonly supervisor: NodeSupervisor;
  /** Called after a node was added, before it starts. */
  readonly onNode: (address: ActorAddress, threadIndex: number) => void;
  /** Called with all members, including joining ones, whenever they may have changed. */
  readonly onMembers: (members: readonly RingMember[]) => void;
  /** Called with each ring that has a higher epoch than the previous one. */
  readonly onRing: (ring: Ring) => void;
}

export class HostRing {
  private readonly options: HostRingOptions;
  /** The latest membership that any node has reported. */
  latest: MembershipState;
  areTransfersPaused = false;
  /** The lowest address that no node has ever had. */
  nextAddress: number;
  private readonly listeners = new Set<() => void>();
  /** The nodes that {@link addMissingNodes} has tried to start. */
  private readonly readded = new Set<ActorAddress>();

  constructor(options: HostRingOptions) {
    this.options = options;
    this.latest = options.membership;
    this.nextAddress = options.directory.found.nextAddress;
  }

  /**
   * True if all running nodes use the latest ring and no data is left to move (see
   * `RingHost.isRingAtRest`).
   */
  get isAtRest(): boolean {
    const { epoch } = this.latest.ring;
    return this.options.nodes.every(
      ({ state, isRetiring, ringEpoch, isAtRest }) =>
        !isRetiring && (state !== 'up' || (ringEpoch === epoch && isAtRest)),
    );
  }

  /**
   * Starts a new node on the thread with the fewest nodes. The node becomes a member only after the
   * other members agree.
   */
  async addNode(member: RingMember, folder?: string): Promise<void> {
    const { phase, nodes, directory, threads, threadCount, supervisor, onNode } = this.options;
    phase.checkNotClosed();
    const { address, id } = member;
    assert(nodes.find(address) === undefined, 'the address is free');
    await directory.directories.addNode({ ...member, ...(folder !== undefined && { folder }) });
    phase.checkNotClosed();
    const threadIndex = nodes.chooseThread(threadCount, directory.directories.reports, id);
    // Files that an earlier node with this ID left behind must not be used by the new node.
    directory.setAside(id);
    nodes.add(address, id, threadIndex);
    this.nextAddress = Math.max(this.nextAddress, address + 1);
    try {
      await this.save([member]);
      await directory.directories.saved();
      phase.checkNotClosed();
      onNode(address, threadIndex);
      void threads.notifyAll('setNodeCount', nodes.count);
      await threads.notifyAll('assignNode', address, threadIndex);
      await supervisor.start(address, 'some');
    } catch (error) {
      if (phase.current !== 'closed') await this.retire(address, 'departed');
      throw error;
    }
  }

  /**
   * Stops a node permanently. The files of a `departed` node are deleted, because it has handed
   * over all its data. The files of a `removed` node are renamed and kept.
   */
  async retire(address: ActorAddress, outcome: 'departed' | 'removed'): Promise<void> {
    const { phase, nodes, threads, supervisor, directory, onEvent } = this.options;
    const node = nodes.find(address);
    if (node === undefined || node.isRetiring) return;
    nodes.markRetiring(node);
    await supervisor.kill(address, outcome === 'removed' ? 'removed' : 'has left');
    if (outcome === 'removed') await supervisor.giveUpStore(address, outcome);
    else await supervisor.notifyThread('forgetNode', address);
    await threads.settled(node.threadIndex);
    // If the cluster has closed, the files are removed when it is next opened.
    if (phase.current === 'closed') return;
    try {
      if (outcome === 'removed') directory.setAside(node.id);
      else directory.removeFiles(node.id);
    } catch (error) {
      const reason = `the node has left the cluster, but its files could not be removed: ${problemOf(error)}`;
      onEvent({ type: 'down', member: address, reason });
    }
    nodes.remove(address);
    void threads.notifyAll('setNodeCount', nodes.count);
    directory.directories.removeNode(node.id);
    void this.saveIfPossible();
    this.onChanged();
  }

  /**
   * True if all other running members use a ring without this node, so that none of them waits for
   * it.
   */
  private isDroppedByAll(address: ActorAddress): boolean {
    const { ring } = this.latest;
    return ring.members.every((member) => {
      const other = this.options.nodes.find(member.address);
      return member.address === address || other?.state !== 'up' || other.ringEpoch >= ring.epoch;
    });
  }

  onNotice(notice: Extract<ThreadNotice, { type: 'ring' }>): void {
    const state = decodeMembershipState(notice.state);
    const node = this.options.nodes.get(notice.address);
    const wasAtRest = this.isAtRest;
    node.ringEpoch = state.ring.epoch;
    node.isAtRest = notice.isAtRest;
    this.learn(state);
    if (this.options.phase.current === 'open' && this.isAtRest !== wasAtRest) this.callListeners();
  }

  learn(state: MembershipState): void {
    if (this.options.phase.current === 'closed') return;
    const before = this.latest;
    this.latest = learnState(before, state);
    const { ring, changes } = this.latest;
    const isLater = ring.epoch > before.ring.epoch;
    // Every node reports the same state, and only the first report concerns the listeners.
    if (!isLater && changes.length <= before.changes.length) return this.retireFormerMembers();
    void this.saveIfPossible();
    if (isLater) this.options.onRing(ring);
    this.onChanged();
  }

  /**
   * Permanently stops the nodes that have left the cluster, and notifies the listeners. Called when
   * the ring or a node's state has changed.
   */
  onChanged(): void {
    this.retireFormerMembers();
    if (this.options.phase.current !== 'open') return;
    this.addMissingNodes();
    this.callListeners();
  }

  /** A join can reach the members after a failover, when this host has discarded the node that the previous one started. */
  private addMissingNodes(): void {
    const { latest, readded, options } = this;
    for (const member of joiningMembers(latest.changes)) {
      const { address, id } = member;
      const exists = options.nodes.entries.some(([own, node]) => own === address || node.id === id);
      if (exists || readded.has(address) || membershipOutcome(latest, address) !== null) continue;
      readded.add(address);
      this.addNode(member).catch((error: unknown) =>
        options.onEvent({ type: 'down', member: address, reason: problemOf(error as Error) }),
      );
    }
  }

  private retireFormerMembers(): void {
    const { phase, nodes } = this.options;
    if (phase.current !== 'open') return;
    for (const { request } of [...this.latest.history, ...this.latest.changes]) {
      const address = addressIn(request);
      if (address === null || nodes.find(address)?.isRetiring !== false) continue;
      const outcome = membershipOutcome(this.latest, address);
      if (outcome === 'removed' || (outcome === 'departed' && this.isDroppedByAll(address))) {
        this.retire(address, outcome);
      }
    }
  }

  /**
   * Returns the members to store in `cluster.json`. @param joining Nodes that are about to request
   * membership.
   */
  savedMembers(joining: readonly RingMember[] = []): ClusterMembers {
    const { ring, changes } = this.latest;
    const known = new Map(
      [...joining, ...joiningMembers(changes), ...ring.members].map((m) => [m.address, m]),
    );
    const members = this.options.nodes.entries.map(
      ([address, { id }]) => known.get(address) ?? { address, id, weight: 1, rack: null },
    );
    const { nextAddress, latest: membership } = this;
    return { members, nextAddress, membership };
  }

  private save(joining: readonly RingMember[] = []): Promise<void> {
    const saved = this.savedMembers(joining);
    this.options.onMembers(saved.members);
    return this.options.directory.saveMembers(saved);
  }

  private async saveIfPossible(): Promise<void> {
    try {
      await this.save();
    } catch {
      // The write fails if the disk is full. That is safe, because the nodes' stores also have the
      // membership, and the next change rewrites the file.
    }
  }

  get listenerCount(): number {
    return this.listeners.size;
  }

  /**
   * Subscribes to changes of the ring and of the nodes' states. Returns a function that
   * unsubscribes.
   */
  listen(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => {
      this.listeners.delete(listener);
    };
  }

  callListeners(): void {
    for (const listener of this.listeners) queueMicrotask(listener);
  }
}

/** The addresses that a host has given to nodes. */
export interface UsedAddresses {
  readonly current: readonly ActorAddress[];
  /** The lowest address that no node has ever had. */
  readonly nextAddress: number;
}

/** Returns addresses for joining nodes, preferring those that were never used. */
export function findFreeAddresses(
  { current, nextAddress }: UsedAddresses,
  { ring, changes, history }: MembershipState,
  count: number,
): ActorAddress[] {
  const fresh = Array.from(
    { length: NODE_COUNT_MAX - nextAddress },
    (_, index) => nextAddress + index,
  );
  const used = new Set<number>([...current, ...ring.members.map(({ address }) => address)]);
  // An address in the membership history is not reused. A new node at that address would take the
  // old node's departure for its own, and would reject all requests.
  for (const { request } of [...changes, ...history]) {
    if ('address' in request) used.add(request.address);
  }
  const again = Array.from({ length: nextAddress }, (_, index) => index);
  const free = [...fresh, ...again.filter((index) => !used.has(index))];
  if (free.length >= count) return free.slice(0, count).map(nodeAddress);
  throw new RingletError(
    'RINGLET_RING_CHANGE',
    `A cluster cannot have more than ${NODE_COUNT_MAX} nodes`,
    { advice: 'Add fewer nodes, or let some nodes leave first.' },
  );
}

/**
 * Derives from the membership whether a node stays, and what happens to its files.
 *
 * - `departed`: The node has handed over its records and left, or was never admitted.
 * - `removed`: The node was removed permanently, together with its records.
 * - `null`: The node stays, or its join has not been requested yet.
 */
function membershipOutcome(
  { ring, changes, history }: MembershipState,
  address: ActorAddress,
): 'departed' | 'removed' | null {
  const isRemoval = ({ request }: RingChange) =>
    request.type === 'remove' && request.address === address;
  if (changes.some(isRemoval)) return 'removed';
  if (memberAt(ring.members, address) !== undefined) return null;
  if (history.some(isRemoval)) return 'removed';
  if (changes.some((change) => isJoin(change, address))) return null;
  const isPast = (change: RingChange) =>
    isJoin(change, address) ||
    (change.request.type === 'depart' && change.request.address === address);
  return history.some(isPast) ? 'departed' : null;
}

/** True if the membership has this node as a member, as a joining node or as a former member. */
export function isKnownToMembers(state: MembershipState, address: ActorAddress): boolean {
  return (
    memberAt(state.ring.members, address) !== undefined ||
    state.changes.some((change) => isJoin(change, address)) ||
    membershipOutcome(state, address) !== null
  );
}

/**
 * Merges the membership that a member has reported into the known membership.
 *
 * If both have the same ring, their changes are combined, because each side may know a change that
 * the other lacks. If the member has a later ring, its changes replace the known ones. A known
 * change may be obsolete then: it is lost if the only member that knew it is lost.
 */
export function learnState(known: MembershipState, state: MembershipState): MembershipState {
  const difference = state.ring.epoch - known.ring.epoch;
  if (difference < 0) return known;
  const others = difference > 0 ? [] : known.changes;
  const changes = withoutDuplicates([...state.changes, ...others].sort(compareChanges));
  return { ...state, changes };
}

function isJoin({ request }: RingChange, address: ActorAddress): boolean {
  return request.type === 'join' && request.member.address === address;
}
