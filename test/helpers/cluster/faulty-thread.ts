/**
 * A thread of a cluster that fails on command, for tests of supervision and of full disks. It begins
 * with this file in the place of `workers/thread/thread-entry.ts` in clusters that are opened with
 * `faultyThreads`.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { unreachable } from '../../../lib/core/base/assert.ts';
import { type ErrorCode, RingletError } from '../../../lib/core/errors.ts';
import type { PartitionStore } from '../../../lib/core/store/partition-store.ts';
import { firstTask } from '../../../workers/thread/first-task.ts';
import { NodeThread, type ThreadApi } from '../../../workers/thread/node-thread.ts';
import type { ThreadTask } from '../../../workers/transport/thread-messages.ts';

/**
 * `disk-full`, `disk-error`: the next commit of a put fails, in each node that runs on the thread
 * when the fault is injected. `close-error`: the store of the first node cannot be closed.
 * `silent-stop`: the thread ends when it is told to stop, and does not answer. The others end or block the whole thread.
 */
export type ThreadFault =
  | 'throw'
  | 'exit'
  | 'out-of-memory'
  | 'hang'
  | 'disk-full'
  | 'disk-error'
  | 'close-error'
  | 'silent-stop';

/** The control methods of a thread that fails on command. */
export interface FaultyThreadApi extends ThreadApi {
  injectFault(fault: ThreadFault): void;
  /**
   * Limits the pages of a node's file; `null` lifts the limit. It holds from the node's next start,
   * or from its next attempt to write to a full disk, until the thread ends.
   */
  limitDisk(address: ActorAddress, pageCount: number | null): void;
}

/** SQLite's own limit. */
const DISK_PAGES_MAX = 0xffff_fffe;

class FaultyThread extends NodeThread implements FaultyThreadApi {
  private readonly diskPages: Map<ActorAddress, number>;
  private isSilent = false;

  constructor(task: ThreadTask) {
    const diskPages = new Map<ActorAddress, number>();
    super(task, (address) => ({
      diskPagesMax: () => diskPages.get(address) ?? DISK_PAGES_MAX,
    }));
    this.diskPages = diskPages;
  }

  injectFault(fault: ThreadFault): void {
    const stores = [...this.runner.all()].map(({ store }) => store);
    if (fault === 'silent-stop') {
      this.isSilent = true;
      return;
    }
    // Faults of stores must be in place when this call returns. The others end the thread, so its
    // answer must leave first.
    if (fault === 'disk-full' || fault === 'close-error') fail(fault, stores);
    else setImmediate(() => fail(fault, stores));
  }

  override stop(): void | Promise<void> {
    // Faults of commits are meant for nodes that run: a store also commits when it is closed.
    for (const { store } of this.runner.all()) Reflect.deleteProperty(store, 'commit');
    super.stop();
    if (this.isSilent) return new Promise(() => {});
  }

  limitDisk(address: ActorAddress, pageCount: number | null): void {
    if (pageCount === null) this.diskPages.delete(address);
    else this.diskPages.set(address, pageCount);
  }
}

function fail(fault: Exclude<ThreadFault, 'silent-stop'>, stores: readonly PartitionStore[]): void {
  switch (fault) {
    case 'throw':
      throw new Error('a fault was injected');
    case 'exit':
      return process.exit(7);
    case 'hang':
      // Waits forever. An endless loop would take the processor from the other threads.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
      return;
    case 'out-of-memory': {
      const hoard: number[][] = [];
      for (;;) hoard.push(new Array<number>(1000).fill(Math.random()));
    }
    case 'disk-full':
      for (const store of stores) failNextCommit(store, 'RINGLET_DISK_FULL');
      return;
    case 'disk-error':
      for (const store of stores) failNextCommit(store, 'RINGLET_STORE_FAILED');
      return;
    case 'close-error':
      stores[0]!.close = () => {
        throw new RingletError('RINGLET_STORE_FAILED', 'a fault was injected');
      };
      return;
    default:
      return unreachable(fault);
  }
}

/** Commits without a put go on succeeding: every turn commits. */
function failNextCommit(store: PartitionStore, code: ErrorCode): void {
  const { putCount } = store.stats();
  store.commit = () => {
    if (store.stats().putCount === putCount) return;
    throw new RingletError(code, 'a fault was injected');
  };
}

new FaultyThread(await firstTask);
