/**
 * A node thread with fault injection, for tests of supervision and full disks. It replaces
 * `workers/thread/thread-entry.ts` in clusters that are opened with `faultyThreads`.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { unreachable } from '../../../lib/core/base/assert.ts';
import { type ErrorCode, RingletError } from '../../../lib/core/errors.ts';
import type { PartitionStore } from '../../../lib/core/store/partition-store.ts';
import { firstTask } from '../../../workers/thread/first-task.ts';
import { NodeThread, type ThreadApi } from '../../../workers/thread/node-thread.ts';
import type {
  NodeState,
  StopReport,
  ThreadTask,
} from '../../../workers/transport/thread-messages.ts';

/**
 * A fault that can be injected into a thread.
 *
 * - `disk-full`, `disk-error`: the next commit of a put fails on each node that is running on the
 *   thread when the fault is injected.
 * - `close-error`: closing the first node's store fails.
 * - `silent-stop`: the thread stops when it is told to, but never responds.
 * - `silent-polls`: the thread does not respond when the host polls the state of its nodes.
 * - The other faults terminate or block the whole thread.
 */
export type ThreadFault =
  | 'throw'
  | 'exit'
  | 'out-of-memory'
  | 'hang'
  | 'disk-full'
  | 'disk-error'
  | 'close-error'
  | 'silent-stop'
  | 'silent-polls';

/** The control API of a thread, extended with fault injection. */
export interface FaultyThreadApi extends ThreadApi {
  injectFault(fault: ThreadFault): void;
  /**
   * Limits the page count of a node's database, or removes the limit if it is `null`. The limit
   * applies from the node's next start, or its next retry after a full disk, until the thread
   * exits.
   */
  limitDisk(address: ActorAddress, pageCount: number | null): void;
}

/** The highest page count that SQLite allows. */
const DISK_PAGES_MAX = 0xffff_fffe;

class FaultyThread extends NodeThread implements FaultyThreadApi {
  private readonly diskPages: Map<ActorAddress, number>;
  private readonly silentCalls = new Set<ThreadFault>();

  constructor(task: ThreadTask) {
    const diskPages = new Map<ActorAddress, number>();
    super(task, (address) => ({
      diskPagesMax: () => diskPages.get(address) ?? DISK_PAGES_MAX,
    }));
    this.diskPages = diskPages;
  }

  injectFault(fault: ThreadFault): void {
    const stores = [...this.runner.all()].map(({ store }) => store);
    if (fault === 'silent-stop' || fault === 'silent-polls') {
      this.silentCalls.add(fault);
      return;
    }
    // Store faults must be installed before this call returns. The other faults end the thread, so
    // they are deferred until the response has been sent.
    if (fault === 'disk-full' || fault === 'close-error') fail(fault, stores);
    else setImmediate(() => fail(fault, stores));
  }

  override nodeStates(): NodeState[] {
    // The control channel awaits every result, so a pending promise withholds the response.
    if (this.silentCalls.has('silent-polls')) return new Promise(() => {}) as never;
    return super.nodeStates();
  }

  override async stop(): Promise<StopReport> {
    // A store also commits when it closes, and injected commit faults must not affect that commit.
    for (const { store } of this.runner.all()) Reflect.deleteProperty(store, 'commit');
    const closed = await super.stop();
    return this.silentCalls.has('silent-stop') ? new Promise(() => {}) : closed;
  }

  limitDisk(address: ActorAddress, pageCount: number | null): void {
    if (pageCount === null) this.diskPages.delete(address);
    else this.diskPages.set(address, pageCount);
  }
}

function fail(
  fault: Exclude<ThreadFault, 'silent-stop' | 'silent-polls'>,
  stores: readonly PartitionStore[],
): void {
  switch (fault) {
    case 'throw':
      throw new Error('a fault was injected');
    case 'exit':
      return process.exit(7);
    case 'hang':
      // `Atomics.wait` blocks forever without taking CPU time from other threads, as a busy loop
      // would.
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

/**
 * Makes the next commit that contains a put fail. Other commits still succeed, because every turn
 * commits.
 */
function failNextCommit(store: PartitionStore, code: ErrorCode): void {
  const { putCount } = store.stats();
  store.commit = () => {
    if (store.stats().putCount === putCount) return false;
    throw new RingletError(code, 'a fault was injected');
  };
}

new FaultyThread(await firstTask);
