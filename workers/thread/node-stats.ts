/** Collects the statistics and the state of a node, which its thread reports to the host. */

import type { NamedPeerStats } from '../../actors/node.ts';
import { type MemoryUse, sumMemoryUse } from '../../lib/core/base/memory-use.ts';
import type { NodeCell } from '../../lib/core/runtime/node-cell.ts';
import type { NodeStore } from '../storage/store/node-store.ts';
import type { NodeStartReport, NodeState, NodeStats } from '../transport/thread-messages.ts';
import { nodeOf } from './open-node.ts';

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
    mailboxRefusedCount: cell.mailbox.rejectedCount,
    expiredCount: cell.mailbox.expiredCount,
    peers: actor.peers.map(shareIfEqual),
    background: actor.background,
    counters: actor.counters,
    transfers: actor.transfers.list(),
    store: cell.store.stats(),
  };
}

/** The last entry without measurements that a node of this thread has reported for each peer. */
const unmeasured: NamedPeerStats[] = [];

/** Nearly all nodes report the same about a peer that has stopped, and a shared entry is cloned only once. */
function shareIfEqual(entry: NamedPeerStats): NamedPeerStats {
  if (entry.replyMs !== null) return entry;
  const last = unmeasured[entry.peer];
  let field: keyof NamedPeerStats;
  for (field in entry) if (entry[field] !== last?.[field]) unmeasured[entry.peer] = entry;
  return unmeasured[entry.peer]!;
}

/** @param isWorker False on the application's thread, whose heap is not part of the budget. */
export function memoryUseOf(cells: readonly NodeCell[], isWorker: boolean): MemoryUse {
  return sumMemoryUse([
    {
      heapBytes: isWorker
        ? process.getBuiltinModule('node:v8').getHeapStatistics().total_physical_size
        : 0,
    },
    ...cells.map(({ store, mailbox }) => ({
      ...(store as NodeStore).memoryUse,
      queueBytes: mailbox.bytes,
    })),
  ]);
}

/** Returns the last durable commit of a node's store, which may be closed. */
export function progressOf({ store }: NodeCell): NodeState['progress'] {
  const { incarnation, durableNumber: commitNumber } = store;
  return store.stats().isReadOnly ? null : { incarnation, commitNumber };
}

/** Returns {@link NodeStartReport.roots}. Call this before the node's first turn. */
export function rootsOf(cell: NodeCell, partitionCount: number): NodeStartReport['roots'] {
  const { trees, hints, metadata } = nodeOf(cell);
  if (trees.completeCount < partitionCount) return null;
  if (hints.count > 0 || metadata.behindCount > 0 || trees.corruptData().length > 0) return null;
  return trees
    .heldPartitions()
    .flatMap((partition) =>
      trees.factorsOf(partition).map((replicationFactor) => ({ partition, replicationFactor })),
    )
    .map((range) => ({ ...range, root: trees.rootOf(range)! }));
}

export function stateOf(cell: NodeCell, life: number): NodeState {
  const { counters, detector, metadata } = nodeOf(cell);
  const { isReadOnly } = cell.store.stats();
  return {
    address: cell.self,
    life,
    progress: progressOf(cell),
    hasForgotten: counters.amnesiaCount > 0,
    hasAmnesia: metadata.amnesicPartitions.length > 0,
    isReadOnly,
    behindCount: counters.behindCount,
    gapCount: counters.gapCount,
    lostGapCount: counters.lostGapCount,
    owedCount: counters.owedCount,
    hintCount: counters.hintCount,
    downPeers: detector.downPeers,
  };
}
