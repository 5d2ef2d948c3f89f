/**
 * Tests that members agree on a ring through gossip alone, under lost, delayed and duplicated
 * messages, partitions, crashes and concurrent changes. No member may read from replicas that
 * another member does not write to.
 */
import test from 'ava';
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { createHashSeed } from '../../../lib/core/base/hash.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import {
  initialMembership,
  Membership,
  type MembershipRecord,
  type MembershipState,
  type MembershipView,
} from '../../../lib/core/ring/membership.ts';
import {
  decodeMembershipRecord,
  encodeMembershipRecord,
} from '../../../lib/core/ring/membership-codec.ts';
import { createRing, type Ring } from '../../../lib/core/ring/ring.ts';
import type { ChangeRequest } from '../../../lib/core/ring/ring-change.ts';
import { equalMembers } from '../../helpers/protocol/ring-members.ts';

const SEED_COUNT = 30;

/** A member, with its current state and the state that it persisted before its last message. */
interface Peer {
  readonly address: ActorAddress;
  membership: Membership;
  saved: MembershipRecord;
  isUp: boolean;
  /** The member still has requests of an earlier view, or is copying records. */
  isBusy: boolean;
}

interface Proposal {
  readonly id: number;
  readonly request: ChangeRequest;
}

interface Letter {
  readonly target: ActorAddress;
  readonly state: MembershipState;
}

class Gossiping {
  readonly random: Prng;
  readonly peers: Peer[];
  readonly asked: Proposal[] = [];
  private readonly mail: Letter[] = [];
  private readonly islands = new Map<ActorAddress, number>();
  private timeMs = 1;
  /** The settled rings, by epoch. */
  private readonly rings = new Map<number, Ring>();
  private readonly hasDeaths: boolean;
  private readonly dead: ActorAddress[] = [];
  private nextAddress: number;

  /** @param hasDeaths Whether members fail permanently and are removed. */
  constructor(seed: number, hasDeaths = false) {
    this.hasDeaths = hasDeaths;
    this.random = new Prng(seed);
    const ring = createRing({
      members: equalMembers(1 + this.random.int(5)),
      partitionCount: 8,
      replicationFactor: 3,
      hashSeed: createHashSeed(seed),
    });
    const record = initialMembership(ring);
    this.peers = ring.members.map(({ address }) => this.createPeer(address, record));
    this.nextAddress = this.peers.length;
  }

  private createPeer(address: ActorAddress, saved: MembershipRecord): Peer {
    const membership = new Membership(address, saved);
    return { address, membership, saved, isUp: true, isBusy: false };
  }

  step(isCalm: boolean): void {
    const { random } = this;
    const peer = random.pick(this.peers);
    if (!isCalm && random.chance(0.03)) this.cut();
    if (!isCalm && random.chance(0.03)) peer.isUp = !peer.isUp;
    if (isCalm && !peer.isUp) peer.isUp = true;
    if (random.chance(0.3)) peer.isBusy = !isCalm && random.chance(0.5);
    if (!peer.isUp) {
      // State that the member has not sent to any peer may be lost.
      peer.membership = new Membership(peer.address, peer.saved);
      return;
    }
    if (!isCalm && random.chance(0.05)) this.change(peer);
    if (!isCalm && random.chance(0.03)) this.askAgain(peer);
    if (!isCalm && this.hasDeaths && random.chance(0.01)) this.bury(peer);
    if (random.chance(0.5)) this.deliver(isCalm);
    this.advance(peer);
    this.send(peer, random.pick(this.peers).address);
    this.check();
  }

  private cut(): void {
    for (const { address } of this.peers) this.islands.set(address, this.random.int(2));
    if (this.random.chance(0.5)) this.islands.clear();
  }

  heal(): void {
    this.islands.clear();
    if (!this.hasDeaths) return;
    const first = this.peers[0]!;
    // If all living members are leaving, a dead one cannot be removed: the last member with a
    // weight must stay.
    this.ask(first, { type: 'adjust', address: first.address, weight: 1, rack: null });
    // The member that received a removal request may also have failed.
    for (const address of this.dead) this.ask(first, { type: 'remove', address });
  }

  /** @returns `false` if the member already has too many changes */
  private ask({ address: issuer, membership }: Peer, request: ChangeRequest): boolean {
    const id = 1 + this.random.int(2 ** 32);
    const isTaken = membership.add({ id, issuer, issuedMs: this.timeMs++, request });
    if (!isTaken) return false;
    this.asked.push({ id, request });
    return true;
  }

  /** Retries a change on another member, as a client does after a lost response. */
  private askAgain({ address: issuer, membership }: Peer): void {
    const proposals = this.asked.slice(-3);
    if (proposals.length === 0) return;
    const proposal = this.random.pick(proposals);
    membership.add({ ...proposal, issuer, issuedMs: this.timeMs++ });
  }

  private advance({ membership, isBusy }: Peer): void {
    membership.advance({ isDrained: () => !isBusy, hasAll: () => !isBusy });
  }

  private send(peer: Peer, target: ActorAddress): void {
    peer.saved = copyOf(peer.membership);
    const isCut = this.islands.get(peer.address) !== this.islands.get(target);
    if (!isCut && this.mail.length < 100) this.mail.push({ target, state: peer.saved.state });
  }

  private deliver(isCalm: boolean): void {
    if (this.mail.length === 0) return;
    const index = this.random.int(this.mail.length);
    const letter = this.mail[index]!;
    const isKept = !isCalm && this.random.chance(0.3);
    if (!isKept) this.mail.splice(index, 1);
    const peer = this.peers.find(({ address }) => address === letter.target);
    if (peer?.isUp !== true || (!isCalm && this.random.chance(0.2))) return;
    peer.membership.merge(letter.state);
    this.advance(peer);
  }

  /** Fails one member permanently and asks another to remove it. State that only it had is lost. */
  private bury(mourner: Peer): void {
    const others = this.peers.filter((peer) => peer !== mourner);
    if (others.length < 2) return;
    const dead = this.random.pick(others);
    if (!this.ask(mourner, { type: 'remove', address: dead.address })) return;
    this.dead.push(dead.address);
    this.peers.splice(this.peers.indexOf(dead), 1);
  }

  private change(peer: Peer): void {
    const { random } = this;
    const address = this.nextAddress as ActorAddress;
    const other = random.pick(this.peers).address;
    const requests: ChangeRequest[] = [
      { type: 'leave', address: other },
      { type: 'depart', address: other },
      { type: 'adjust', address: other, weight: 1 + random.int(3), rack: null },
      { type: 'exchange', partitions: [random.int(8) as never, random.int(8) as never] },
    ];
    const isJoin = this.peers.length < 9 && random.chance(0.4);
    const request: ChangeRequest = isJoin
      ? { type: 'join', member: { address, id: `n${address}`, weight: 1, rack: null } }
      : random.pick(requests);
    if (!this.ask(peer, request) || !isJoin) return;
    this.nextAddress++;
    this.peers.push(this.createPeer(address, { ...copyOf(peer.membership), plan: [] }));
  }

  /** Checks that each member reads from a ring that all others write to. */
  private check(): void {
    const views = this.peers
      .filter(({ isUp, membership }) => isUp && membership.isCoordinating)
      .map(({ membership }) => membership.view);
    // A ring that only dead members had settled does not count.
    if (this.hasDeaths) this.rings.clear();
    for (const { settled } of views) {
      const known = this.rings.get(settled.epoch) ?? settled;
      this.rings.set(settled.epoch, known);
      if (!isSameRing(known, settled)) throw new Error(`two rings of epoch ${settled.epoch}`);
    }
    // A removed member may have sent state to one member that never reaches the others.
    if (this.hasDeaths) return;
    for (const view of views) {
      const read = readRing(view);
      const writer = views.find(
        ({ settled, planned }) =>
          !isSameRing(settled, read) && (planned === null || !isSameRing(planned, read)),
      );
      if (writer === undefined) continue;
      const epochs = `${read.epoch}, another one writes to ${writer.settled.epoch}`;
      throw new Error(`a member reads from ring ${epochs}`);
    }
  }

  /** Whether all members use the same ring, and that ring includes all changes. */
  get isSettled(): boolean {
    const [first, ...others] = this.peers.map(({ membership }) => membership);
    const ring = first!.state.ring;
    return (
      [first!, ...others].every(
        ({ isSettled, state }) => isSettled && isSameRing(state.ring, ring),
      ) &&
      (this.hasDeaths || first!.state.history.length === this.asked.length)
    );
  }

  describe(): string {
    return this.peers
      .map(({ membership: { view, state, awaited }, address }) => {
        const counts = `${state.changes.length} changes, ${state.history.length} past`;
        const said = [...state.progress].map(
          ([member, { epoch, changeCount, changeSum, stage }]) =>
            `${member} at ${epoch}.${changeCount}.${changeSum % 1000}.${stage}`,
        );
        return `${address}: ring ${view.settled.epoch}, ${counts}, awaits ${awaited}; ${said.join(', ')}`;
      })
      .join('\n');
  }
}

function readRing({ settled, planned, isReading }: MembershipView): Ring {
  return isReading ? planned! : settled;
}

/** Caches the serialization of each ring, because rings are compared at every step. */
const contents = new WeakMap<Ring, string>();

function contentOf(ring: Ring): string {
  const known = contents.get(ring);
  if (known !== undefined) return known;
  const content = JSON.stringify([ring.epoch, ring.members, [...ring.owners]]);
  contents.set(ring, content);
  return content;
}

function isSameRing(a: Ring, b: Ring): boolean {
  return a === b || contentOf(a) === contentOf(b);
}

/** Runs all seeds, and returns the total number of ring changes. */
function playAll(hasDeaths: boolean): number {
  let changeCount = 0;
  for (let seed = 1; seed <= SEED_COUNT; seed++) {
    const gossiping = new Gossiping(seed, hasDeaths);
    try {
      for (let step = 0; step < 400; step++) gossiping.step(false);
      gossiping.heal();
      for (let step = 0; step < 20_000 && !gossiping.isSettled; step++) gossiping.step(true);
      if (!gossiping.isSettled) throw new Error('the membership does not converge');
    } catch (error) {
      throw new Error(`seed ${seed}: ${(error as Error).message}\n${gossiping.describe()}`);
    }
    changeCount += gossiping.asked.length;
  }
  return changeCount;
}

/** Returns a snapshot of the member's persistent state. */
function copyOf(membership: Membership): MembershipRecord {
  return decodeMembershipRecord(encodeMembershipRecord(membership.record));
}

test('gossip: members converge on one ring, and never read from replicas that others do not write to [slow]', (t) => {
  t.true(playAll(false) > SEED_COUNT);
});

test('gossip: the surviving members converge on one ring after permanent failures [slow]', (t) => {
  t.true(playAll(true) > SEED_COUNT);
});
