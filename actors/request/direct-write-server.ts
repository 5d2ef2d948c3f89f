/**
 * The node's side of direct writes: stores the records of map items that the sequencer's client sends
 * without a coordinator (see `lib/client/direct-writes.ts`).
 *
 * Invariant: a node accepts direct writes only while it knows of no ring change. Partitions start to
 * move only after every member knows of the change, so the transfer includes each acknowledged write.
 * During the change, a coordinator replicates the writes to the replica nodes of both rings.
 */

import type { ActorAddress } from '../../lib/core/base/address.ts';
import { equalBytes } from '../../lib/core/base/bytes.ts';
import { newestSequenceNumber } from '../../lib/core/clock/sequenced-record.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import {
  type DirectPut,
  type DirectWriteResult,
  type DirectWriteStatus,
  directPutReply,
  type ReplicaWrite,
  rejectionOfDirectPut,
} from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { type OwnLoad, REPLICA_WORK } from '../../lib/core/runtime/load.ts';
import type { Admission } from '../replica/admission.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { MemberProgress } from '../replica/member-progress.ts';
import type { Replica } from '../replica/replica.ts';
import type { Gossip } from '../ring/gossip.ts';
import type { CoordinatorCounters } from './request-services.ts';

interface DirectWriteServerOptions {
  readonly ring: RingView;
  readonly replica: Replica;
  readonly progress: MemberProgress;
  readonly gossip: Gossip;
  readonly peers: Pick<FailureDetector, 'isDown'>;
  readonly admission: Pick<Admission, 'onForeground'>;
  readonly ownLoad: OwnLoad;
  readonly counters: Pick<CoordinatorCounters, 'putCount'>;
}

export class DirectWriteServer {
  private readonly options: DirectWriteServerOptions;

  constructor(options: DirectWriteServerOptions) {
    this.options = options;
  }

  onDirectPut(context: Context, client: ActorAddress, message: DirectPut): void {
    const { ring, replica, progress, gossip, admission, ownLoad } = this.options;
    const { requestId, ringEpoch, answer, latencyUs, copies } = message;
    ownLoad.add(context.nowMs, copies.length * REPLICA_WORK);
    if (latencyUs > 0) admission.onForeground(latencyUs / 1000, context.nowMs);
    for (const commit of message.commits) {
      if (commit.node !== context.self) progress.observe(commit.node, commit);
    }

    const isChanging = ring.current.planned !== null || gossip.isDeparting;
    const hasMoved = isChanging || ringEpoch !== ring.ring.epoch;
    context.probe.sometimes('node: a direct write races with a ring change', hasMoved);
    if (hasMoved) {
      if (ringEpoch < ring.ring.epoch) gossip.updateClient(context, client);
      context.send(client, rejectionOfDirectPut(message, 'moved'));
      return;
    }

    replica.beginReplicaWrites(answer);
    const others: DirectWriteResult[] = [];
    for (let index = 0; index < copies.length; index++) {
      const write = copies[index]!;
      const status = this.store(context, write);
      if (status === 'stored') continue;
      others.push({ index, status, epoch: replica.epochOf(write.partition) });
    }
    replica.endReplicaWrites(answer);
    const reply = { requestId, answer, progress: progress.next, status: 'stored', others } as const;
    context.send(client, directPutReply(reply));
  }

  private store(
    context: Context,
    { partition, key, record, epoch }: ReplicaWrite,
  ): DirectWriteStatus {
    const { ring, replica, peers, counters } = this.options;
    if (context.probe.buggify('node: reject a direct write')) return 'overloaded';
    // Two different rings can have the same epoch after nodes have lost their disks.
    const owners = ring.owners(partition, replicationFactorOf(record));
    const slot = owners.indexOf(context.self);
    if (slot < 0) return 'moved';
    const status = replica.replaceOrMerge(context, partition, key, record, epoch);
    if (status !== 'stored' && status !== 'replaced') return status;
    replica.onClientWrite(partition, key);
    // The first live replica node counts the write, so that the cluster's total includes it once.
    let first = 0;
    while (first < slot && peers.isDown(owners[first]!)) first++;
    if (first === slot) counters.putCount++;
    if (status === 'replaced') return 'stored';
    const held = replica.read(partition, key);
    if (!(held instanceof Uint8Array) || equalBytes(held, record)) return status;
    return newestSequenceNumber(held) > newestSequenceNumber(record) ? 'superseded' : status;
  }
}
