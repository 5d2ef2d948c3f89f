/**
 * The turns of the crash test, computed from a seed and their number. So the process that is killed
 * and the one that checks afterwards agree on what each turn wrote.
 */
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { type SpaceName, spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import { keyOf, partitionId } from '../store/store-fixture.ts';

export const storeNames = ['a', 'b', 'c'] as const;

/** One of the stores keeps its records as a large store does. */
export function writesRuns(name: string): boolean {
  return name === 'c';
}

export const partitionCount = 3;

/**
 * So small that buffers are written out, the journal is trimmed and checkpoints are made all the
 * time.
 */
export const crashLimits = { bufferCountMax: 12, bufferBytesMax: 40_000 };

export interface TurnPut {
  readonly space: SpaceName;
  readonly partition: PartitionId;
  readonly key: RecordKey;
  /** `null` removes the record. */
  readonly record: Uint8Array | null;
}

interface Turn {
  readonly store: number;
  readonly puts: readonly TurnPut[];
  /** The last put of the turn. If the store has it, it has the whole turn. */
  readonly last: TurnPut & { readonly record: Uint8Array };
}

/** The records that turn `number` puts and removes, and the stores in which it does so. */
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
