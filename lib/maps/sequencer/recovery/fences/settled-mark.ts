/**
 * The settled mark is a sequence number up to which every write has committed or has been replaced.
 *
 * A fence spares all such writes unless the nodes that built it had lost data without noticing, for example because a
 * disk was restored from a snapshot. A void write at or below the mark is therefore known to have taken effect, and the
 * sweep keeps it (`fence-sweep.ts`). One lost disk can hide a write only if another node has missed it, so the mark is
 * stored only while a node is down: a second after a commit, and at a clean shutdown.
 *
 * Invariant: a process stores no mark while in-doubt writes may exist. The mark of a missing node therefore survives
 * until its writes are swept.
 */

import type { Client } from '../../../../client/client.ts';
import { allKeys } from '../../../../client/scans/scan.ts';
import { type PartitionId, type RecordKey, SETTLED_KEY } from '../../../../core/base/address.ts';
import { ByteReader, ByteWriter } from '../../../../core/base/bytes.ts';
import { runInBackground, type Steps, sleep } from '../../../../core/base/steps.ts';
import type { StepTime } from '../../../../core/base/time.ts';
import { NO_EXPIRY } from '../../../../core/clock/version-set.ts';
import { isRingletError } from '../../../../core/errors.ts';
import type { FoundItem, ItemLocation } from '../../../contract/format/item.ts';
import type { ItemRequests } from '../../requests/item-requests.ts';
import type { SequenceNumbers } from '../../requests/sequence-numbers.ts';
import type { TimedSettings } from '../../requests/timed-settings.ts';
import type { WriteObserver } from '../../tracking/write-tracker.ts';

interface SettledMarkOptions {
  readonly client: Partial<Pick<Client, 'isAnyDown'>>;
  readonly time: StepTime;
  readonly requests: ItemRequests;
  readonly sequenceNumbers: SequenceNumbers;
  /** The partition of the record. */
  readonly partition: PartitionId;
  /** Returns the settings for a background request. */
  readonly settings: () => TimedSettings;
  /** True if no write of an earlier process can be in doubt. */
  readonly isSettled: () => boolean;
  /** Returns the sequence numbers of this process's writes that are staged, in flight or in doubt. */
  readonly pendingNumbers: () => readonly number[];
}

const DELAY_MS = 1000;

export class SettledMark implements WriteObserver {
  readonly from: RecordKey = allKeys.maps.from;
  readonly to: RecordKey = allKeys.maps.to;
  private readonly options: SettledMarkOptions;
  private readonly location: ItemLocation;
  /** True if a node may have missed a commit that no stored mark covers. */
  private isDue = false;
  private isScheduled = false;
  private isClosed = false;

  constructor(options: SettledMarkOptions) {
    this.options = options;
    this.location = { partition: options.partition, recordKey: SETTLED_KEY };
  }

  onCommit(): void {
    if (this.options.client.isAnyDown !== true || !this.options.isSettled()) return;
    this.isDue = true;
    if (!this.isScheduled) runInBackground(this.storeLater());
  }

  private *storeLater(): Steps<void> {
    this.isScheduled = true;
    yield* sleep(this.options.time, DELAY_MS, true);
    this.isScheduled = false;
    if (!this.isClosed) yield* this.flush(this.options.settings());
  }

  /** Stops storing marks in the background. */
  close(): void {
    this.isClosed = true;
  }

  /** Stores a mark if one is due. A failure is ignored, because it only leaves an earlier mark. */
  *flush(settings: TimedSettings): Steps<void> {
    if (!this.isDue) return;
    this.isDue = false;
    const { requests, sequenceNumbers, pendingNumbers } = this.options;
    const sequenceNumber = sequenceNumbers.take(0);
    const lowest = pendingNumbers().reduce((one, other) => Math.min(one, other), sequenceNumber);
    const write = { sequenceNumber, value: encodeMark(lowest - 1), expiresMs: NO_EXPIRY };
    try {
      yield* requests.store(this.location, write, settings);
    } catch (error) {
      if (!isRingletError(error)) throw error;
    }
  }

  /** Returns the highest mark that can be read, or 0. */
  *read(): Steps<number> {
    const { requests, settings } = this.options;
    for (const read of [requests.readAllReplicas, requests.read]) {
      try {
        const { value }: FoundItem = yield* read.call(requests, this.location, settings());
        return value === null ? 0 : decodeMark(value);
      } catch (error) {
        if (!isRingletError(error)) throw error;
      }
    }
    return 0;
  }
}

function encodeMark(mark: number): Uint8Array {
  const writer = new ByteWriter(16);
  writer.varint(mark);
  return writer.take();
}

export function decodeMark(bytes: Uint8Array): number {
  return new ByteReader(bytes).varint();
}
