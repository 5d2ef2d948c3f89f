/**
 * The memory that nodes share with clients, as their host has it. Nodes publish records there that
 * were read lately, and clients read them without a message: see `lib/api/client/direct-reads.ts`.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import { createReadGate, HOST, ReadGate } from '../../core/runtime/read-gate.ts';
import { createSharedCopies, SharedCopies } from '../../core/runtime/shared-copies.ts';
import type { SharedMemory } from './direct-reads.ts';

export class HostMemory {
  /** `null` if there is none: then all reads are messages. */
  readonly shared: SharedMemory | null;
  private readonly copies = new Map<ActorAddress, SharedArrayBuffer>();
  private readonly gate: ReadGate;
  private readonly copyBytes: number;

  /**
   * @param copyBytes The size of each node's part; `null` if nothing is shared. The system allocates a
   * page only when it is first written to.
   */
  constructor(copyBytes: number | null) {
    const gate = createReadGate();
    this.gate = new ReadGate(gate);
    this.copyBytes = copyBytes ?? 0;
    this.shared = copyBytes === null ? null : { gate, copies: this.copies };
  }

  addNode(node: ActorAddress): void {
    if (this.shared !== null) this.copies.set(node, createSharedCopies(this.copyBytes));
  }

  /** Call this when a node is gone for good: reads no longer wait for it to open the gate. */
  forgetNode(node: ActorAddress): void {
    this.gate.forget(node);
    this.copies.delete(node);
  }

  /** A node that starts is not paused, whatever it was before. */
  setPaused(node: ActorAddress, isPaused: boolean): void {
    this.gate.setPaused(node, isPaused);
  }

  /** While links have faults or observers, direct reads are forbidden: they would bypass both. */
  setWatched(isWatched: boolean): void {
    if (isWatched) this.gate.close(HOST);
    else this.gate.forget(HOST);
  }
}

/** The part of the memory that a node writes to; `null` if it shares nothing. */
export function memoryOf(
  memory: SharedMemory | null,
  node: ActorAddress,
): { readonly gate: ReadGate; readonly copies: SharedCopies } | null {
  const copies = memory?.copies.get(node);
  if (memory === null || copies === undefined) return null;
  return { gate: new ReadGate(memory.gate), copies: new SharedCopies(copies) };
}
