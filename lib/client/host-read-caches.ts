/**
 * The host's handle on the shared-memory read caches. Nodes publish recently read records in them,
 * and clients read those without a message. See `lib/client/shared-cache-reads.ts`.
 */
import type { ActorAddress } from '../core/base/address.ts';
import {
  createReadCache,
  READ_CACHE_BYTES_MAX,
  ReadCache,
  readCacheUsedBytes,
} from '../core/runtime/read-cache.ts';
import { createReadGate, type LinkState, ReadGate } from '../core/runtime/read-gate.ts';
import type { SharedMemory } from './shared-cache-reads.ts';

/** The total size of the read cache, and the initial nodes and threads that share it. */
interface ReadCacheSize {
  readonly bytesMax: number;
  readonly nodeCount: number;
  readonly threadCount: number;
}

export class HostReadCaches {
  /**
   * The shared buffers. If caching is disabled, there is only the gate, through which the nodes still
   * report what they have garbage-collected.
   */
  readonly shared: SharedMemory;
  private readonly copies = new Map<ActorAddress, SharedArrayBuffer>();
  private readonly gate: ReadGate;
  /** The buffers of each thread. A thread has several only if its share is too large for one. */
  private readonly buffers = new Map<number, SharedArrayBuffer[]>();
  private readonly size: ReadCacheSize | null;

  /** @param size The size of the cache, or `null` to disable caching. */
  constructor(size: ReadCacheSize | null) {
    const gate = createReadGate();
    this.gate = new ReadGate(gate);
    this.size = size;
    this.shared = { gate, copies: this.copies };
  }

  /** An upper bound on the resident memory of the caches. */
  get usedBytes(): number {
    const buffers = [...this.buffers.values()].flat();
    return buffers.reduce((sum, buffer) => sum + readCacheUsedBytes(buffer), 0);
  }

  /** Assigns a node to a buffer of its thread. The node must never run on another thread. */
  addNode(node: ActorAddress, threadIndex: number): void {
    if (this.size === null) return;
    const [next, ...others] =
      this.buffers.get(threadIndex) ?? createBuffers(this.size, threadIndex);
    this.buffers.set(threadIndex, [...others, next!]);
    this.copies.set(node, next!);
  }

  /** Drops the references to the buffers, so that a closed host does not keep them in memory. */
  close(): void {
    this.buffers.clear();
    this.copies.clear();
  }

  /** Forgets a permanently removed node, whose hints would otherwise stay in the read gate forever. */
  forgetNode(node: ActorAddress): void {
    this.gate.reset(node);
    this.copies.delete(node);
  }

  /** Records whether a node is paused. A restart always clears this flag. */
  setPaused(node: ActorAddress, isPaused: boolean): void {
    this.gate.setPaused(node, isPaused);
  }

  /** Records whether links have injected faults or zone latency, which direct requests would bypass. */
  setLinkState(state: LinkState): void {
    this.gate.setLinkState(state);
  }

  /** Disables reads from the shared-memory caches while links have observers. Writes are unaffected. */
  setObserved(isObserved: boolean): void {
    this.gate.setObserved(isObserved);
  }
}

/** Allocates a thread's share of the cache, which is proportional to its initial nodes. */
function createBuffers(size: ReadCacheSize, threadIndex: number): SharedArrayBuffer[] {
  // A thread without nodes needs a share for those that join later.
  const nodeCount = Math.max(size.nodeCount, size.threadCount);
  const bytes =
    (size.bytesMax * Math.ceil((nodeCount - threadIndex) / size.threadCount)) / nodeCount;
  const length = Math.max(1, Math.ceil(bytes / READ_CACHE_BYTES_MAX));
  return Array.from({ length }, () => createReadCache(bytes / length));
}

/** Returns the part of the shared memory that one node uses. */
export function shareOf({ gate, copies }: SharedMemory, node: ActorAddress): SharedMemory {
  const own = copies.get(node);
  return { gate, copies: new Map(own && [[node, own]]) };
}

/**
 * Returns a node's shared-memory read cache and the gate that tells clients whether they may use
 * the caches. The cache is `null` if caching is disabled.
 */
export function memoryOf(
  memory: SharedMemory | null,
  node: ActorAddress,
  nodeCount = 1,
): { readonly gate: ReadGate; readonly copies: ReadCache | null } | null {
  if (memory === null) return null;
  const copies = memory.copies.get(node);
  return {
    gate: new ReadGate(memory.gate),
    copies: copies === undefined ? null : new ReadCache(copies, node, nodeCount),
  };
}
