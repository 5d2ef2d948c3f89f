/**
 * The replies to a get as plain data, and the functions that derive its outcome, the merged record
 * and the stale replicas (Dynamo §4.5). There are no messages or clocks here, so tests can try
 * every order of replies.
 *
 * Invariants:
 * 1. The merged record contains every version of every record received. Nothing is truncated.
 * 2. The merged record's GC epoch is the lowest epoch of its inputs.
 */
import { equalBytes } from '../../../lib/core/base/bytes.ts';
import { mergeRecords } from '../../../lib/core/clock/version-set.ts';
import type {
  CollectionEpoch,
  GetStatus,
  KeyLoss,
  ReplicaReadResult,
} from '../../../lib/core/protocol/messages.ts';
import {
  countReply,
  createSlots,
  quorumOutcome,
  type Tally,
} from '../../../lib/core/protocol/quorum.ts';
import type { DigestedRecord } from '../../../lib/core/store/digested-record.ts';
import { CORRUPT, type StoredRecord } from '../../../lib/core/store/partition-store.ts';
import { failureOf, type ReadCore } from './coordinated-read.ts';

export interface GetCore extends ReadCore {
  /**
   * The record from each queried node, in the order of the quorum tally. An entry is `null` if the
   * node has no record, and {@link CORRUPT} if the record is corrupt. It is `undefined` until the
   * node reports a result.
   */
  readonly records: (StoredRecord | undefined)[];
  /**
   * The coordinator's record if the other nodes are asked to confirm its digest, and otherwise
   * `null`. It does not change once a request has been sent.
   */
  expected: DigestedRecord | null;
  /**
   * The lowest GC epoch in which a record was read, and the highest epoch that any node reported.
   */
  epoch: CollectionEpoch;
  epochMax: CollectionEpoch;
  corruptCount: number;
  /** The replica nodes that have the key in a gap, and those with amnesia, as bit sets of slots. */
  gapSlots: number;
  amnesiaSlots: number;
}

export function createGetCore(tally: Tally): GetCore {
  return {
    tally,
    records: createSlots<StoredRecord | undefined>(tally.primaryCount, undefined),
    expected: null,
    epoch: Number.MAX_SAFE_INTEGER,
    epochMax: 0,
    corruptCount: 0,
    rejectedCount: 0,
    behind: [],
    gapSlots: 0,
    amnesiaSlots: 0,
  };
}

/**
 * Adds a node's response.
 * @returns `false` for a duplicate reply
 */
export function addResponse(core: GetCore, slot: number, answer: ReplicaReadResult): boolean {
  if (answer.isCorrupt) return addCorrupt(core, slot);
  if (answer.isBehind) core.behind.push(slot);
  addLoss(core, slot, answer.loss);
  const record = answer.isMatch ? core.expected!.record : answer.record;
  return addRecord(core, slot, record, answer.epoch);
}

function addLoss(core: GetCore, slot: number, loss: KeyLoss): void {
  if (loss === null || slot >= core.tally.primaryCount) return;
  if (loss === 'gap') core.gapSlots |= 1 << slot;
  else core.amnesiaSlots |= 1 << slot;
}

/** True if corruption may have kept the latest write out of a quorum's replies. */
export function mayBeLost({ gapSlots, amnesiaSlots, corruptCount }: GetCore): boolean {
  return gapSlots !== 0 || (corruptCount > 0 && amnesiaSlots !== 0);
}

/**
 * Judges a read of a key that some replica node has lost. An acknowledged write is on a
 * majority, so the replies include it unless a majority has lost the key or has not replied. A read
 * with a smaller quorum may be stale, so R intact records are also enough.
 */
export function gapVerdict({
  tally,
  records,
  gapSlots,
  amnesiaSlots,
}: GetCore): 'reliable' | 'lost' | 'unknown' {
  let [lostCount, silentCount, foundCount] = [0, 0, 0];
  for (let slot = 0; slot < tally.primaryCount; slot++) {
    const record = records[slot];
    if (record === CORRUPT || ((gapSlots | amnesiaSlots) & (1 << slot)) !== 0) lostCount++;
    else if (record === undefined) silentCount++;
    else if (record !== null && slot < tally.voterCount) foundCount++;
  }
  if (foundCount >= tally.needed || 2 * (lostCount + silentCount) <= tally.primaryCount)
    return 'reliable';
  return 2 * lostCount > tally.primaryCount ? 'lost' : 'unknown';
}

/**
 * Adds a node's record, which is `null` if it has none.
 * @returns `false` for a duplicate reply
 */
export function addRecord(
  core: GetCore,
  slot: number,
  record: Uint8Array | null,
  epoch: CollectionEpoch,
): boolean {
  if (!countReply(core.tally, slot, true)) return false;
  core.records[slot] = record === null ? null : knownAs(core, record);
  if (record !== null && epoch < core.epoch) core.epoch = epoch;
  if (epoch > core.epochMax) core.epochMax = epoch;
  return true;
}

/**
 * Deduplicates a record, so that later comparisons only need to compare references. If the record
 * has the same bytes as the first stored reply, that reply's array is returned instead.
 */
function knownAs({ records }: GetCore, record: Uint8Array): Uint8Array {
  for (const known of records) {
    if (known instanceof Uint8Array) return equalBytes(known, record) ? known : record;
  }
  return record;
}

/**
 * Records that a node's record is corrupt.
 * @returns `false` for a duplicate reply
 */
export function addCorrupt(core: GetCore, slot: number): boolean {
  if (!countReply(core.tally, slot, false)) return false;
  core.corruptCount++;
  core.records[slot] = CORRUPT;
  return true;
}

/**
 * Returns the outcome of the read, assuming that no more nodes can be queried. If the quorum found
 * nothing but one record is corrupt, the status is `corrupt`, because that record may have been the
 * only replica.
 */
export function getStatus(core: GetCore): GetStatus | 'pending' {
  const { tally, records, corruptCount } = core;
  switch (quorumOutcome(tally)) {
    case 'pending':
      return 'pending';
    case 'met':
      if (records.some((record) => record instanceof Uint8Array)) return 'found';
      return corruptCount > 0 ? 'corrupt' : 'missing';
    case 'short':
      // The read fails as `corrupt` only if too few intact replicas remain for a quorum. Otherwise,
      // it could succeed once the other replica nodes respond.
      return corruptCount > Math.max(0, tally.voterCount - tally.needed)
        ? 'corrupt'
        : failureOf(core);
  }
}

/**
 * True if a record was read before a GC round that another node knows of. Such a record may contain
 * versions that have since been collected.
 */
export function hasOldRecord({ epoch, epochMax }: GetCore): boolean {
  return epoch < epochMax;
}

/**
 * Returns the merge of all records received, or `null` if there are none. Identical records are not
 * decoded.
 */
export function mergedRecord(core: GetCore): Uint8Array | null {
  let merged: Uint8Array | null = null;
  for (const record of core.records) {
    if (!(record instanceof Uint8Array)) continue;
    merged = merged === null ? record : mergeRecords(merged, record);
  }
  return merged;
}

/**
 * True if at least R nodes, or a majority if R is more, store exactly the merged record (or no record,
 * for `null`) and have lost no data.
 */
export function isOnQuorum(
  core: GetCore,
  merged: Uint8Array | null,
  replicaCount: number,
): boolean {
  let count = 0;
  for (let slot = 0; slot < core.records.length; slot++) if (agrees(core, slot, merged)) count++;
  return count >= core.tally.needed || count > replicaCount / 2;
}

/**
 * True if a node stores exactly the merged record and has lost no data. `slot` is the node's index
 * in the quorum tally.
 */
export function agrees(
  { records, behind }: GetCore,
  slot: number,
  merged: Uint8Array | null,
): boolean {
  const record = records[slot];
  const isSame =
    record === merged ||
    (record instanceof Uint8Array && merged !== null && equalBytes(record, merged));
  return isSame && !behind.includes(slot);
}

/**
 * Returns the nodes that need read repair, as indexes into the quorum tally. A replica node needs
 * it if its record is outdated, missing or corrupt. A fallback node needs it if its hint is
 * outdated.
 */
export function staleSlots({ tally, records }: GetCore, merged: Uint8Array): number[] {
  const stale: number[] = [];
  for (let slot = 0; slot < records.length; slot++) {
    const record = records[slot];
    if (record === undefined) continue;
    const isBehind = record instanceof Uint8Array && !equalBytes(record, merged);
    const lacksAll = !(record instanceof Uint8Array) && slot < tally.primaryCount;
    if (isBehind || lacksAll) stale.push(slot);
  }
  return stale;
}
