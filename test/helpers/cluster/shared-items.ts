/**
 * A workload in which several threads update the same items concurrently, to expose lost updates.
 */
import type { RemoteClient } from '../../../lib/index.ts';

/** A cluster, or a client on any thread. */
export type MapSource = Pick<RemoteClient, 'map' | 'transaction'>;

/**
 * Concurrently runs `count` increments of the visit counter and `count` transfers from Ann to Bob.
 */
export async function changeItems(source: MapSource, count: number): Promise<void> {
  const counts = source.map<number>('counts');
  const accounts = source.map<number>('accounts');
  const pay = () =>
    source.transaction(
      [
        [accounts, 'ann'],
        [accounts, 'bob'],
      ],
      ([ann = 0, bob = 0]) => [ann - 1, bob + 1],
    );
  const changes = Array.from({ length: count }, () => [
    counts.update('visits', (visits = 0) => visits + 1),
    pay(),
  ]);
  await Promise.all(changes.flat());
}

/**
 * Reads the items that {@link changeItems} updates: the visit count and the balances of Ann and
 * Bob.
 */
export function readItems(source: MapSource) {
  const accounts = source.map<number>('accounts');
  return source.transaction([
    [source.map<number>('counts'), 'visits'],
    [accounts, 'ann'],
    [accounts, 'bob'],
  ]);
}

/**
 * Starts a transaction and blocks this thread inside its callback. The callback opens the gate's
 * first door, and then waits until the second one opens.
 */
export async function stall(
  source: MapSource,
  gate: Int32Array,
  timeoutMs?: number,
): Promise<void> {
  await source.transaction(
    [
      [source.map<number>('counts'), 'visits'],
      [source.map<number>('accounts'), 'ann'],
    ],
    () => {
      openGate(gate);
      Atomics.wait(gate, 1, 0);
      return [1_000_000, 1_000_000];
    },
    { timeoutMs },
  );
}

/** Creates two shared flags ("doors") with which threads signal each other. */
export function createGate(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(8));
}

export function openGate(gate: Int32Array, door = 0): void {
  Atomics.store(gate, door, 1);
  Atomics.notify(gate, door);
}
