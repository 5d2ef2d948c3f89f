/**
 * A fixture for ring plans with mock nodes, which accept membership changes and apply them when the
 * test says so.
 */

import { CommitQueue } from '../../../lib/cluster/ring/ring-commit.ts';
import { RingPlan, type RingPlanScope } from '../../../lib/cluster/ring/ring-plan.ts';
import { type ActorAddress, nodeAddress } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import { createHashSeed } from '../../../lib/core/base/hash.ts';
import { planMemory } from '../../../lib/core/config/memory-plan.ts';
import type { ProposedChange } from '../../../lib/core/protocol/messages.ts';
import { initialMembership, type MembershipState } from '../../../lib/core/ring/membership.ts';
import { createMembers, createRing } from '../../../lib/core/ring/ring.ts';
import {
  applyChanges,
  type ChangeRequest,
  type RingChange,
} from '../../../lib/core/ring/ring-change.ts';
import type { HostNode } from '../../../lib/core/runtime/host.ts';

const replication = { n: 3, r: 2, w: 2, pr: 0, pw: 0, strict: false };

/** The initial conditions that a test can set. */
interface PlanFixture {
  readonly down?: readonly ActorAddress[];
  /** The membership changes that are already in progress. */
  readonly pending?: readonly ChangeRequest[];
}

/** Returns a membership state with these pending changes, whose IDs start at 1. */
export function membershipWith(
  nodeCount: number,
  requests: readonly ChangeRequest[],
): MembershipState {
  const names = Array.from({ length: nodeCount }, (_, index) => 'abcdefgh'[index]!);
  const members = createMembers(names.map((id) => ({ id, weight: 1, rack: null })));
  const hashSeed = createHashSeed(1);
  const ring = createRing({ members, partitionCount: 64, replicationFactor: 3, hashSeed });
  const changes = requests.map((request, index) => changeOf({ id: index + 1, request }));
  return { ...initialMembership(ring).state, changes };
}

function changeOf({ id, request }: ProposedChange): RingChange {
  return { id, issuer: nodeAddress(0), issuedMs: id, request };
}

/** A mock ring whose nodes each report 300 records of 10 bytes. */
export class PlannedRing {
  membership: MembershipState;
  nodes: readonly HostNode[];
  /** The operations performed on the nodes, one line each. */
  readonly log: string[] = [];
  /** Produces the members' response to a change request. Tests can replace it. */
  answer = async (changes: readonly ProposedChange[]): Promise<MembershipState> =>
    this.take(changes);
  private readonly down: Set<ActorAddress>;
  private readonly listeners = new Set<() => void>();
  private nextChange: number;

  constructor(nodeCount: number, { down = [], pending = [] }: PlanFixture = {}) {
    this.membership = membershipWith(nodeCount, pending);
    this.nodes = this.membership.ring.members;
    this.down = new Set(down);
    this.nextChange = pending.length + 1;
  }

  plan(): RingPlan {
    return new RingPlan(this.scope);
  }

  /** Returns the membership state that results from accepting these changes. */
  take(changes: readonly ProposedChange[]): MembershipState {
    const { membership } = this;
    return { ...membership, changes: [...membership.changes, ...changes.map(changeOf)] };
  }

  /** Applies all pending changes, and removes the nodes that are no longer members. */
  settle(): void {
    const { ring, changes, history } = this.membership;
    const next = applyChanges(ring, changes);
    const past = [...history, ...changes];
    this.membership = { ...this.membership, ring: next, changes: [], history: past };
    this.nodes = next.members;
    for (const listener of this.listeners) listener();
  }

  private readonly scope: RingPlanScope = {
    queue: new CommitQueue(),
    host: this.createHost(),
    config: {
      ...planMemory({}, { nodeCount: 5, threadCount: 1 }),
      threads: 1,
      zoneLatencyMs: 0,
      replication,
      requestTimeoutMs: 1000,
    },
    time: { nowMs: 0, sleep: () => new Promise<void>(() => {}) },
    restoreEntry: () => Promise.reject(new Error('The mock ring has no records')),
    client: {
      repair: () => Promise.reject(new Error('The mock ring has no records')),
      changeRing: (changes) => this.answer(changes),
    },
    stats: async () => [
      {
        nodes: this.nodes.map(({ address }) => ({
          address,
          counters: { recordCount: 300, recordBytes: 3000 },
        })),
      },
    ],
  };

  private createHost(): RingPlanScope['host'] {
    const ring = this;
    const note = async (what: string, address: ActorAddress) => {
      ring.log.push(`${what} ${ring.nodes.find((node) => node.address === address)?.id}`);
    };
    return {
      founders: [],
      get nodes() {
        return ring.nodes;
      },
      get membership() {
        return ring.membership;
      },
      isRingAtRest: true,
      isClosed: false,
      freeAddresses: (count) => {
        const first = Math.max(...ring.nodes.map(({ address }) => address)) + 1;
        return Array.from({ length: count }, (_, index) => nodeAddress(first + index));
      },
      createChangeId: () => ring.nextChange++,
      addNode: (member) => {
        assert(
          !ring.nodes.some(({ address }) => address === member.address),
          'the address of the new node is already in use',
        );
        ring.nodes = [...ring.nodes, member];
        return note('add', member.address);
      },
      discardNode: async (address) => {
        await note('discard', address);
        ring.nodes = ring.nodes.filter((node) => node.address !== address);
      },
      learnRing: (state) => {
        ring.membership = state;
      },
      ringReports: async () => [],
      lostStores: async () => [],
      areTransfersPaused: false,
      pauseTransfers: async (isPaused) => {
        ring.log.push(isPaused ? 'pause' : 'resume');
      },
      controlTransfer: async () => false,
      onRingNews: (listener) => {
        ring.listeners.add(listener);
        return () => ring.listeners.delete(listener);
      },
      isUp: (address) => !ring.down.has(address),
      killNode: (address) => {
        ring.down.add(address);
        return note('kill', address);
      },
      restartNode: (address) => {
        ring.down.delete(address);
        return note('restart', address);
      },
    };
  }
}

/** Returns a plan on a mock ring that the test does not need to inspect. */
export function planFor(nodeCount: number, fixture: PlanFixture = {}): RingPlan {
  return new PlannedRing(nodeCount, fixture).plan();
}
