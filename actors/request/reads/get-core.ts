/**
 * The replies to a read as a plain value: whether they decide it, the merge of their records, and
 * the nodes that lack something (Dynamo §4.5). It has no messages and no time, so tests can try every
 * order of replies.
 *
 * Invariants:
 * 1. The merged record contains every version of every record received. Nothing is trimmed.
 * 2. The merged record's collection epoch is the least epoch of its parts.
 */
import { equalBytes } from '../../../lib/core/base/bytes.ts';
import { mergeRecords } from '../../../lib/core/clock/version-set.ts';
import type {
  CollectionEpoch,
  GetStatus,
  RecordAnswer,
} from '../../../lib/core/protocol/messages.ts';
import { CORRUPT, type StoredRecord } from '../../../lib/core/store/contract.ts';
import {
  addFallback,
  countReply,
  createTally,
  isReliableQuorum,
  quorumOutcome,
  type Tally,
} from '../quorum.ts';

export interface GetCore {
  readonly tally: Tally;
  /**
   * For each slot the node's record: `null` if it has none, {@link CORRUPT} if it is damaged,
   * `undefined` while it has said neither.
   */
  readonly records: (StoredRecord | undefined)[];
  /** The least epoch in which a record was read, and the greatest epoch that a node knew. */
  epoch: CollectionEpoch;
  epochMax: CollectionEpoch;
  corruptCount: number;
  overloadedCount: number;
  /** The slots of nodes that may have lost records of the partition. */
  readonly behind: number[];
}

export function createGetCore(n: number, r: number, pr: number): GetCore {
  return {
    tally: createTally(n, r, pr),
    records: new Array<StoredRecord | undefined>(n).fill(undefined),
    epoch: Number.MAX_SAFE_INTEGER,
    epochMax: 0,
    corruptCount: 0,
    overloadedCount: 0,
    behind: [],
  };
}

/** Adds a fallback to the nodes that are asked. @returns its slot */
export function addReader(core: GetCore): number {
  core.records.push(undefined);
  return addFallback(core.tally);
}

/**
 * Adds a node's answer, `null` if the node refuses to answer. @returns `false` if it had replied
 * before
 */
export function addResponse(core: GetCore, slot: number, answer: RecordAnswer | null): boolean {
  if (answer === null) return addGetFailure(core, slot, 'overloaded');
  if (answer.isCorrupt) return addGetFailure(core, slot, 'corrupt');
  if (answer.isBehind) core.behind.push(slot);
  return addRecord(core, slot, answer.record, answer.epoch);
}

/**
 * A node replied with its record, or that it has none. @returns `false` if it had replied before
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
 * Returns the earlier record if it has the same bytes. Comparing the two is then a comparison of
 * references.
 */
function knownAs({ records }: GetCore, record: Uint8Array): Uint8Array {
  for (const known of records) {
    if (known instanceof Uint8Array) return equalBytes(known, record) ? known : record;
  }
  return record;
}

/** A node replied that it cannot answer. @returns `false` if it had replied before */
export function addGetFailure(
  core: GetCore,
  slot: number,
  reason: 'corrupt' | 'overloaded',
): boolean {
  if (!countReply(core.tally, slot, false)) return false;
  if (reason === 'overloaded') core.overloadedCount++;
  else {
    core.corruptCount++;
    core.records[slot] = CORRUPT;
  }
  return true;
}

/**
 * The outcome of the read when no more nodes can be asked. If nodes have replied that they hold
 * nothing, a damaged record still makes it `corrupt`: what it held may be nowhere else yet.
 */
export function getStatus(core: GetCore): GetStatus | 'pending' {
  const { tally, records, corruptCount, overloadedCount } = core;
  switch (quorumOutcome(tally)) {
    case 'pending':
      return 'pending';
    case 'met':
      if (records.some((record) => record instanceof Uint8Array)) return 'found';
      return corruptCount > 0 ? 'corrupt' : 'missing';
    case 'short':
      // With less damage the record can be read once the other owners answer.
      if (corruptCount > tally.primaryCount - tally.needed) return 'corrupt';
      return overloadedCount > 0 && overloadedCount === tally.failed
        ? 'overloaded'
        : 'quorum-unmet';
  }
}

/**
 * True if a record was read before a collection that another node knows of. It may contain versions
 * that were collected since.
 */
export function hasOldRecord({ epoch, epochMax }: GetCore): boolean {
  return epoch < epochMax;
}

/**
 * The merge of all records received; `null` if there are none. Equal records are not even decoded.
 */
export function mergedRecord(core: GetCore): Uint8Array | null {
  let merged: Uint8Array | null = null;
  for (const record of core.records) {
    if (!(record instanceof Uint8Array)) continue;
    merged = merged === null ? record : mergeRecords(merged, record);
  }
  return merged;
}

/** See {@link isReliableQuorum}. */
export function isReliable({ tally, behind }: GetCore): boolean {
  return isReliableQuorum(tally, behind.length);
}

/**
 * True if as many nodes as the read needs hold exactly this, and have lost nothing. `null` stands for
 * no record.
 */
export function isOnQuorum(core: GetCore, merged: Uint8Array | null): boolean {
  let count = 0;
  for (let slot = 0; slot < core.records.length; slot++) if (agrees(core, slot, merged)) count++;
  return count >= core.tally.needed;
}

/** True if the node of a slot holds exactly this, and has lost nothing. */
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
 * The slots of the nodes that lack part of `merged`: owners that lack anything or have a damaged
 * record, and fallbacks that have an incomplete record.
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
