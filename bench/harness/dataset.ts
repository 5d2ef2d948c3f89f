/**
 * The keys and values of all measurements that are compared with each other: random keys of 16 bytes, a pool of random
 * values of 100 bytes, and a random order of keys.
 */
import { Prng } from '../../lib/core/base/prng.ts';

export interface Dataset {
  readonly keys: readonly Uint8Array[];
  /** Their number is a power of two, so that the number of an operation selects one quickly. */
  readonly values: readonly Uint8Array[];
  /** Random indexes of keys, all equally likely. Their number is a power of two. */
  readonly order: Uint32Array;
}

const KEY_BYTES = 16;
const VALUE_BYTES = 100;
const SEED = 20_071_014;
const VALUE_COUNT = 4096;
const ORDER_COUNT = 1 << 20;

export function createDataset(keyCount: number): Dataset {
  const random = new Prng(SEED);
  const randomBytes = (size: number) => Uint8Array.from({ length: size }, () => random.int(256));
  return {
    keys: Array.from({ length: keyCount }, () => randomBytes(KEY_BYTES)),
    values: Array.from({ length: VALUE_COUNT }, () => randomBytes(VALUE_BYTES)),
    order: Uint32Array.from({ length: ORDER_COUNT }, () => random.int(keyCount)),
  };
}

/** The key of the operation with this number. */
export function keyAt(dataset: Dataset, operation: number): Uint8Array {
  return dataset.keys[indexAt(dataset, operation)]!;
}

export function indexAt({ order }: Dataset, operation: number): number {
  return order[operation & (order.length - 1)]!;
}

/** The value of the operation with this number. Successive writes of a key have different values. */
export function valueAt<Value extends Uint8Array>(
  { values }: { readonly values: readonly Value[] },
  operation: number,
): Value {
  return values[(operation * 7) & (values.length - 1)]!;
}
