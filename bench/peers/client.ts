/**
 * Measures any store in the same way: writes all keys, then measures puts, then gets, with the same keys and values in a
 * closed loop. The file of each store connects its client to this one.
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
import { untilItWorks } from './servers.ts';

/** The greatest batch that DynamoDB accepts. */
const BATCH = 25;

/** The options that the trials of all stores share. */
export interface PeerOptions {
  readonly keys: number;
  /** The duration of each workload. */
  readonly seconds: number;
}

/** A store with a data set. Operations are known by their numbers. */
export interface Client {
  /** Writes every key once. */
  load(): Promise<unknown>;
  /** Performs the write with this number. Settles when the store has answered. */
  put(operation: number): Promise<unknown>;
  /** Performs the read with this number. Fails if the key is missing. */
  get(operation: number): Promise<unknown>;
}

type Value = Uint8Array | null | undefined;

/** A store with one value for each key. */
interface KeyValueStore<Key> {
  put(key: Key, value: Buffer): unknown;
  get(key: Key): Value | Promise<Value>;
  /** Speeds up loading, for stores that would take minutes. */
  putMany?(entries: readonly Entry<Key>[]): Promise<unknown>;
}

export interface Entry<Key> {
  readonly key: Key;
  readonly value: Buffer;
}

/** Creates a client. @param keys The keys of the data set, in the type that the store takes. */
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

/** Performs the writes 0 to `count - 1` of a load, and repeats those that fail. */
async function loadEach(count: number, write: (index: number) => Promise<unknown>): Promise<void> {
  await performAll(numbers(0, count), async (index) => {
    await untilItWorks(() => write(index));
  });
}

/** The keys as buffers. */
export function bufferKeysOf({ keys }: Dataset): Buffer[] {
  return keys.map(bufferOf);
}

/** A buffer with the same memory. Nothing is copied. */
function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}

/** The keys as text. */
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
  readonly workloads?: readonly ('put' | 'get')[];
  /** The servers of the store. Their processor time counts too. */
  readonly pids?: readonly number[];
}

/**
 * Loads the store and measures the workloads, one after the other: writes at once and again when the process has warmed
 * up, as for Ringlet.
 *
 * @throws if every operation of one fails
 */
export async function measure({
  client,
  seconds,
  workloads = ['put', 'get'],
  pids = [],
}: MeasureOptions): Promise<Measurement[]> {
  await client.load();
  const measurements: Measurement[] = [];
  for (const name of workloads) {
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
