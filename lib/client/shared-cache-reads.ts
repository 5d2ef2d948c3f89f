/**
 * Reads records for direct gets (`direct-gets.ts`) from the nodes' shared-memory read caches,
 * without sending a message.
 *
 * Such a read succeeds only if R replica nodes have cached the same digest for the key, and one
 * of them has also cached the record. It therefore never needs a merge. If any node has cached
 * another record and has stored no later one, the read goes to a coordinator, which can repair it.
 *
 * The result is as fresh as a quorum read, because a node replaces a cached record before it
 * acknowledges a new version, and an acknowledged write is on W replicas. `read-shortcuts.ts` decides
 * when that holds, and whose caches may be used.
 *
 * A superseded entry, whose successor waits for an fsync, is ignored unless every node has the same one. The
 * write is then durable on no node, so even a read with R=1 or after a write with W=1 does not miss
 * an acknowledged write because of the cache.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../core/base/address.ts';
import type { RingDisks } from '../core/ring/disks.ts';
import { hashCacheKey, ReadCache, readCacheUsedBytes } from '../core/runtime/read-cache.ts';
import { ReadGate } from '../core/runtime/read-gate.ts';

/** The memory that all threads of a cluster share. */
export interface SharedMemory {
  readonly gate: SharedArrayBuffer;
  readonly copies: ReadonlyMap<ActorAddress, SharedArrayBuffer>;
}

interface DirectResult {
  readonly record: Uint8Array;
  readonly owner: ActorAddress;
}

export class SharedCacheReads {
  readonly gate: ReadGate;
  private readonly copiesOf: (ReadCache | undefined)[] = [];
  /** The position of each replica node's entry during a read. */
  private readonly positions: number[] = [];
  private readonly buffers = new Set<SharedArrayBuffer>();

  constructor({ gate, copies }: SharedMemory) {
    this.gate = new ReadGate(gate);
    for (const [node, buffer] of copies) this.addNode(node, buffer);
  }

  get collectedExpiryMs(): number {
    return this.gate.collectedExpiryMs;
  }

  collectedExpiryOf(key: RecordKey): number {
    return this.gate.collectedExpiryOf(key);
  }

  takeCollectedExpiryMs(): number {
    return this.gate.takeCollectedExpiryMs();
  }

  /** An upper bound on the resident memory of the caches. */
  get usedBytes(): number {
    return [...this.buffers].reduce((sum, buffer) => sum + readCacheUsedBytes(buffer), 0);
  }

  addNode(node: ActorAddress, copies: SharedArrayBuffer): void {
    this.buffers.add(copies);
    this.copiesOf[node] = new ReadCache(copies, node);
  }

  /** Drops the references to the caches, so that a closed client does not keep them in memory. */
  close(): void {
    this.copiesOf.length = 0;
    this.buffers.clear();
  }

  /**
   * Reads a record from the caches. Returns `null` if the read needs messages.
   *
   * @param needed The number of replica nodes that must have cached the same digest (R).
   * @param disks If given, a quorum of several replicas must span more than one disk.
   * @param agreeing Receives the nodes whose caches were compared.
   */
  read(
    partition: PartitionId,
    key: RecordKey,
    owners: readonly ActorAddress[],
    needed: number,
    disks: RingDisks | null = null,
    agreeing?: ActorAddress[],
  ): DirectResult | null {
    const { copiesOf, positions } = this;
    const hash = hashCacheKey(partition, key);
    let supersededCount = 0;
    for (let index = 0; index < owners.length; index++) {
      const copies = copiesOf[owners[index]!];
      if (copies === undefined) return null;
      positions[index] = copies.find(hash, partition, key);
      if (positions[index] !== 0 && copies.isSuperseded) supersededCount++;
    }
    const isWritePending = supersededCount === owners.length;

    // `source` is the first cache that has the record, or the latest one with a digest until then.
    let source: ReadCache | null = null;
    let sourcePosition = 0;
    let owner = owners[0]!;
    let count = 0;
    let needsOtherDisk = disks !== null && needed > 1;
    for (let index = 0; index < owners.length; index++) {
      const node = owners[index]!;
      const copies = copiesOf[node]!;
      const position = positions[index]!;
      if (position === 0 || (copies.isSuperseded && !isWritePending)) continue;
      if (source !== null) {
        if (!source.hasSameDigest(sourcePosition, copies, position)) return null;
        // The entry that is not used further is validated now, and the other one later.
        const isIntact = source.hasRecord
          ? copies.isIntact(position)
          : source.isIntact(sourcePosition);
        if (!isIntact) return null;
        needsOtherDisk &&= !disks!.areApart(owner, node);
      }
      if (source === null || !source.hasRecord) {
        source = copies;
        sourcePosition = position;
        owner = node;
      }
      agreeing?.push(node);
      count++;
    }
    if (count < needed || needsOtherDisk || source === null || !source.hasRecord) return null;
    const record = source.read();
    return source.isIntact(sourcePosition) ? { record, owner } : null;
  }
}
