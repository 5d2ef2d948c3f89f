/**
 * The membership protocol: a node's view of the ring, and how the members agree to switch to the
 * next ring (Dynamo §4.8.1, §4.9). There is no leader. Each member gossips its own progress, and a
 * ring takes effect once every member has confirmed it.
 *
 * A member knows the settled ring and a set of pending changes. These changes are its plan, and
 * applying them gives the planned ring. A member with a plan goes through three stages:
 *
 * 1. `writing`: Writes go to the replica nodes of both rings, and reads to those of the settled
 *    ring. Once all members are in this stage, the new replica nodes fetch the records that they
 *    lack.
 * 2. `ready`: The member has all the data that the planned ring assigns to it. From now on, it
 *    keeps this plan even if it learns of further changes.
 * 3. `reading`: All members are ready. Reads go to the replica nodes of the planned ring, and
 *    writes still go to those of both rings.
 *
 * When all members are reading, the planned ring becomes the settled ring, and nodes hand over the
 * partitions that they no longer replicate.
 *
 * Members never use incompatible rings, for two reasons:
 * - A member enters a stage only after all others have entered the previous one, so members are
 *   always in the same or adjacent stages. In either case, writes reach enough replica nodes of
 *   every ring that any member reads from.
 * - Until all members are ready for a plan, no member reads from its ring, so it can be abandoned
 *   for a larger plan. Once all are ready, all keep it. The settled rings of a cluster therefore
 *   form a single chain, numbered by epoch.
 *
 * Members do not wait for a removed member. A member that has lost its state may contradict
 * progress that others already relied on. They detect this and fall back to the larger plan.
 *
 * Invariants:
 * 1. Merging is idempotent and commutative, so delayed, duplicated and outdated messages are
 *    harmless.
 * 2. A member's announced progress is monotonic, ordered by epoch, then number of changes, then
 *    stage.
 */
import type { ActorAddress } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import { memoize } from '../base/memoize.ts';
import {
  addressesIn,
  groupsOf,
  hashOfGroup,
  type MemberSet,
  memberSetOf,
  type Progress,
  type ProgressGroup,
  ProgressTable,
  Stage,
} from './progress-table.ts';
import { memberAt, type Ring } from './ring.ts';
import {
  applyChanges,
  compareChanges,
  joiningMembers,
  type RingChange,
  withoutDuplicates,
} from './ring-change.ts';

/** A member's complete membership state, as plain data. */
export interface MembershipState {
  readonly ring: Ring;
  /**
   * The pending changes, which are not part of `ring` yet, in the order in which they are applied.
   */
  readonly changes: readonly RingChange[];
  /** The most recent changes that have taken effect, oldest first. */
  readonly history: readonly RingChange[];
  readonly progress: ReadonlyMap<ActorAddress, Progress>;
}

/** The compact form of a membership state that members exchange by gossip. */
export interface MembershipUpdate {
  readonly epoch: number;
  /** The ring of this epoch with its history, or `null` if the receiver is believed to have it. */
  readonly settled: Pick<MembershipState, 'ring' | 'history'> | null;
  readonly changes: readonly RingChange[];
  readonly groups: readonly ProgressGroup[];
}

/**
 * The state that a member persists, so that it honors its announced progress after a restart. It is
 * plain data.
 */
export interface MembershipRecord {
  readonly state: MembershipState;
  /** The {@link changeHash} of each pending change that the member is applying. */
  readonly plan: readonly number[];
}

/**
 * The local conditions for a member to advance to its next stage, in addition to the other members'
 * progress.
 */
export interface LocalState {
  /**
   * Returns true if no client is still waiting for a request that started under an earlier view.
   */
  readonly isDrained: (view: MembershipView) => boolean;
  /**
   * Returns true if the node has all the data that the planned ring assigns to it. It is called
   * only once all members write to the replica nodes of both rings.
   */
  readonly hasAll: () => boolean;
}

/** The rings that a node currently uses to route requests. */
export interface MembershipView {
  readonly settled: Ring;
  /**
   * The ring that results from the pending changes that the node is applying, or `null` if there
   * are none.
   */
  readonly planned: Ring | null;
  /** True if reads go to the replica nodes of the planned ring. */
  readonly isReading: boolean;
  /** The members of either ring that have been permanently removed. */
  readonly removed: ReadonlySet<ActorAddress>;
}

/** The maximum number of completed changes that are kept in the history. */
const HISTORY_COUNT_MAX = 256;
/** The maximum number of pending changes. */
export const CHANGE_COUNT_MAX = 256;

const ID_RANGE = 2 ** 52;
/**
 * The address of the member that accepted a change occupies the upper 10 of the 52 bits of the
 * change's hash. The other 42 bits are enough for timestamps until the year 2100.
 */
const ISSUER_RANGE = 2 ** 10;

export class Membership {
  readonly self: ActorAddress;
  private ring: Ring;
  private changes: readonly RingChange[];
  private history: readonly RingChange[];
  private readonly progress: ProgressTable;
  /** The cached {@link sum}, or `null` if the changes or the progress have been modified since. */
  private knownSum: number | null = null;
  /**
   * The pending changes that this member is applying (its plan). Normally, the plan has all changes
   * that the member knows. Once the member has reported that it is ready for a plan, later changes
   * are left out.
   */
  private plan: readonly RingChange[];
  private stage: Stage = Stage.writing;
  /**
   * True if this member may have gossiped its current stage of the ring change, so that others may
   * rely on it.
   */
  private isAnnounced = false;
  private currentView: MembershipView;
  /** The cached result of {@link electorate}, which each node calls several times per second. */
  private voters: {
    readonly view: MembershipView;
    readonly members: MemberSet;
  } | null = null;
  /**
   * True from the time that this node requests its departure from the ring. The node then holds no
   * data and accepts none.
   */
  isDeparting = false;
  private readonly applyChanges: typeof applyChanges;

  /** @param apply {@link applyChanges}, or a memoized version of it. */
  constructor(self: ActorAddress, { state, plan }: MembershipRecord, apply = applyChanges) {
    this.self = self;
    this.applyChanges = apply;
    this.ring = state.ring;
    this.changes = state.changes;
    this.history = state.history;
    this.progress = new ProgressTable(sharedGroupsOf(state.progress));
    this.plan = state.changes.filter((change) => plan.includes(changeHash(change)));
    const own = this.progress.get(self);
    if (own !== undefined && isAt(own, this.ring.epoch, this.plan)) {
      this.stage = own.stage;
      this.isAnnounced = true;
    }
    this.currentView = this.createView();
    this.isDeparting = this.computeIsDeparting();
  }

  /**
   * The rings currently in use. Each change creates a new object, so views can be compared by
   * identity.
   */
  get view(): MembershipView {
    return this.currentView;
  }

  get state(): MembershipState {
    const { ring, changes, history, progress } = this;
    return { ring, changes, history, progress: progress.toMap() };
  }

  /** Returns the update for a member that has the ring of `peerEpoch`. */
  updateFor(peerEpoch: number): MembershipUpdate {
    const { ring, changes, history, progress } = this;
    const settled = peerEpoch < ring.epoch ? { ring, history } : null;
    return { epoch: ring.epoch, settled, changes, groups: progress.groups };
  }

  /** Returns the epoch that a member has announced, or 0 if it has announced none. */
  epochOf(member: ActorAddress): number {
    return this.progress.get(member)?.epoch ?? 0;
  }

  /**
   * A summary of the state that changes with the ring, the pending changes and this member's own
   * progress. The progress of others changes it only once all of them have reached the current stage.
   */
  get milestone(): string {
    const { ring, changes, plan, stage } = this;
    const own = this.progress.get(this.self);
    const announced = `${own?.epoch} ${own?.changeCount} ${own?.stage}`;
    return `${ring.epoch} ${changes.length} ${plan.length} ${stage} ${announced} ${this.haveAllReached(stage)}`;
  }

  get record(): MembershipRecord {
    return { state: this.state, plan: this.plan.map(changeHash) };
  }

  /**
   * True if this node may coordinate requests, because it is a member of the ring that it reads
   * from. Before it joins and after it leaves, the other members can change the ring without
   * waiting for it.
   */
  get isCoordinating(): boolean {
    const { settled, planned, isReading } = this.currentView;
    const ring = isReading && planned !== null ? planned : settled;
    return memberAt(ring.members, this.self) !== undefined;
  }

  /** True if no change is pending and every member is known to use only the settled ring. */
  get isSettled(): boolean {
    return this.changes.length === 0 && this.haveAllReached(Stage.writing);
  }

  /** True if this member has announced its stage, and cannot advance until others reach it. */
  get isAwaitingOthers(): boolean {
    return this.isAnnounced && !this.haveAllReached(this.stage);
  }

  /**
   * A checksum of the pending changes and progress, which is equal for members with the same state.
   */
  get sum(): number {
    this.knownSum ??= sumOfState(this.changes, this.progress.groups);
    return this.knownSum;
  }

  isSumOf({ epoch, changes, groups }: MembershipUpdate): boolean {
    return epoch === this.ring.epoch && sumOfState(changes, groups) === this.sum;
  }

  /**
   * The members that have not reached the current stage of the ring change yet, possibly including
   * this one.
   */
  get awaited(): ActorAddress[] {
    return addressesIn(this.membersBefore(this.stage));
  }

  private createView(): MembershipView {
    const { ring: settled, plan, stage } = this;
    const planned = plan.length === 0 ? null : this.applyChanges(settled, plan);
    const removed = new Set(removedBy(this.changes));
    return { settled, planned, isReading: stage === Stage.reading, removed };
  }

  // ------------------------------------------------------ accepting and merging membership changes

  /**
   * Accepts a change, unless this member already knows it. Returns `false` if too many changes are
   * pending.
   */
  add(change: RingChange): boolean {
    assert(change.id >= 1 && change.id < ID_RANGE, 'id of a change');
    if (this.changes.some(({ id }) => id === change.id)) return true;
    if (this.changes.length >= CHANGE_COUNT_MAX) return false;
    this.learn([change]);
    return true;
  }

  /** Merges another member's state into this one. Returns `true` if it contained anything new. */
  merge(other: MembershipState): boolean {
    const { ring, changes, progress } = other;
    return this.mergeUpdate({
      epoch: ring.epoch,
      settled: other,
      changes,
      groups: sharedGroupsOf(progress),
    });
  }

  /** Works like {@link merge}. An update from a later epoch is ignored unless it includes its ring. */
  mergeUpdate({ epoch, settled, changes, groups }: MembershipUpdate): boolean {
    let hasChanged = false;
    if (epoch > this.ring.epoch) {
      if (settled === null) return false;
      this.settle(settled.ring, settled.history);
      hasChanged = true;
    }
    if (this.learn(changes)) hasChanged = true;
    for (const { members, progress } of groups) {
      if (this.recordProgress(members, progress)) hasChanged = true;
    }
    return hasChanged;
  }

  /** Adds the unknown changes to the pending ones. Returns `true` if there were any. */
  private learn(changes: readonly RingChange[]): boolean {
    const known = new Set(this.changes.map(changeHash));
    const past = new Set(this.history.map(({ id }) => id));
    // If the history is full, a change that predates all of it must have taken effect long ago and
    // been evicted.
    const [oldest] = this.history;
    const sinceMs =
      this.history.length < HISTORY_COUNT_MAX ? Number.NEGATIVE_INFINITY : oldest!.issuedMs;
    const news = changes.filter(
      (change) =>
        !known.has(changeHash(change)) && !past.has(change.id) && change.issuedMs >= sinceMs,
    );
    if (news.length === 0) return false;
    const removedCount = removedBy(this.changes).length;
    this.changes = [...this.changes, ...news].sort(compareChanges);
    this.knownSum = null;
    if (removedBy(this.changes).length > removedCount) this.currentView = this.createView();
    this.isDeparting = this.computeIsDeparting();
    return true;
  }

  // --------------------------------------------------------------------- agreeing on the next ring

  /**
   * Advances through as many stages as the other members' progress allows. Returns `true` if there
   * is new progress to gossip.
   */
  advance(local: LocalState): boolean {
    let hasChanged = false;
    for (;;) {
      this.followOthers();
      if (this.announce(local)) hasChanged = true;
      if (!this.isAnnounced || !this.enterNextStage(local)) return hasChanged;
    }
  }

  /**
   * Adds newly learned changes to the ones that this member is applying (its plan). A member that
   * is past the `writing` stage keeps its plan, unless another member can no longer complete it.
   */
  private followOthers(): void {
    if (this.changes.length === this.plan.length) return;
    if (this.stage !== Stage.writing && !this.isPlanSuperseded()) return;
    this.plan = this.changes;
    this.enter(Stage.writing);
  }

  /**
   * Returns true if another member can no longer complete the changes that this member is applying,
   * because it is applying more or different ones.
   */
  private isPlanSuperseded(): boolean {
    const { epoch } = this.ring;
    const count = this.plan.length;
    const sum = sumOf(this.plan);
    const diverged = this.progress.where((progress) => {
      if (progress.epoch !== epoch) return false;
      const { changeCount, changeSum } = progress;
      return changeCount > count || (changeCount === count && changeSum !== sum);
    });
    return (diverged & this.electorate() & ~memberSetOf([this.self])) !== 0n;
  }

  /**
   * Records this member's current stage of the ring change, so that gossip spreads it. Nothing is
   * recorded while requests that began under an earlier view of the ring are still in flight.
   * Returns `true` if the stage is new to the other members.
   */
  private announce({ isDrained }: LocalState): boolean {
    if (this.isAnnounced || !isDrained(this.currentView)) return false;
    const { plan, stage } = this;
    const own = {
      epoch: this.ring.epoch,
      changeCount: plan.length,
      changeSum: sumOf(plan),
      stage,
    };
    this.isAnnounced = true;
    return this.recordProgress(memberSetOf([this.self]), own);
  }

  /**
   * Returns `true` if the progress is new. It is ignored for nodes that are not members, because no
   * member waits for them. It never goes backward, although a member that has lost data can be in an
   * earlier stage than the others remember.
   */
  private recordProgress(members: MemberSet, progress: Progress): boolean {
    const isNew = this.progress.raise(members & this.knownMembers(), progress);
    if (isNew) this.knownSum = null;
    return isNew;
  }

  /**
   * Enters the next stage if all members have reached the current one. Returns `true` if it did.
   */
  private enterNextStage({ hasAll }: LocalState): boolean {
    if (this.plan.length === 0 || !this.haveAllReached(this.stage)) return false;
    switch (this.stage) {
      case Stage.writing:
        if (!hasAll()) return false;
        this.enter(Stage.ready);
        return true;
      case Stage.ready:
        this.enter(Stage.reading);
        return true;
      case Stage.reading: {
        const { planned } = this.currentView;
        assert(planned !== null, 'there is a plan');
        const history = [...this.history, ...withoutDuplicates(this.plan)].slice(
          -HISTORY_COUNT_MAX,
        );
        this.settle(planned, history);
        return true;
      }
    }
  }

  private enter(stage: Stage): void {
    this.stage = stage;
    this.isAnnounced = false;
    // The view of the ring stays the same in the `ready` stage, because requests go to the same
    // nodes as in `writing`.
    if (stage !== Stage.ready) this.currentView = this.createView();
    this.isDeparting = this.computeIsDeparting();
  }

  private computeIsDeparting(): boolean {
    const { self, history, changes } = this;
    const { settled, planned } = this.currentView;
    const isSelf = ({ address }: { readonly address: ActorAddress }) => address === self;
    const isDeparture = ({ request }: RingChange) => request.type === 'depart' && isSelf(request);
    if (memberAt(settled.members, self) !== undefined) {
      // A later change may have canceled the departure before it took effect.
      const stays = (memberAt((planned ?? settled).members, self)?.weight ?? 0) > 0;
      return !stays && changes.some(isDeparture);
    }
    // Only the latest join or departure counts, because another node may have had this address
    // earlier.
    const last = [...history, ...changes].findLast(
      (change) =>
        isDeparture(change) || (change.request.type === 'join' && isSelf(change.request.member)),
    );
    return last !== undefined && isDeparture(last);
  }

  /** Adopts a ring that has taken effect as the settled ring. */
  private settle(ring: Ring, history: readonly RingChange[]): void {
    const past = new Set(history.map(({ id }) => id));
    this.ring = ring;
    this.history = history;
    this.changes = this.changes.filter(({ id }) => !past.has(id));
    this.plan = this.changes;
    this.enter(Stage.writing);
    this.progress.retain(this.knownMembers());
    this.knownSum = null;
  }

  /** Returns the members and the nodes with a pending join. */
  private knownMembers(): MemberSet {
    return (
      membersOf(this.ring) | memberSetOf(joiningMembers(this.changes).map(({ address }) => address))
    );
  }

  /** Returns the members that must agree to a change: those of both rings, except removed ones. */
  private electorate(): MemberSet {
    const { currentView } = this;
    if (this.voters?.view !== currentView) {
      const { settled, planned, removed } = currentView;
      const members = (membersOf(settled) | membersOf(planned ?? settled)) & ~memberSetOf(removed);
      this.voters = { view: currentView, members };
    }
    return this.voters.members;
  }

  private haveAllReached(stage: Stage): boolean {
    return this.membersBefore(stage) === 0n;
  }

  /** Returns the members of the electorate that have not reached a stage of this member's plan. */
  private membersBefore(stage: Stage): MemberSet {
    const reached = this.progress.where(
      (progress) => isAt(progress, this.ring.epoch, this.plan) && progress.stage >= stage,
    );
    return this.electorate() & ~reached;
  }
}

const sharedGroupsOf = memoize(groupsOf);
const membersOf = memoize((ring: Ring) => memberSetOf(ring.members.map(({ address }) => address)));

/**
 * Returns the initial membership record for the nodes of a new cluster, in which all members use
 * the first ring.
 */
export function initialMembership(ring: Ring): MembershipRecord {
  const progress = { epoch: ring.epoch, changeCount: 0, changeSum: 0, stage: Stage.writing };
  const state = {
    ring,
    changes: [],
    history: [],
    progress: new Map(ring.members.map(({ address }) => [address, progress])),
  };
  return { state, plan: [] };
}

function isAt(progress: Progress, epoch: number, plan: readonly RingChange[]): boolean {
  const { changeCount, changeSum } = progress;
  return progress.epoch === epoch && changeCount === plan.length && changeSum === sumOf(plan);
}

function sumOf(changes: readonly RingChange[]): number {
  return changes.reduce((sum, change) => (sum + changeHash(change)) % ID_RANGE, 0);
}

/**
 * Returns a hash of a change's ID, issuer and time. If two members accept the same request, the
 * change occurs twice in the order of changes. The two occurrences get different hashes.
 */
function changeHash({ id, issuer, issuedMs }: RingChange): number {
  return (
    (id + (issuer % ISSUER_RANGE) * (ID_RANGE / ISSUER_RANGE) + Math.trunc(issuedMs)) % ID_RANGE
  );
}

/** Returns a checksum of the pending changes and of each member's progress. */
function sumOfState(changes: readonly RingChange[], groups: readonly ProgressGroup[]): number {
  return groups.reduce((sum, group) => (sum + hashOfGroup(group)) % ID_RANGE, sumOf(changes));
}

function removedBy(changes: readonly RingChange[]): ActorAddress[] {
  return changes.flatMap(({ request }) => (request.type === 'remove' ? [request.address] : []));
}
