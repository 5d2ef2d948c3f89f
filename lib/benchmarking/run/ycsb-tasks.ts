/** Turns the operations of a YCSB workload or of recorded requests into tasks on a store, and checks each read for staleness. */
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs, type JitteredBackoff } from '../../core/base/backoff.ts';
import type { BenchStore } from '../targets/store.ts';
import type { WriteTracker } from '../workloads/consistency/write-tracker.ts';
import { StoreError } from '../workloads/store-error.ts';
import type { Task, TaskResult } from '../workloads/task.ts';
import type { CoreWorkload, Operation } from '../workloads/ycsb/core-workload.ts';

const LOAD_BACKOFF: JitteredBackoff = { firstMs: 25, maxMs: 2000, jitter: 0.5 };

/** The load stops retrying once no insert has succeeded for this long. */
const LOAD_STALL_MS_MAX = 20_000;

export type OperationSource = Pick<CoreWorkload, 'nextLoad' | 'drawOperation' | 'finishInsert'>;

export class YcsbTasks {
  /** The store of the next operations. A timeline replaces it when it changes the quorums. */
  store: BenchStore;
  readonly tracker: WriteTracker;
  private readonly source: OperationSource;
  private loadedMs: number | null = null;

  constructor(source: OperationSource, store: BenchStore, tracker: WriteTracker) {
    this.source = source;
    this.store = store;
    this.tracker = tracker;
  }

  /** Returns the next insert of the load phase. It retries if a server throttles it. */
  nextLoad(signal: AbortSignal): Task {
    const operation = this.source.nextLoad()!;
    return { kind: operation.kind, run: () => this.load(operation, signal) };
  }

  next(): Task {
    const operation = this.source.drawOperation();
    return { kind: operation.kind, run: () => this.perform(operation) };
  }

  private async load({ key, value }: Operation, signal: AbortSignal): Promise<undefined> {
    this.loadedMs ??= performance.now();
    for (let retryCount = 0; ; retryCount++) {
      try {
        await this.tracker.write(key, value, (stamped) => this.store.insert(key, stamped));
        this.loadedMs = performance.now();
        return;
      } catch (error) {
        const isRetryable = error instanceof StoreError && error.isRetryable;
        if (!isRetryable || performance.now() - this.loadedMs > LOAD_STALL_MS_MAX) throw error;
        await sleep(backoffMs(LOAD_BACKOFF, retryCount, { float: Math.random }));
        if (signal.aborted) throw error;
      }
    }
  }

  private async perform(operation: Operation): Promise<TaskResult | undefined> {
    const { tracker } = this;
    const store = this.store.nextClient?.() ?? this.store;
    const { kind, key, value, change } = operation;
    if (change !== undefined) {
      const current = await store.read(key);
      await tracker.write(key, change(current), (stamped) => store.update(key, stamped));
      return this.resultOf(key, current !== undefined);
    }
    switch (kind) {
      case 'READ': {
        const startMs = performance.now();
        const values = store.readSiblings
          ? await store.readSiblings(key)
          : listOf(await store.read(key));
        const staleMs = tracker.stalenessOf(key, values, startMs);
        const isFound = values.length > 0;
        const isDeleted = !isFound && tracker.hasDeleted(key);
        return { isFound, isDeleted, valueCount: values.length, staleMs };
      }
      case 'INSERT':
        await tracker
          .write(key, value, (stamped) => store.insert(key, stamped))
          .finally(() => this.source.finishInsert(operation));
        return;
      case 'UPDATE':
        await tracker.write(key, value, (stamped) => store.update(key, stamped));
        return;
      case 'SCAN':
        return { isFound: (await store.scan(key, operation.scanLength)) > 0 };
      case 'READ-MODIFY-WRITE':
        return this.resultOf(
          key,
          await tracker.write(key, value, (stamped) => store.readModifyWrite(key, stamped)),
        );
      case 'DELETE':
        await tracker.delete(key, () => store.delete(key));
        return;
    }
  }

  private resultOf(key: string, isFound: boolean): TaskResult {
    return { isFound, isDeleted: !isFound && this.tracker.hasDeleted(key) };
  }
}

function listOf(value: Uint8Array | undefined): Uint8Array[] {
  return value === undefined ? [] : [value];
}
