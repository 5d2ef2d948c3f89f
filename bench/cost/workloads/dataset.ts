/**
 * The data set of the workloads that measure gets: random 16-byte keys, a pool of random 100-byte
 * values, and a random access order. A fixed seed makes it identical in every run.
 */
import { Prng } from '../../../lib/core/base/prng.ts';

export interface Dataset {
  readonly keys: readonly Uint8Array[];
  /**
   * The pool of values. Its size is a power of two, so that a bit mask maps an operation number to
   * a value.
   */
  readonly values: readonly Uint8Array[];
  /** The access order, as uniformly random indexes into `keys`. Its length is a power of two. */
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

/** Returns the key that the operation with the given number accesses. */
export function keyAt(dataset: Dataset, operation: number): Uint8Array {
  return dataset.keys[indexAt(dataset, operation)]!;
}

export function indexAt({ order }: Dataset, operation: number): number {
  return order[operation & (order.length - 1)]!;
}

/**
 * Returns the value that the operation with the given number writes. Successive writes of a key
 * have different values.
 */
export function valueAt<Value extends Uint8Array>(
  { values }: { readonly values: readonly Value[] },
  operation: number,
): Value {
  return values[(operation * 7) & (values.length - 1)]!;
}
