/**
 * Reads a page of many partition groups without coordinators. Each node gets one request for all of
 * its groups, and the replies are merged as a coordinator would merge them. The caller sends the
 * requests, so this module does no I/O.
 *
 * Invariant: a group has a page only if each of its R readers has replied itself, has lost no data,
 * and reports the same GC epochs. Any other group needs a coordinator.
 */
import type { ActorAddress, KeyOrder, PartitionId } from '../base/address.ts';
import type { DirectPage, RecordPage } from '../protocol/messages.ts';
import { filterPage, firstSkippedValue, mergeReplicas, type ReplicaPage } from './merge-pages.ts';
import type { PartitionGroup } from './partition-groups.ts';

/** A node's reply. `coordinator` is the node that sent it. */
interface DirectReply {
  readonly coordinator: ActorAddress;
  readonly direct: DirectPage | null;
}

export class DirectScan {
  /** The partitions to request from each node. */
  readonly requests: Map<ActorAddress, PartitionId[]> = new Map();
  private readonly readers = new Map<PartitionGroup, readonly ActorAddress[]>();
  private readonly replies = new Map<ActorAddress, DirectPage>();

  /** @param readersOf Returns a read quorum of a partition, or `null` if it needs a coordinator. */
  constructor(
    groups: readonly PartitionGroup[],
    readersOf: (partition: PartitionId) => readonly ActorAddress[] | null,
  ) {
    for (const group of groups) {
      const quorums = group.map(readersOf);
      if (quorums.includes(null)) continue;
      // A quorum of one partition is a quorum of its group. Reusing nodes saves requests.
      const readers = quorums.reduce((a, b) => (this.countNew(b!) < this.countNew(a!) ? b : a))!;
      this.readers.set(group, readers);
      for (const node of readers) {
        this.requests.set(node, (this.requests.get(node) ?? []).concat(group));
      }
    }
  }

  private countNew(nodes: readonly ActorAddress[]): number {
    return nodes.reduce((count: number, node) => count + (this.requests.has(node) ? 0 : 1), 0);
  }

  onReply(reader: ActorAddress, { coordinator, direct }: DirectReply): void {
    // A hedged request goes to another node, which must not count twice.
    if (coordinator === reader && direct !== null) this.replies.set(reader, direct);
  }

  /** Returns a group's merged page and one of its readers, or `null` if it needs a coordinator. */
  resultOf(
    group: PartitionGroup,
    order: KeyOrder,
  ): { page: RecordPage; coordinator: ActorAddress } | null {
    const readers = this.readers.get(group);
    if (readers === undefined) return null;
    const pages: ReplicaPage[] = [];
    let expected: DirectPage['epochs'] | undefined;
    for (const reader of readers) {
      const reply = this.replies.get(reader);
      if (reply === undefined) return null;
      const start = this.requests.get(reader)!.indexOf(group[0]!);
      const epochs = reply.epochs.slice(start, start + group.length);
      expected ??= epochs;
      if (expected.some((epoch, index) => epoch === null || epoch !== epochs[index])) return null;
      const { partitions } = reply.page;
      const page = filterPage(reply.page, (index) => group.includes(partitions[index]!));
      pages.push({ begin: reply.begin, page });
    }
    if (firstSkippedValue(pages, order) !== null) return null;
    return { page: mergeReplicas(pages, order), coordinator: readers[0]! };
  }
}
