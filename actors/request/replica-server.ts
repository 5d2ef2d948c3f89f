/**
 * Answers the coordinators of other nodes: reads a record or a page for them, and stores copies
 * (Dynamo §4.5, §4.6).
 */
import type { ActorAddress, RequestId } from '../../lib/core/base/address.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import {
  type CopyStatus,
  emptyPage,
  type OtherCopy,
  type RecordAnswer,
  type RecordCopy,
  type RecordQuestion,
  type ReplicaGet,
  type ReplicaPut,
  type ReplicaScan,
  refusalOfReads,
  replicaGetReply,
  replicaPutReply,
  replicaScanReply,
} from '../../lib/core/protocol/messages.ts';
import { traceIdOf } from '../../lib/core/protocol/trace-ids.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { type OwnLoad, REPLICA_WORK } from '../../lib/core/runtime/load.ts';
import { CORRUPT } from '../../lib/core/store/contract.ts';
import type { HintedHandoff } from '../maintenance/hinted-handoff.ts';
import type { HintTable } from '../replica/hint-table.ts';
import type { MemberProgress } from '../replica/member-progress.ts';
import type { PageReader } from '../replica/page-reader.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { Replica } from '../replica/replica.ts';
import type { Gossip } from '../ring/gossip.ts';

/**
 * After this many bytes of records the other answers go in a message of their own. A mailbox that is
 * nearly full takes smaller messages, and one that is lost costs fewer reads their answer.
 */
const REPLY_BYTES_MAX = 256 * 1024;

interface ReplicaServerOptions {
  readonly ring: RingView;
  readonly replica: Replica;
  readonly hints: HintTable;
  readonly metadata: PartitionMetadata;
  readonly pages: PageReader;
  readonly progress: MemberProgress;
  readonly gossip: Gossip;
  readonly handoff: HintedHandoff;
  /** Counts the requests that are answered here too. */
  readonly ownLoad: OwnLoad;
  /** Called when a new hint can be handed over at once. */
  readonly onHandoffDue: (context: Context) => void;
}

export class ReplicaServer {
  private readonly options: ReplicaServerOptions;

  constructor(options: ReplicaServerOptions) {
    this.options = options;
  }

  onReplicaGet(context: Context, source: ActorAddress, message: ReplicaGet): void {
    const { ownLoad } = this.options;
    const { requestId, ringEpoch, questions } = message;
    ownLoad.add(context.nowMs, questions.length * REPLICA_WORK);
    if (this.hasMoved(context, source, ringEpoch)) {
      context.send(source, refusalOfReads(requestId, 'moved'));
      return;
    }
    const load = ownLoad.report(context.nowMs);
    let first = 0;
    let answers: RecordAnswer[] = [];
    let bytes = 0;
    const bytesMax = context.probe.buggify('node: answer reads one by one') ? 1 : REPLY_BYTES_MAX;
    for (const question of questions) {
      if (bytes >= bytesMax) {
        context.probe.sometimes('node: answers to reads take several messages', true);
        context.send(source, replicaGetReply({ requestId, status: 'read', load, first, answers }));
        first += answers.length;
        answers = [];
        bytes = 0;
      }
      const answer = this.read(context, question);
      answers.push(answer);
      if (answer.record !== null) bytes += answer.record.length;
    }
    context.send(source, replicaGetReply({ requestId, status: 'read', load, first, answers }));
  }

  private read(context: Context, { partition, key, epoch }: RecordQuestion): RecordAnswer {
    const { replica, metadata } = this.options;
    replica.observeEpoch(context, partition, epoch);
    // A fallback has no copy of its own, and answers with its hint (Dynamo §4.6).
    const held = replica.readWithHint(partition, key);
    return {
      record: held === CORRUPT ? null : held,
      isCorrupt: held === CORRUPT,
      isBehind: metadata.isBehind(partition),
      epoch: replica.epochOf(partition),
    };
  }

  onReplicaScan(context: Context, source: ActorAddress, message: ReplicaScan): void {
    const { replica, pages, ownLoad } = this.options;
    const { requestId, wanted, ringEpoch, passesDeleted } = message;
    const { partition } = wanted;
    ownLoad.add(context.nowMs, REPLICA_WORK);
    replica.observeEpoch(context, partition, message.epoch);
    const hasMoved = this.hasMoved(context, source, ringEpoch);
    const { begin, page } = hasMoved
      ? { begin: null, page: emptyPage }
      : pages.read(context, wanted, passesDeleted);
    const status = hasMoved ? 'moved' : 'read';
    const load = ownLoad.report(context.nowMs);
    const epoch = replica.epochOf(partition);
    const isBehind = this.options.metadata.isBehind(partition);
    context.send(
      source,
      replicaScanReply({ requestId, status, begin, page, load, epoch, isBehind }),
    );
  }

  /**
   * True if the coordinator chose the owners by an outdated ring. Writes under the settled ring no
   * longer go to the owners of an older one, so the answer might lack them.
   */
  private hasMoved(context: Context, source: ActorAddress, ringEpoch: number): boolean {
    const { ring, gossip } = this.options;
    const hasMoved = ringEpoch !== 0 && ringEpoch < ring.present.settled.epoch;
    context.probe.sometimes('node: a coordinator reads by a ring that is no more', hasMoved);
    if (hasMoved) gossip.updateMember(context, source);
    return hasMoved;
  }

  // --------------------------------------------------------------------------- copies, step by step

  onReplicaPut(context: Context, source: ActorAddress, message: ReplicaPut): void {
    const { ownLoad, progress, replica, gossip } = this.options;
    const { requestId, copies } = message;
    ownLoad.add(context.nowMs, copies.length * REPLICA_WORK);

    // 1. If the sender's store ever loses commits, this node can tell how far it had got.
    if (message.progress !== null) progress.observe(source, message.progress);

    // 2. Nobody waits for copies of read repair (0; below 0 if traced).
    if (requestId <= 0) {
      if (!gossip.isDeparting) this.repair(context, copies);
      return;
    }

    // 3. Each copy is merged into what the node has. `others` names those that were not stored.
    const answer = replica.beginReplicaWrites(message.answer);
    const others: OtherCopy[] = [];
    for (let index = 0; index < copies.length; index++) {
      const copy = copies[index]!;
      const status = this.store(context, requestId, copy);
      if (status === 'stored') continue;
      others.push({ index, status, epoch: replica.epochOf(copy.partition) });
    }
    replica.endReplicaWrites();

    // 4. The answer leaves when the turn's commit is synced, or before that if the sender allows it.
    const load = ownLoad.report(context.nowMs);
    context.send(source, replicaPutReply({ requestId, load, answer, status: 'stored', others }));
  }

  private store(context: Context, requestId: RequestId, copy: RecordCopy): CopyStatus {
    const { replica, gossip } = this.options;
    if (gossip.isDeparting || context.probe.buggify('node: refuse a write of another')) {
      return 'overloaded';
    }
    const { partition, key, record, epoch } = copy;
    const hintFor = this.hintTarget(context, copy);
    const status = replica.merge(context, partition, key, record, epoch, hintFor);
    if (hintFor !== null && status === 'stored') this.onHint(context, requestId, copy, hintFor);
    return status;
  }

  private repair(context: Context, copies: readonly RecordCopy[]): void {
    for (const copy of copies) {
      const { partition, key, record, epoch } = copy;
      const hintFor = this.hintTarget(context, copy);
      this.options.replica.repair(context, partition, key, record, epoch, hintFor);
    }
  }

  /**
   * The owner for which this node is to keep the record as a hint; `null` if the node is an owner
   * itself, and so keeps its own copy.
   */
  private hintTarget(
    context: Context,
    { partition, record, hintFor }: RecordCopy,
  ): ActorAddress | null {
    const owners = this.options.ring.owners(partition, replicationFactorOf(record));
    return owners.includes(context.self) ? null : (hintFor ?? owners[0]!);
  }

  private onHint(
    context: Context,
    requestId: RequestId,
    copy: RecordCopy,
    hintFor: ActorAddress,
  ): void {
    const { handoff, onHandoffDue } = this.options;
    if (copy.hintFor === null) this.keepForAll(copy);
    handoff.tracedHints.add(copy, traceIdOf(requestId));
    if (handoff.onHintAdded(hintFor)) onHandoffDue(context);
  }

  /**
   * The sender's ring and this node's differ: for the sender this node is an owner, so it counts on
   * the copy here. The copy is therefore kept as a hint for all owners. A hint for the first owner
   * alone would not do, because that may be the sender, which has the record already.
   */
  private keepForAll({ partition, key }: RecordCopy): void {
    const { hints, ring } = this.options;
    const held = hints.read(partition, key);
    if (!(held instanceof Uint8Array)) return;
    // The record held so far may have a greater N than the new one.
    hints.retarget(partition, key, ring.owners(partition, replicationFactorOf(held)));
  }
}
