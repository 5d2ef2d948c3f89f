/**
 * Stores the rewrites with which reads override the in-doubt writes of a missing node (`in-doubt-writes.ts`).
 *
 * An ordinary write would erase such a write when anti-entropy reaches the node. A rewrite has its own actor
 * (`sequenced-record.ts`), so the overridden write stays in the record as a sibling, however the two meet. Reads ignore
 * that sibling, and the sweep saves and removes it (`fence-sweep.ts`).
 *
 * The sweep visits only fenced areas, so a key without a fence first gets a **marker**, which is a fence that voids
 * nothing. The first markers cover single keys, and later ones a map or all maps.
 *
 * Invariant: the sweep visits every rewrite that has left a sibling. Otherwise, the nodes would count a deleted item. If
 * the marker cannot be stored, the read stays available by using an ordinary write, which leaves no sibling.
 */

import type { Client } from '../../../../client/client.ts';
import { allKeys } from '../../../../client/scans/scan.ts';
import { allPartitions, keyAfter, type PartitionId } from '../../../../core/base/address.ts';
import type { Steps } from '../../../../core/base/steps.ts';
import type { StepTime } from '../../../../core/base/time.ts';
import { isTransient } from '../../../../core/base/transient.ts';
import type { FoundItem, ItemLocation } from '../../../contract/format/item.ts';
import { mapRangeOf } from '../../../contract/format/key-ranges.ts';
import { FIRST_ATTEMPT_MS } from '../../../contract/reads/unsettled-keys.ts';
import type { ItemRequests } from '../../requests/item-requests.ts';
import { SharedTask } from '../../requests/shared-work.ts';
import type { TimedSettings } from '../../requests/timed-settings.ts';
import { type Area, createFence } from './fence.ts';
import type { FenceTable } from './fence-table.ts';

interface RewritesOptions {
  readonly client: Pick<Client, 'ring' | 'replicaHealthOf'>;
  readonly time: StepTime;
  readonly requests: ItemRequests;
  readonly table: FenceTable;
  readonly mayHideKeys: (partition: PartitionId) => boolean;
}

export class Rewrites {
  private readonly options: RewritesOptions;
  private readonly running = new Map<SharedTask<unknown>, PartitionId>();
  /** The value of {@link failureCount} after the last failure in each partition. */
  private readonly failures = new Map<PartitionId, number>();
  /** The number of rewrites that have failed, and may therefore be on a minority. */
  failureCount = 0;

  constructor(options: RewritesOptions) {
    this.options = options;
  }

  /** Runs the steps that read an item from a majority and may rewrite it. */
  *track<Result>(partition: PartitionId, steps: Steps<Result>): Steps<Result> {
    const task = new SharedTask(steps);
    if (task.outcome === null) {
      this.running.set(task, partition);
      task.onEnd(() => this.running.delete(task));
    }
    return yield* task.join();
  }

  isRunningIn(partition: PartitionId): boolean {
    return [...this.running.values()].includes(partition);
  }

  /** True if a rewrite in a partition has failed since {@link failureCount} had the given value. */
  hasFailedSince(partition: PartitionId, failureCount: number): boolean {
    return (this.failures.get(partition) ?? 0) > failureCount;
  }

  /**
   * Makes sure that the sweep will visit an item. Returns false if it may not, because no majority has stored a fence
   * in time.
   */
  *prepare(location: ItemLocation, settings: TimedSettings): Steps<boolean> {
    const { client, table, time } = this.options;
    const entry = table.unsweptAt(location) ?? table.add(createFence(this.areaOf(location), 0, []));
    const health = client.replicaHealthOf(entry.location.partition, settings.replication.n);
    const halfMs = (settings.endMs - time.nowMs) / 2;
    const endMs = time.nowMs + (health === 'healthy' ? halfMs : Math.min(halfMs, FIRST_ATTEMPT_MS));
    try {
      yield* table.store(entry, { ...settings, endMs });
      return true;
    } catch (error) {
      if (!isTransient(error) || this.options.requests.isDiskFull) throw error;
      return false;
    }
  }

  *store(location: ItemLocation, rewrite: FoundItem, settings: TimedSettings): Steps<void> {
    try {
      yield* this.options.requests.store(location, rewrite, settings);
    } catch (error) {
      this.failures.set(location.partition, ++this.failureCount);
      throw error;
    }
  }

  private areaOf({ partition, recordKey }: ItemLocation): Area {
    const { client, table, mayHideKeys } = this.options;
    if (table.mergeLevel === 0)
      return { from: recordKey, to: keyAfter(recordKey), partitions: new Set([partition]) };
    const { from, to } = table.mergeLevel === 1 ? mapRangeOf(recordKey) : allKeys.maps;
    const others = allPartitions(client.ring.partitionCount).filter(mayHideKeys);
    return { from, to, partitions: new Set([partition, ...others]) };
  }
}
