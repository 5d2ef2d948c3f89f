/**
 * Decides whether a read may be retried after a failover. A client sends a write without waiting for its earlier reads
 * of the same item, because the sequencer keeps their order. If the host then exits, the write may have been applied
 * although the read has no response, and the next host would show that read a later write.
 */
import type { ItemLocation } from '../../lib/maps/contract/format/item.ts';
import type { SnapshotRequest } from '../../lib/maps/contract/store/isolation-access.ts';
import type { PlannedWrite } from '../../lib/maps/contract/store/many-writes.ts';
import type { Call } from '../transport/item-calls.ts';

export interface UnfinishedRead {
  readonly rank: number;
  /** It is `null` for a snapshot, which must see no later write of any item. */
  readonly locations: readonly ItemLocation[] | null;
  /** True once a later write of one of its items may have been applied. */
  isOvertaken: boolean;
}

export class UnfinishedReads {
  private readonly reads = new Set<UnfinishedRead>();

  /** Returns `null` unless the call is a read whose order among the client's writes is guaranteed. */
  add({ method }: Call, [first]: readonly unknown[], rank: number): UnfinishedRead | null {
    let locations: UnfinishedRead['locations'];
    if (method === 'read') locations = [first as ItemLocation];
    else if (method === 'readInOrder') locations = first as ItemLocation[];
    else if (method === 'openSnapshot' && (first as SnapshotRequest).reserved === null)
      locations = null;
    else return null;
    const read = { rank, locations, isOvertaken: false };
    this.reads.add(read);
    return read;
  }

  delete(read: UnfinishedRead): void {
    this.reads.delete(read);
  }

  /** Records a call that has failed with an unknown outcome. */
  onInDoubt(call: Call, given: readonly unknown[], rank: number): void {
    if (this.reads.size === 0) return;
    const written = new Set(writtenBy(call, given).map(({ recordKey }) => recordKey));
    for (const read of written.size > 0 ? this.reads : [])
      read.isOvertaken ||=
        read.rank < rank &&
        (read.locations?.some(({ recordKey }) => written.has(recordKey)) ?? true);
  }
}

function writtenBy({ method }: Call, [first, second]: readonly unknown[]): readonly ItemLocation[] {
  if (method === 'set') return [second as ItemLocation];
  if (method === 'change') return second as ItemLocation[];
  const writes = method === 'setMany' ? first : method === 'commit' ? second : [];
  return (writes as PlannedWrite[]).map(({ location }) => location);
}
