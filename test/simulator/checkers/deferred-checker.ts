/**
 * Checks intents and deferred writes (I39). A violation of these rules loses a commit only if the process also crashes at
 * the right moment, so the checker compares the requests of a sequencer with its commits instead of waiting for that.
 *
 * 1. A commit is reported only when a majority has its intent, or its only item.
 * 2. A write stays in the overlay until a majority has it or a later one.
 * 3. An intent is removed or overwritten only when its writes are stored, and its items are no longer in flight.
 * 4. An item is not garbage-collected while a stored intent has a value for it.
 *
 * The histories of I33 and I34 check that reads return the writes of the overlay.
 */

import type { Overlay } from '../../../lib/client/overlay.ts';
import type { SequencedWrite } from '../../../lib/client/request.ts';
import { allKeys } from '../../../lib/client/scans/scan.ts';
import {
  type ActorAddress,
  INTENT_PREFIX,
  isIndexKey,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { decodeWrites, type IntentWrite } from '../../../lib/core/clock/intent-writes.ts';
import { describeKey } from '../../../lib/core/protocol/describe.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import { findItem } from '../../../lib/maps/contract/format/item.ts';
import { isInRange } from '../../../lib/maps/contract/format/key-ranges.ts';
import type { WriteListener } from '../../../lib/maps/contract/store/read-observer.ts';
import type { World } from '../../../lib/simulator/model-host/world/world.ts';
import type { CommittedPut } from '../../../lib/simulator/shared/disk/disk-file.ts';

export const DEFERRED_CHECKER = 'I39 deferred writes';

interface Intent {
  readonly sequenceNumber: number;
  readonly writes: readonly (readonly [key: RecordKey, sequenceNumber: number])[];
}

/** Checks the first three rules for one sequencer. */
export class DeferredChecker {
  private readonly client: { readonly overlay: Overlay | null };
  private readonly report: (problem: string) => void;
  /** For each key, the highest sequence number that a majority has acknowledged. */
  private readonly stored = new Map<RecordKey, number>();
  /** For each key, the highest sequence number in an intent that a majority has acknowledged. */
  private readonly intended = new Map<RecordKey, number>();
  /** For each item, the sequence number of its last commit, until that write is stored. */
  private readonly deferred = new Map<RecordKey, number>();
  /** The acknowledged intents, by their records. */
  private readonly intents = new Map<RecordKey, Intent>();
  /** For each key, the sequence numbers of the writes in flight. */
  private readonly inFlight = new Map<RecordKey, number[]>();
  /** False during recovery, which can complete an intent by reading its items. */
  private hasBegun = false;

  constructor(client: DeferredChecker['client'], report: DeferredChecker['report']) {
    this.client = client;
    this.report = report;
  }

  /** True if only an intent has made some reported write durable. */
  get hasDeferred(): boolean {
    return this.deferred.size > 0;
  }

  readonly onWrite: WriteListener = ({ location: { recordKey: key }, write }, state) => {
    this.hasBegun = true;
    const { sequenceNumber } = write;
    if (state !== 'committed' || this.isStored(key, sequenceNumber)) return;
    if ((this.intended.get(key) ?? 0) < sequenceNumber)
      this.report(
        `${nameOf(key, sequenceNumber)} is committed before a majority has it or its intent`,
      );
    this.deferred.set(key, sequenceNumber);
    this.checkOverlay(key);
  };

  /** Returns a function that must be called when the write has ended, before the sequencer learns that. */
  beginPut(key: RecordKey, write: SequencedWrite): (isAcknowledged: boolean) => void {
    const { sequenceNumber } = write;
    const intent = isInRange(allKeys.transactions, key) ? this.replaceIntent(key, write) : null;
    // A read can write back the newest write of an item, and a backfill can write the same entry as a commit. Those
    // requests look like deferred writes, but belong to no intent.
    const mayBeUnrelated = isIndexKey(key) || this.stored.get(key) === sequenceNumber;
    const inFlight = mayBeUnrelated ? [] : (this.inFlight.get(key) ?? []);
    if (!mayBeUnrelated) this.inFlight.set(key, inFlight);
    inFlight.push(sequenceNumber);
    return (isAcknowledged) => {
      this.checkOverlay(key);
      inFlight.splice(inFlight.indexOf(sequenceNumber), 1);
      if (!isAcknowledged) return;
      raise(this.stored, key, sequenceNumber);
      if (this.isStored(key, this.deferred.get(key) ?? 0)) this.deferred.delete(key);
      if (intent === null) return;
      this.intents.set(key, intent);
      for (const [listed, number] of intent.writes) raise(this.intended, listed, number);
    };
  }

  /** Checks the intent that a write replaces, and returns the new one. */
  private replaceIntent(record: RecordKey, write: SequencedWrite): Intent | null {
    const { sequenceNumber } = write;
    const old = this.intents.get(record);
    if (old !== undefined && old.sequenceNumber < sequenceNumber) {
      this.intents.delete(record);
      for (const [key, number] of old.writes) {
        if (!this.isStored(key, number))
          this.report(`an intent is replaced before a majority has ${nameOf(key, number)}`);
        else if (this.inFlight.get(key)?.includes(number))
          this.report(`an intent is replaced while ${nameOf(key, number)} is in flight`);
      }
    }
    const writes = this.hasBegun ? writesOf(write.record) : [];
    if (writes.length === 0) return null;
    return {
      sequenceNumber,
      writes: writes.map(({ location, write }) => [location.recordKey, write.sequenceNumber]),
    };
  }

  private checkOverlay(key: RecordKey): void {
    const sequenceNumber = this.deferred.get(key);
    if (sequenceNumber !== undefined && !this.client.overlay?.source.mayHave(key))
      this.report(`the overlay lacks ${nameOf(key, sequenceNumber)}, which no majority has`);
  }

  private isStored(key: RecordKey, sequenceNumber: number): boolean {
    return (this.stored.get(key) ?? 0) >= sequenceNumber;
  }
}

/** Checks the last rule for the records that a node has just committed. Returns a problem, or `null`. */
export function checkCollected(world: World, puts: readonly CommittedPut[]): string | null {
  for (const { space, partition, key, record, previous } of puts) {
    if (space !== 'records' || record !== null || !(previous instanceof Uint8Array)) continue;
    if (!isInRange(allKeys.maps, key) || !world.nodes.every((node) => world.isUp(node))) continue;
    // A node also removes the records that it has handed over.
    if (world.recordsOf(partition, key).some((copy) => copy.record !== null)) continue;
    const { sequenceNumber } = findItem(previous, false);
    const isOlder = ({ location, write }: IntentWrite): boolean =>
      location.recordKey === key && write.value !== null && write.sequenceNumber <= sequenceNumber;
    const home = partitionOf(world.ring, INTENT_PREFIX);
    const replicas = world.preferenceLists.of(home, world.config.replication.n);
    const holders = replicas.filter((node) => intendedOn(world, node).some(isOlder));
    if (2 * holders.length > replicas.length)
      return `${describeKey(key)} is garbage-collected while an intent has a value for it`;
  }
  return null;
}

/** Returns the writes of the intents that a running node stores. */
export function intendedOn(world: World, node: ActorAddress): IntentWrite[] {
  return [...world.store(node).all()].flatMap(({ key, record }) =>
    isInRange(allKeys.transactions, key) && record instanceof Uint8Array ? writesOf(record) : [],
  );
}

function writesOf(intentRecord: Uint8Array): IntentWrite[] {
  const { value } = findItem(intentRecord, false);
  return value === null ? [] : decodeWrites(value);
}

function raise(numbers: Map<RecordKey, number>, key: RecordKey, sequenceNumber: number): void {
  numbers.set(key, Math.max(numbers.get(key) ?? 0, sequenceNumber));
}

function nameOf(key: RecordKey, sequenceNumber: number): string {
  return `write ${sequenceNumber} of ${describeKey(key)}`;
}
