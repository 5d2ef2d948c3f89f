/**
 * The replica side of requests: serves reads, scans and replicated writes for the coordinators on
 * other nodes (Dynamo §4.5, §4.6).
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import {
  type ReplicaGet,
  type ReplicaPut,
  type ReplicaRead,
  type ReplicaReadResult,
  type ReplicaScan,
  type ReplicaWrite,
  type ReplicaWriteResult,
  type ReplicaWriteStatus,
  rejectionOfReads,
  replicaGetReply,
  replicaPutReply,
  replicaScanReply,
} from '../../lib/core/protocol/messages.ts';
import { rejectionOfScan } from '../../lib/core/protocol/rejections.ts';
import { isAwaitedWrite } from '../../lib/core/protocol/send-rules.ts';
import { traceIdOf } from '../../lib/core/protocol/trace-ids.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { type OwnLoad, REPLICA_WORK } from '../../lib/core/runtime/load.ts';
import { CORRUPT } from '../../lib/core/store/partition-store.ts';
import type { HintedHandoff } from '../maintenance/hinted-handoff.ts';
import type { HintTable } from '../replica/hint-table.ts';
import type { MemberProgress } from '../replica/member-progress.ts';
import type { PageReader } from '../replica/page-reader.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { PendingWrites } from '../replica/pending-writes.ts';
import type { HeldRecord, Replica } from '../replica/replica.ts';
import type { Gossip } from '../ring/gossip.ts';
import { scanReplica } from './replica-scans.ts';

/**
 * A reply is split after this many bytes of records. A nearly full mailbox can still accept smaller
 * messages, and losing one affects fewer reads.
 */
const REPLY_BYTES_MAX = 256 * 1024;

interface ReplicaServerOptions {
  readonly ring: RingView;
  readonly replica: Replica;
  readonly pending: PendingWrites;
  readonly hints: HintTable;
  readonly metadata: PartitionMetadata;
  readonly pages: PageReader;
  readonly progress: MemberProgress;
  readonly gossip: Gossip;
  readonly handoff: HintedHandoff;
  /** This node's load, which includes the requests that are served here. */
  readonly ownLoad: OwnLoad;
  /** Called when a new hint can be delivered immediately. */
  readonly onHandoffDue: (context: Context) => void;
}

/** Returns this node's reply to a get for a coordinator, which may be the node itself. */
export function readResultOf(
  metadata: PartitionMetadata,
  { partition, key }: Pick<ReplicaRead, 'partition' | 'key'>,
  held: HeldRecord,
  isMatch: boolean,
): ReplicaReadResult {
  const isBehind = metadata.isBehindAt(partition, key);
  return {
    record: held === null || held === CORRUPT ? null : held.record,
    isMatch,
    isCorrupt: held === CORRUPT,
    isBehind,
    loss: isBehind ? metadata.lossAt(partition, key) : null,
    epoch: metadata.epochOf(partition),
  };
}

export class ReplicaServer {
  private readonly options: ReplicaServerOptions;

  constructor(options: ReplicaServerOptions) {
    this.options = options;
  }

  onReplicaGet(context: Context, source: ActorAddress, message: ReplicaGet): void {
    const { ownLoad, pending } = this.options;
    const { requestId, ringEpoch, questions } = message;
    ownLoad.add(context.nowMs, questions.length * REPLICA_WORK);
    if (this.hasMoved(context, source, ringEpoch)) {
      context.send(source, rejectionOfReads(requestId, 'moved'));
      return;
    }
    const load = ownLoad.report(context.nowMs);
    let first = 0;
    let answers: ReplicaReadResult[] = [];
    let bytes = 0;
    const bytesMax = context.probe.buggify('node: reply to reads one by one') ? 1 : REPLY_BYTES_MAX;
    let awaited = 0;
    for (const question of questions) {
      const answer = this.read(context, question);
      const commitNumber = pending.awaitedCommit(question.partition, question.key);
      // The reply is also split so that no result waits for the fsync of another key.
      if (bytes >= bytesMax || (commitNumber !== awaited && answers.length > 0)) {
        context.probe.sometimes('node: read results span several messages', true);
        const reply = replicaGetReply({ requestId, status: 'read', load, first, answers });
        context.send(source, reply, awaited);
        first += answers.length;
        answers = [];
        bytes = 0;
      }
      awaited = commitNumber;
      answers.push(answer);
      if (answer.record !== null) bytes += answer.record.length;
    }
    const reply = replicaGetReply({ requestId, status: 'read', load, first, answers });
    context.send(source, reply, awaited);
  }

  private read(
    context: Context,
    { partition, key, epoch, digest, repair }: ReplicaRead,
  ): ReplicaReadResult {
    const { replica, metadata } = this.options;
    if (repair !== undefined) this.repair(context, [repair]);
    replica.observeEpoch(context, partition, epoch);
    const isMatch = digest !== null && replica.confirmDigest(partition, key, digest);
    context.probe.sometimes('node: a read confirms a digest', isMatch);
    context.probe.sometimes('node: a read has a digest mismatch', digest !== null && !isMatch);
    // A fallback node has no record of its own, and replies with its hint (Dynamo §4.6).
    const held = isMatch ? null : replica.readForGet(partition, key);
    return readResultOf(metadata, { partition, key }, held, isMatch);
  }

  onReplicaScan(context: Context, source: ActorAddress, message: ReplicaScan): void {
    const { replica, ownLoad } = this.options;
    const { requestId, wanted, epochs, ringEpoch, passesDeleted } = message;
    ownLoad.add(context.nowMs, REPLICA_WORK);
    for (const [index, partition] of wanted.partitions.entries())
      replica.observeEpoch(context, partition, epochs[index]!);
    if (this.hasMoved(context, source, ringEpoch)) {
      context.send(source, rejectionOfScan(requestId, 'moved'));
      return;
    }
    const result = scanReplica(context, this.options, wanted, passesDeleted);
    const load = ownLoad.report(context.nowMs);
    context.send(source, replicaScanReply({ requestId, status: 'read', load, ...result }));
  }

  /**
   * True if the coordinator chose the replica nodes from an outdated ring. Once a ring change is
   * complete, writes no longer go to the old replica nodes, so this node may have missed some.
   */
  private hasMoved(context: Context, source: ActorAddress, ringEpoch: number): boolean {
    const { ring, gossip } = this.options;
    const hasMoved = ringEpoch !== 0 && ringEpoch < ring.current.settled.epoch;
    context.probe.sometimes('node: a read uses an outdated ring', hasMoved);
    if (hasMoved) gossip.updateMember(context, source);
    return hasMoved;
  }

  // --------------------------------------------------------------------- storing replicated writes

  onReplicaPut(context: Context, source: ActorAddress, message: ReplicaPut): void {
    const { ownLoad, progress, replica } = this.options;
    const { requestId, copies } = message;
    ownLoad.add(context.nowMs, copies.length * REPLICA_WORK);

    // 1. Record the sender's latest commit, so that the sender can later detect a data loss.
    if (message.progress !== null) progress.observe(source, message.progress);

    // 2. Repairs expect no reply. Their request ID is 0, or negative if they are traced.
    if (!isAwaitedWrite(message)) {
      this.repair(context, copies);
      return;
    }

    // 3. Merge each record into the local one. `others` lists those that were not stored.
    const answer = replica.beginReplicaWrites(message.answer);
    const others: ReplicaWriteResult[] = [];
    for (let index = 0; index < copies.length; index++) {
      const copy = copies[index]!;
      const status = this.store(context, message, copy);
      // Only the coordinator of a write sends its progress.
      if (status === 'stored' && message.progress !== null)
        replica.onClientWrite(copy.partition, copy.key);
      if (status === 'stored') continue;
      others.push({ index, status, epoch: replica.epochOf(copy.partition) });
    }
    replica.endReplicaWrites(answer);

    // 4. The reply is sent after the turn's commit is fsynced, or earlier if the sender allows it.
    const load = ownLoad.report(context.nowMs);
    context.send(source, replicaPutReply({ requestId, load, answer, status: 'stored', others }));
  }

  private store(context: Context, message: ReplicaPut, copy: ReplicaWrite): ReplicaWriteStatus {
    const { replica, gossip } = this.options;
    if (gossip.isDeparting || context.probe.buggify('node: reject a replica write')) {
      return 'overloaded';
    }
    const { partition, key, record, epoch } = copy;
    const hintFor = this.hintTarget(context, copy);
    const status = replica.merge(context, partition, key, record, epoch, hintFor);
    if (hintFor !== null && status === 'stored') this.onHint(context, message, copy, hintFor);
    return status;
  }

  private repair(context: Context, copies: readonly ReplicaWrite[]): void {
    if (this.options.gossip.isDeparting) return;
    for (const copy of copies) {
      const { partition, key, record, epoch } = copy;
      const hintFor = this.hintTarget(context, copy);
      this.options.replica.repair(context, partition, key, record, epoch, hintFor);
    }
  }

  /**
   * Returns the replica node for which this node must store the record as a hint, or `null` if this
   * node is a replica node itself.
   */
  private hintTarget(
    context: Context,
    { partition, record, hintFor }: ReplicaWrite,
  ): ActorAddress | null {
    const owners = this.options.ring.owners(partition, replicationFactorOf(record));
    return owners.includes(context.self) ? null : (hintFor ?? owners[0]!);
  }

  private onHint(
    context: Context,
    { requestId, progress }: ReplicaPut,
    copy: ReplicaWrite,
    hintFor: ActorAddress,
  ): void {
    const { handoff, onHandoffDue } = this.options;
    if (copy.hintFor === null) {
      const targets = this.keepForAll(copy);
      // Only a coordinator sets `progress`, so any other write has been forwarded.
      if (progress === null) for (const target of targets) handoff.onMisdirected(context, target);
    }
    handoff.tracedHints.add(copy, traceIdOf(requestId));
    if (handoff.onHintAdded(hintFor)) onHandoffDue(context);
  }

  /**
   * Makes all replica nodes the targets of a hint. This is needed if the sender uses a different
   * ring and took this node for a replica node. Targeting only the first replica node is not
   * enough: that node may be the sender, which already has the record.
   * @returns the targets
   */
  private keepForAll({ partition, key }: ReplicaWrite): readonly ActorAddress[] {
    const { hints, ring } = this.options;
    const held = hints.read(partition, key);
    if (!(held instanceof Uint8Array)) return [];
    // The stored hint may have a higher replication factor than the record that just arrived.
    const targets = ring.owners(partition, replicationFactorOf(held));
    hints.retarget(partition, key, targets);
    return targets;
  }
}
