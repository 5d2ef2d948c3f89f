/**
 * A node's knowledge of its cluster's ring, and the way in which members come to act by the next one
 * (Dynamo §4.8.1, §4.9). No member decides for the others. A ring is in force when every member has said
 * so, and what they say travels by gossip.
 *
 * A member knows the settled ring, and changes that are not in it yet. All changes that a member
 * knows make up its plan, which gives the next ring. A member with a plan goes through three
 * stages:
 *
 * 1. `writing`: writes go to the owners of both rings, reads to those of the settled one. Once all
 *    members are in this stage, the new owners get the records that they lack.
 * 2. `ready`: the member has all that the next ring gives it. From then on it keeps to this plan,
 *    whatever other changes it hears of.
 * 3. `reading`: all members are ready. Reads go to the owners of the next ring, writes still to
 *    those of both.
 *
 * When all are reading, the next ring becomes the settled one, and nodes that are no owners any
 * more give their records away.
 *
 * Why members never act by rings that do not go together:
 *
 * - A member enters a stage only after all others have entered the one before. So members are in
 *   the same stage or in neighbouring ones. In both, writes reach enough owners of every ring that
 *   any member reads from.
 * - A plan for which not all members are ready can be given up for a larger one, and no member
 *   reads by it. A plan for which all are ready is kept by all. So the settled rings of a cluster
 *   are one chain, which their epochs count.
 *
 * A removed member is not waited for. A member that has forgotten what it said may contradict
 * itself after others relied on it. They notice, and go back to the larger plan.
 *
 * Invariants:
 * 1. Merging is idempotent and commutes, so late, repeated and old messages are harmless.
 * 2. What a member says of itself only grows: by epoch, then by number of changes, then by stage.
 */
import type { ActorAddress } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import { hashString } from '../base/hash.ts';
import type { Ring } from './ring.ts';
import { applyChanges, compareChanges, type RingChange, withoutDuplicates } from './ring-change.ts';

export const Stage = { writing: 0, ready: 1, reading: 2 } as const;
export type Stage = (typeof Stage)[keyof typeof Stage];

/** A member's progress with a change of the ring. */
export interface Progress {
  /** The epoch of the ring that is settled for this member. */
  readonly epoch: number;
  /**
   * The changes of the member's plan: their number, and the sum of their {@link changeHash} modulo
   * 2^52.
   */
  readonly changeCount: number;
  readonly changeSum: number;
  readonly stage: Stage;
}

/** The knowledge that members tell each other. Plain data. */
export interface MembershipState {
  readonly ring: Ring;
  /** Changes that are not in the ring yet, in the order in which they are applied. */
  readonly changes: readonly RingChange[];
  /** The last changes that came into force, the oldest first. */
  readonly history: readonly RingChange[];
  readonly progress: ReadonlyMap<ActorAddress, Progress>;
}

/** A member stores this, so that it keeps its word after a restart. Plain data. */
export interface MembershipRecord {
  readonly state: MembershipState;
  /** The {@link changeHash} of each change that the member acts by. */
  readonly plan: readonly number[];
}

/** Conditions for a member's next stage, besides the progress of the others. */
export interface LocalState {
  /** No client waits for a request that began under an earlier view. */
  readonly isDrained: (view: MembershipView) => boolean;
  /**
   * The node holds all that the planned ring gives it. Called only when all members write to the
   * owners of both rings.
   */
  readonly hasAll: () => boolean;
}

/** The rings that a node acts by. */
export interface MembershipView {
  readonly settled: Ring;
  /** `null`: there is no plan. */
  readonly planned: Ring | null;
  /** Reads go to the owners of the planned ring. */
  readonly isReading: boolean;
  /** Members of either ring that are gone for good. */
  readonly removed: ReadonlySet<ActorAddress>;
}

/** Changes that are remembered after they came into force. */
const HISTORY_COUNT_MAX = 256;
/** Changes that can wait to come into force. */
export const CHANGE_COUNT_MAX = 256;

const ID_RANGE = 2 ** 52;
/**
 * The issuer takes the upper 10 of a hash's 52 bits. The other 42 are enough for times until the
 * year 2100.
 */
const ISSUER_RANGE = 2 ** 10;

export class Membership {
  readonly self: ActorAddress;
  private ring: Ring;
  private changes: readonly RingChange[];
  private history: readonly RingChange[];
  private readonly progress: Map<ActorAddress, Progress>;
  /** The last {@link sum}; `null` once the changes or the progress have changed. */
  private knownSum: number | null = null;
  /** The changes that this member acts by: all that it knows, or fewer while it holds to a plan. */
  private plan: readonly RingChange[];
  private stage: Stage = Stage.writing;
  /** This member may have said that it is in the present stage, so others may rely on it. */
  private isAnnounced = false;
  private currentView: MembershipView;
  /** The last result of {@link electorate}: each node asks several times a second. */
  private voters: {
    readonly view: MembershipView;
    readonly members: readonly ActorAddress[];
  } | null = null;
  /**
   * This node has asked to depart, and will depart or has departed. It holds nothing, and takes
   * nothing any more.
   */
  isDeparting = false;
  private readonly applyChanges: typeof applyChanges;

  /** @param apply {@link applyChanges}, or a function that remembers its results */
  constructor(self: ActorAddress, { state, plan }: MembershipRecord, apply = applyChanges) {
    this.self = self;
    this.applyChanges = apply;
    this.ring = state.ring;
    this.changes = state.changes;
    this.history = state.history;
    this.progress = new Map(state.progress);
    this.plan = state.changes.filter((change) => plan.includes(changeHash(change)));
    const own = this.progress.get(self);
    if (own !== undefined && isAt(own, this.ring.epoch, this.plan)) {
      this.stage = own.stage;
      this.isAnnounced = true;
    }
    this.currentView = this.createView();
    this.isDeparting = this.computeIsDeparting();
  }

  /** A new object each time that it changes. */
  get view(): MembershipView {
    return this.currentView;
  }

  get state(): MembershipState {
    const { ring, changes, history, progress } = this;
    return { ring, changes, history, progress };
  }

  get record(): MembershipRecord {
    return { state: this.state, plan: this.plan.map(changeHash) };
  }

  /**
   * This node may carry out requests: the ring that it reads from has it as a member. Before that
   * others may have agreed without it, and afterwards they do.
   */
  get isCoordinating(): boolean {
    const { settled, planned, isReading } = this.currentView;
    const ring = isReading && planned !== null ? planned : settled;
    return ring.members.some(({ address }) => address === this.self);
  }

  /**
   * Nothing waits to come into force, and every member is known to act by the settled ring alone.
   */
  get isSettled(): boolean {
    return this.changes.length === 0 && this.haveAllReached(Stage.writing);
  }

  /** Two members that know the same have the same sum. */
  get sum(): number {
    this.knownSum ??= sumOfState(this.state);
    return this.knownSum;
  }

  isSumOf(state: MembershipState): boolean {
    return state.ring.epoch === this.ring.epoch && sumOfState(state) === this.sum;
  }

  /** Members that have not reached the present stage. This one may be among them. */
  get awaited(): ActorAddress[] {
    return this.electorate().filter((member) => !this.hasReached(member, this.stage));
  }

  private createView(): MembershipView {
    const { ring: settled, plan, stage } = this;
    const planned = plan.length === 0 ? null : this.applyChanges(settled, plan);
    const removed = new Set(removedBy(this.changes));
    return { settled, planned, isReading: stage === Stage.reading, removed };
  }

  // ------------------------------------------------------------------------------------------- changes

  /**
   * Takes in a change, unless this member knows it already. @returns `false` if too many changes
   * wait already
   */
  add(change: RingChange): boolean {
    assert(change.id >= 1 && change.id < ID_RANGE, 'id of a change');
    if (this.changes.some(({ id }) => id === change.id)) return true;
    if (this.changes.length >= CHANGE_COUNT_MAX) return false;
    this.learn([change]);
    return true;
  }

  /** Takes over what another member knows. @returns `true` if anything of it was news */
  merge(other: MembershipState): boolean {
    let hasChanged = false;
    if (other.ring.epoch > this.ring.epoch) {
      this.settle(other.ring, other.history);
      hasChanged = true;
    }
    if (this.learn(other.changes)) hasChanged = true;
    for (const [member, progress] of other.progress) {
      const known = this.progress.get(member);
      if (known !== undefined && compareProgress(progress, known) <= 0) continue;
      if (!this.isKnown(member)) continue;
      this.recordProgress(member, progress);
      hasChanged = true;
    }
    return hasChanged;
  }

  /** @returns `true` if one of the changes was new */
  private learn(changes: readonly RingChange[]): boolean {
    const known = new Set(this.changes.map(changeHash));
    const past = new Set(this.history.map(({ id }) => id));
    // A change that is older than the whole history came into force long ago, and was forgotten.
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

  // ------------------------------------------------------------------------------------------ agreement

  /**
   * Goes through as many stages as the others allow. @returns `true` if there is something to tell
   * them
   */
  advance(local: LocalState): boolean {
    let hasChanged = false;
    for (;;) {
      this.followOthers();
      if (this.announce(local)) hasChanged = true;
      if (!this.isAnnounced || !this.enterNextStage(local)) return hasChanged;
    }
  }

  /** Takes up a larger plan, unless this member must keep to the present one. */
  private followOthers(): void {
    if (this.changes.length === this.plan.length) return;
    if (this.stage !== Stage.writing && !this.isPlanSuperseded()) return;
    this.plan = this.changes;
    this.enter(Stage.writing);
  }

  /**
   * True if another member cannot become ready for this plan any more, because its own plan has
   * other changes.
   */
  private isPlanSuperseded(): boolean {
    const { epoch } = this.ring;
    const count = this.plan.length;
    const sum = sumOf(this.plan);
    return this.electorate().some((member) => {
      const progress = this.progress.get(member);
      if (member === this.self || progress === undefined || progress.epoch !== epoch) return false;
      const { changeCount, changeSum } = progress;
      return changeCount > count || (changeCount === count && changeSum !== sum);
    });
  }

  /**
   * Notes that this member is in the present stage, once no request is left from before. @returns
   * `true` if that is news for the others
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
    const said = this.progress.get(this.self);
    // The others do not wait for a node that is no member.
    if (!this.isKnown(this.self)) return false;
    // The others may know that this member had got further, which it has forgotten.
    if (said !== undefined && compareProgress(own, said) <= 0) return false;
    this.recordProgress(this.self, own);
    return true;
  }

  private recordProgress(member: ActorAddress, progress: Progress): void {
    this.progress.set(member, progress);
    this.knownSum = null;
  }

  /** @returns `true` if this member has entered another stage */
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
    // Requests go to the same nodes in `ready` as in `writing`.
    if (stage !== Stage.ready) this.currentView = this.createView();
    this.isDeparting = this.computeIsDeparting();
  }

  private computeIsDeparting(): boolean {
    const { self, history, changes } = this;
    const { settled, planned } = this.currentView;
    const isSelf = ({ address }: { readonly address: ActorAddress }) => address === self;
    const isDeparture = ({ request }: RingChange) => request.type === 'depart' && isSelf(request);
    if (settled.members.some(isSelf)) {
      // The member may have been asked to stay before it could depart.
      const stays = (planned ?? settled).members.some((one) => isSelf(one) && one.weight > 0);
      return !stays && changes.some(isDeparture);
    }
    // Another node may have had this address long ago.
    const last = [...history, ...changes].findLast(
      (change) =>
        isDeparture(change) || (change.request.type === 'join' && isSelf(change.request.member)),
    );
    return last !== undefined && isDeparture(last);
  }

  /** Goes on to a ring that is in force. */
  private settle(ring: Ring, history: readonly RingChange[]): void {
    const past = new Set(history.map(({ id }) => id));
    this.ring = ring;
    this.history = history;
    this.changes = this.changes.filter(({ id }) => !past.has(id));
    this.plan = this.changes;
    this.enter(Stage.writing);
    for (const member of this.progress.keys()) {
      if (!this.isKnown(member)) this.progress.delete(member);
    }
    this.knownSum = null;
  }

  /** The node is a member, or is about to join. */
  private isKnown(address: ActorAddress): boolean {
    return (
      this.ring.members.some((member) => member.address === address) ||
      this.changes.some(
        ({ request }) => request.type === 'join' && request.member.address === address,
      )
    );
  }

  /** The members that have to agree: those of both rings, without removed ones. */
  private electorate(): readonly ActorAddress[] {
    const { currentView } = this;
    if (this.voters?.view !== currentView) {
      const { settled, planned, removed } = currentView;
      const members = new Set(settled.members.map(({ address }) => address));
      for (const { address } of planned?.members ?? []) members.add(address);
      const list = [...members].filter((member) => !removed.has(member));
      this.voters = { view: currentView, members: list };
    }
    return this.voters.members;
  }

  private haveAllReached(stage: Stage): boolean {
    return this.electorate().every((member) => this.hasReached(member, stage));
  }

  private hasReached(member: ActorAddress, stage: Stage): boolean {
    const progress = this.progress.get(member);
    if (progress === undefined) return false;
    return isAt(progress, this.ring.epoch, this.plan) && progress.stage >= stage;
  }
}

/** The record of each member of a new cluster: all act by its first ring. */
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
 * A number for each time that a member took in a change. If two members took in the same change,
 * the numbers differ, because the change then has two places in the order.
 */
function changeHash({ id, issuer, issuedMs }: RingChange): number {
  return (
    (id + (issuer % ISSUER_RANGE) * (ID_RANGE / ISSUER_RANGE) + Math.trunc(issuedMs)) % ID_RANGE
  );
}

/** A checksum of the changes that wait and of each member's progress. */
function sumOfState({ changes, progress }: MembershipState): number {
  let sum = sumOf(changes);
  for (const [member, { epoch, changeCount, changeSum, stage }] of progress) {
    const text = `${member} ${epoch} ${changeCount} ${changeSum} ${stage}`;
    sum = (sum + hashString(text, 0) * 2 ** 20 + hashString(text, 1)) % ID_RANGE;
  }
  return sum;
}

function removedBy(changes: readonly RingChange[]): ActorAddress[] {
  return changes.flatMap(({ request }) => (request.type === 'remove' ? [request.address] : []));
}

/** More than 0 if `a` is further. */
function compareProgress(a: Progress, b: Progress): number {
  return a.epoch - b.epoch || a.changeCount - b.changeCount || a.stage - b.stage;
}
