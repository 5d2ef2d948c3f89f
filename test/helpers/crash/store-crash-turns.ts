/**
 * Derives the turns of the store crash test from a seed and the turn number, so that the killed
 * process and the checker agree on what each turn wrote.
 */
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { type SpaceName, spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import { keyOf, partitionId } from '../store/store-fixture.ts';

export const storeNames = ['a', 'b', 'c'] as const;

export const partitionCount = 3;

/** Limits so small that buffer flushes, WAL truncation and checkpoints happen constantly. */
export const crashLimits = { bufferCountMax: 12, bufferBytesMax: 40_000 };

export interface TurnPut {
  readonly space: SpaceName;
  readonly partition: PartitionId;
  readonly key: RecordKey;
  /** The record to store, or `null` to remove the key. */
  readonly record: Uint8Array | null;
}

interface Turn {
  readonly store: number;
  readonly puts: readonly TurnPut[];
  /** The last put of the turn. If the store contains it, the store must contain the whole turn. */
  readonly last: TurnPut & { readonly record: Uint8Array };
}

/** Returns the store that turn `number` writes to, and the records that it puts and removes. */
export function turnAt(seed: number, number: number): Turn {
  const random = new Prng(seed).split(`turn ${number}`);
  const drawPlace = () => ({
    space: random.chance(0.6) ? 'records' : random.pick(spaceNames),
    partition: partitionId(random.int(partitionCount)),
    key: keyOf(`key ${String.fromCharCode(random.int(60))}`),
  });
  const drawRecord = () => {
    const size = random.chance(0.05) ? random.int(40_000) : random.int(400);
    const record = new Uint8Array(size + 4).fill(number & 0xff);
    new DataView(record.buffer).setUint32(0, number);
    return record;
  };
  const puts = Array.from({ length: random.int(6) }, () => ({
    ...drawPlace(),
    record: random.chance(0.3) ? null : drawRecord(),
  }));
  const last = { ...drawPlace(), record: drawRecord() };
  return { store: random.int(storeNames.length), puts: [...puts, last], last };
}
