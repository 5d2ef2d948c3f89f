/**
 * Direct reads: the caller's own thread reads copies that the nodes keep in shared memory, without
 * a message.
 *
 * A direct read succeeds if R owners share the same bytes for the key. So it never has to merge or
 * repair. Otherwise the client asks a coordinator as usual.
 *
 * The result is as recent as that of a quorum. An owner removes its shared copy before it stores a
 * new version, and an acknowledged write is at W owners. Where that does not hold, or while owners
 * change, the gate is closed: `lib/core/runtime/read-gate.ts`.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../core/base/address.ts';
import type { RingDisks } from '../../core/ring/disks.ts';
import { ReadGate } from '../../core/runtime/read-gate.ts';
import { hashCopy, SharedCopies } from '../../core/runtime/shared-copies.ts';

/** The memory that all threads of a cluster share. */
export interface SharedMemory {
  readonly gate: SharedArrayBuffer;
  readonly copies: ReadonlyMap<ActorAddress, SharedArrayBuffer>;
}

interface DirectResult {
  readonly record: Uint8Array;
  readonly owner: ActorAddress;
}

export class DirectReads {
  private readonly gate: ReadGate;
  private readonly copiesOf: (SharedCopies | undefined)[] = [];

  constructor({ gate, copies }: SharedMemory) {
    this.gate = new ReadGate(gate);
    for (const [node, buffer] of copies) this.addNode(node, buffer);
  }

  addNode(node: ActorAddress, copies: SharedArrayBuffer): void {
    this.copiesOf[node] = new SharedCopies(copies);
  }

  /** True if these owners would answer a read at once, and nothing simulates or observes their links. */
  areAnswering(owners: readonly ActorAddress[], ringEpoch: number): boolean {
    const { gate } = this;
    for (const node of owners) if (!gate.isAt(node, ringEpoch) || gate.isPaused(node)) return false;
    return gate.isOpen;
  }

  /**
   * @param needed Owners that must share the same record (R).
   * @param disks If there are several owners, they must not all be on one of these disks.
   *
   * @returns `null` if a coordinator must be asked
   */
  read(
    partition: PartitionId,
    key: RecordKey,
    owners: readonly ActorAddress[],
    needed: number,
    ringEpoch: number,
    disks: RingDisks | null = null,
  ): DirectResult | null {
    const { gate } = this;
    if (!gate.isOpen) return null;
    const hash = hashCopy(partition, key);
    let first: SharedCopies | null = null;
    let firstPosition = 0;
    let owner = owners[0]!;
    let count = 0;
    let isOnOneDisk = disks !== null;
    for (let index = 0; index < owners.length && count < needed; index++) {
      const node = owners[index]!;
      const copies = this.copiesOf[node];
      if (copies === undefined || !gate.isAt(node, ringEpoch)) return null;
      const position = copies.find(hash, partition, key);
      if (position === 0) continue;
      if (isOnOneDisk && first !== null) {
        isOnOneDisk = !disks!.areApart(owner, node);
        if (isOnOneDisk && count === needed - 1) continue;
      }
      count++;
      if (first === null) {
        first = copies;
        firstPosition = position;
        owner = node;
      } else if (!first.hasSameRecord(firstPosition, copies, position)) return null;
      else if (!copies.isIntact(position)) return null;
    }
    if (first === null || count < needed) return null;
    const record = first.read(firstPosition);
    return first.isIntact(firstPosition) ? { record, owner } : null;
  }
}
