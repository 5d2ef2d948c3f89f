/**
 * The common benchmark driver for other stores. It loads all keys, and then measures puts and gets
 * in a closed loop with the same data set for every store. Each store's file adapts its client
 * library to the {@link Client} interface.
 */
import { type Dataset, indexAt, valueAt } from '../harness/dataset.ts';
import type { Measurement, Settings } from '../harness/measurement.ts';
import {
  IN_FLIGHT,
  measurePhase,
  numbers,
  performAll,
  STEADY,
  STEADY_AFTER,
} from '../harness/phase.ts';
import { retryUntilSuccess } from './servers.ts';

/** The number of entries in each call of `putMany`. */
const BATCH = 25;

/** The options that the trials of all stores share. */
export interface PeerOptions {
  readonly keys: number;
  /** The duration of each workload. */
  readonly seconds: number;
}

/**
 * A benchmark client for one store and data set. An operation's number determines its key and
 * value.
 */
export interface Client {
  /** Writes every key once. */
  load(): Promise<unknown>;
  /** Performs the write with the given operation number, and settles when the store responds. */
  put(operation: number): Promise<unknown>;
  /** Performs the read with the given operation number, and rejects if the key is missing. */
  get(operation: number): Promise<unknown>;
}

type Value = Uint8Array | null | undefined;

/** The minimal key-value interface that each store's adapter implements. */
interface KeyValueStore<Key> {
  put(key: Key, value: Buffer): unknown;
  get(key: Key): Value | Promise<Value>;
  /**
   * Writes a batch of entries. Stores that would take minutes to load key by key implement this
   * method.
   */
  putMany?(entries: readonly Entry<Key>[]): Promise<unknown>;
}

interface Entry<Key> {
  readonly key: Key;
  readonly value: Buffer;
}

/**
 * Creates a benchmark client for a store.
 * @param keys The keys of the data set, converted to the store's key type.
 */
export function clientOf<Key>(
  dataset: Dataset,
  keys: readonly Key[],
  store: KeyValueStore<Key>,
): Client {
  const values = dataset.values.map(bufferOf);
  const valueSize = values[0]!.length;
  const entries = keys.map((key, index) => ({ key, value: valueAt({ values }, index) }));
  const loadOne = async (index: number) => store.put(keys[index]!, entries[index]!.value);
  const loadBatch = (batch: number) =>
    store.putMany!(entries.slice(batch * BATCH, (batch + 1) * BATCH));
  return {
    load: () =>
      store.putMany === undefined
        ? loadEach(keys.length, loadOne)
        : loadEach(Math.ceil(keys.length / BATCH), loadBatch),
    put: async (operation) =>
      store.put(keys[indexAt(dataset, operation)]!, valueAt({ values }, operation)),
    get: async (operation) => {
      const value = await store.get(keys[indexAt(dataset, operation)]!);
      if (value?.length !== valueSize)
        throw new Error(
          'A get returned no value, or a value of the wrong length, for a loaded key',
        );
    },
  };
}

/**
 * Calls `write` for the indexes 0 to `count - 1` with bounded concurrency, and retries failed
 * writes.
 */
async function loadEach(count: number, write: (index: number) => Promise<unknown>): Promise<void> {
  await performAll(numbers(0, count), async (index) => {
    await retryUntilSuccess(() => write(index));
  });
}

/** Returns the data set's keys as buffers. */
export function bufferKeysOf({ keys }: Dataset): Buffer[] {
  return keys.map(bufferOf);
}

/** Wraps a byte array in a `Buffer` without copying it. */
function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}

/** Returns the data set's keys as base64url strings. */
export function textKeysOf({ keys }: Dataset): string[] {
  return keys.map((key) => bufferOf(key).toString('base64url'));
}

/** Imports the client package of a store. The caller declares its types, because the package may not be installed. */
export async function importClient<Module>(name: string): Promise<Module> {
  return (await import(name)) as Module;
}

interface MeasureOptions {
  readonly client: Client;
  /** The duration of each workload. */
  readonly seconds: number;
  /** The process IDs of the store's servers, whose CPU time is included in the result. */
  readonly pids?: readonly number[];
}

/**
 * Loads the store and measures each workload in turn. As for Ringlet, writes are measured both
 * before and after JIT warm-up.
 * @throws if every operation of a workload fails
 */
export async function measure({
  client,
  seconds,
  pids = [],
}: MeasureOptions): Promise<Measurement[]> {
  await client.load();
  const measurements: Measurement[] = [];
  for (const name of ['put', 'get'] as const) {
    let operation = 0;
    const run = async (settings: Settings, warmUpSeconds: number) => {
      const figures = await measurePhase<number>({
        seconds,
        warmUpSeconds,
        inFlight: IN_FLIGHT,
        pids,
        next: () => operation++,
        perform: async (number) => {
          await client[name](number);
        },
        isCounted: () => true,
      });
      measurements.push({ name, settings, figures });
    };
    await run({}, name === 'get' ? seconds : seconds / 5);
    if (name === 'put') await run(STEADY, seconds * STEADY_AFTER);
  }
  return measurements;
}
