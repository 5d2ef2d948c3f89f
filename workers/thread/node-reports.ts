/**
 * The reports of a thread about its nodes: their gauges and counters, pages of their stores, and
 * news of the ring.
 *
 * Invariant: the host hears only such news of the ring as the node's store already holds durably.
 */
import { decodeHint } from '../../actors/replica/hint-table.ts';
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import type { MembershipState, MembershipView } from '../../lib/core/ring/membership.ts';
import type { CopyPage, ListedSpace, StoredCopy } from '../../lib/core/runtime/host.ts';
import type { NodeCell } from '../../lib/core/runtime/node-cell.ts';
import { CORRUPT, type PartitionStore, type StoreEntry } from '../../lib/core/store/contract.ts';
import { recordDigest } from '../../lib/core/store/digest.ts';
import type { NodeState, NodeStats } from '../transport/thread-messages.ts';
import { nodeOf } from './open-node.ts';

/** Rows of a page. The thread does nothing else while it reads them. */
const PAGE_COUNT_MAX = 64;

/** Nodes are checked at most this often, because checking whether one is at rest takes time. */
const CHECK_INTERVAL_MS = 50;

export function statsOf(cell: NodeCell): NodeStats {
  const actor = nodeOf(cell);
  return {
    id: actor.id,
    address: cell.self,
    state: cell.state,
    queueDepth: actor.queueDepth,
    mailboxCount: cell.mailbox.count,
    mailboxTakenCount: cell.mailbox.takenCount,
    mailboxWaitedMs: cell.mailbox.waitedMs,
    mailboxRefusedCount: cell.mailbox.refusedCount,
    expiredCount: cell.mailbox.expiredCount,
    peers: actor.peers,
    background: actor.background,
    counters: actor.counters,
    transfers: actor.transfers.list(),
    store: cell.store.stats(),
  };
}

export function stateOf(cell: NodeCell, life: number): NodeState {
  const { counters, peers } = nodeOf(cell);
  const { incarnation, durableNumber: commitNumber } = cell.store;
  const { isReadOnly } = cell.store.stats();
  return {
    address: cell.self,
    life,
    progress: isReadOnly ? null : { incarnation, commitNumber },
    hasForgotten: counters.amnesiaCount > 0,
    isReadOnly,
    behindCount: counters.behindCount,
    owedCount: counters.owedCount,
    hintCount: counters.hintCount,
    downPeers: peers.filter(({ verdict }) => verdict === 'down').map(({ peer }) => peer),
  };
}

/**
 * Reads a page of a store's records or hints, so that the copies of several nodes can be compared.
 */
export function listCopies(
  store: PartitionStore,
  space: ListedSpace,
  partition: PartitionId,
  after: RecordKey | null,
): CopyPage {
  const rows = space === 'hints' ? store.hints : store;
  const entries = rows.entries(partition, after, PAGE_COUNT_MAX);
  return {
    copies: entries.map((entry) => copyOf(entry, space)),
    hasMore: entries.length === PAGE_COUNT_MAX,
    nextPartition: rows.nextPartition(partition),
  };
}

function copyOf({ key, record: row }: StoreEntry, space: ListedSpace): StoredCopy {
  if (row === CORRUPT) return { key, content: null };
  const record = space === 'hints' ? decodeHint(row).record : row;
  const content = {
    digest: recordDigest(key, record),
    replicationFactor: replicationFactorOf(record),
  };
  return { key, content };
}

/** The last news of a node that the host was told. */
interface ToldNews {
  readonly view: MembershipView;
  readonly isAtRest: boolean;
}

/**
 * Tells the host when a node of this thread has learned something about the ring, or has completed
 * a ring change. The host needs this to save the membership and to retire nodes that have left.
 */
export class RingNews {
  private readonly tell: (address: ActorAddress, state: MembershipState, isAtRest: boolean) => void;
  private readonly told = new Map<ActorAddress, ToldNews>();
  /** When {@link send} is to be called next. */
  dueMs = 0;

  constructor(tell: RingNews['tell']) {
    this.tell = tell;
  }

  /** Call this before a turn. Nodes with a commit that is not synced yet are left for the next time. */
  send(nowMs: number, cells: Iterable<NodeCell>): void {
    this.dueMs = nowMs + CHECK_INTERVAL_MS;
    for (const cell of cells) {
      const { self: address, store, hasStarted } = cell;
      if (store.durableNumber < store.commitNumber || !hasStarted) continue;
      const actor = nodeOf(cell);
      const view = actor.ring.present;
      const told = this.told.get(address);
      // A node at rest stays so until its view changes, so the slow check below is not needed.
      if (told?.view === view && told.isAtRest) continue;
      const isAtRest = actor.isRingAtRest;
      if (told?.view === view && !isAtRest) continue;
      this.told.set(address, { view, isAtRest });
      this.tell(address, actor.gossip.record.state, isAtRest);
    }
  }

  /** Call this when a node starts: the host then knows nothing of its new life. */
  forget(address: ActorAddress): void {
    this.told.delete(address);
  }
}
