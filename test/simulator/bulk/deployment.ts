/**
 * The cluster and the processes on which a workload of the bulk run runs. `world-deployment.ts` has one process at a
 * time in the simulator's own host. The tests have another deployment, whose processes share the real host.
 */
import type { Client } from '../../../lib/client/client.ts';
import { type ActorAddress, isIndexKey, type RecordKey } from '../../../lib/core/base/address.ts';
import { type Clocks, queueMicrotask } from '../../../lib/core/base/time.ts';
import type { NetworkCommand } from '../../../lib/core/network/rules.ts';
import type { Ring } from '../../../lib/core/ring/ring.ts';
import type { OwnItems } from '../../../lib/maps/contract/store/item-access.ts';
import type { StagedChange } from '../../../lib/maps/sequencer/tracking/write-tracker.ts';
import { DeferredChecker } from '../checkers/deferred-checker.ts';
import type { BulkProcess } from './bulk-process.ts';

/** The faults that a workload injects itself. */
export interface NodeFaults {
  pause(node: ActorAddress): void;
  resume(node: ActorAddress): void;
  slowDisk(node: ActorAddress, syncMs: number): void;
  applyNetwork(command: NetworkCommand): void;
}

type SequencerClient = Pick<
  Client,
  'startGet' | 'startRange' | 'startCount' | 'startScan' | 'startPut' | 'overlay'
>;

export abstract class Deployment {
  /** The clocks of the processes. */
  abstract readonly clock: Clocks;
  abstract readonly ring: Ring;
  abstract readonly upNodes: readonly ActorAddress[];
  abstract readonly areAllNodesUp: boolean;
  /** True if the sequencer has resolved the in-doubt writes of earlier processes. */
  abstract readonly isSettled: boolean;
  abstract readonly isRingSettled: boolean;
  /** The time within which `close()` must settle all calls. */
  abstract readonly closeMsMax: number;
  /** The latest expiry time of an item that a node has garbage-collected. */
  abstract readonly collectedExpiryMs: number;
  /** The number of the sequencer's reads that were not served from its caches. */
  nodeReadCount = 0;
  /** For each index entry, the number of its writes that no process has seen acknowledged. */
  readonly unacknowledged = new Map<RecordKey, number>();
  onStaged: (change: StagedChange, isWithdrawn: boolean) => void = () => {};
  /** Is called with each violation of I39. */
  onViolation: (problem: string) => void = () => {};
  private checker: DeferredChecker | null = null;
  private interruption: { writesLeft: number; readonly act: () => void } | null = null;
  /** The callers that wait for the running sequencer to exit, or `null` if none is running. */
  private exitListeners: (() => void)[] | null = null;

  /** True if the last sequencer has reported a write that only an intent has made durable. */
  get hasDeferredWrites(): boolean {
    return this.checker?.hasDeferred === true;
  }

  /** Resolves to a process, in which the caller can act until its next `await` of anything else. */
  abstract enter(): Promise<BulkProcess>;

  /** Works like {@link enter}, but no fault ends that process from then on. */
  abstract reserve(): Promise<BulkProcess>;

  /**
   * Ends a process with calls in flight, and starts another one.
   *
   * @param missing If this is given, that process has the sequencer. The next one starts without this node, or
   * with all nodes if it is `null`.
   */
  abstract crash(missing?: ActorAddress | null): void;

  /**
   * Ends the host, unless it is the reserved process, and lets another process take over.
   *
   * @param _onFailover Is called in the reserved process at the moment when that has found the next host.
   */
  failOver(_onFailover: () => void): void {}

  abstract setClockBack(setBackMs: number): void;

  /** Resolves when the faults are in effect. */
  abstract inject(act: (faults: NodeFaults) => void): Promise<void>;

  /** Calls `act` once the sequencer has had this many writes acknowledged. It replaces an earlier request. */
  interruptAfter(writeCount: number, act: () => void = () => this.crash()): void {
    this.interruption = { writesLeft: writeCount, act };
  }

  cancelInterruption(): void {
    this.interruption = null;
  }

  /** Calls `listener` when all sequencers that have started so far have exited, which may be now. */
  afterExit(listener: () => void): void {
    if (this.exitListeners === null) listener();
    else this.exitListeners.push(listener);
  }

  protected onSequencerExit(): void {
    const listeners = this.exitListeners ?? [];
    this.exitListeners = null;
    for (const listener of listeners) listener();
  }

  /**
   * Counts and checks the requests of a sequencer that is starting.
   *
   * @param itemsOf Returns the sequencer once it exists. Its recovery writes before its first commit.
   */
  protected onSequencerStart(client: SequencerClient, itemsOf: () => OwnItems | null): void {
    const checker = new DeferredChecker(client, (problem) => this.onViolation(problem));
    let observed: OwnItems | null = null;
    this.checker = checker;
    this.exitListeners = [];
    const reads = ['startGet', 'startRange', 'startCount', 'startScan'] as const;
    for (const name of reads) {
      const start = client[name].bind(client) as (...given: unknown[]) => unknown;
      const counted = (...given: unknown[]): unknown => {
        this.nodeReadCount++;
        return start(...given);
      };
      Object.assign(client, { [name]: counted });
    }
    const startPut = client.startPut.bind(client);
    const counted: typeof startPut = (partition, key, write, settings, onDone, onFailed) => {
      if (observed === null) {
        observed = itemsOf();
        observed?.observeWrites(checker.onWrite);
      }
      const endPut = 'record' in write ? checker.beginPut(key, write) : null;
      this.countUnacknowledged(key, 1);
      const onAcknowledged: typeof onDone = (result) => {
        const { interruption } = this;
        endPut?.(true);
        this.countUnacknowledged(key, -1);
        if (interruption !== null && --interruption.writesLeft === 0)
          queueMicrotask(interruption.act);
        onDone(result);
      };
      return startPut(partition, key, write, settings, onAcknowledged, (error) => {
        endPut?.(false);
        onFailed(error);
      });
    };
    Object.assign(client, { startPut: counted });
  }

  private countUnacknowledged(key: RecordKey, count: number): void {
    const { unacknowledged } = this;
    if (isIndexKey(key)) unacknowledged.set(key, (unacknowledged.get(key) ?? 0) + count);
  }
}
