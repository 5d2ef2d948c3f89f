/** A simulated cluster with one map, for tests of the order of a client's calls. */
import { AsyncResource } from 'node:async_hooks';
import { SimulatedCluster } from '../../../lib/simulator.ts';
import { replaceSequencer } from '../cluster/replace-sequencer.ts';
import { keyAt } from './tuned-cluster.ts';

export const TIMEOUT_MS = 5000;
/** The caches would know all items of a new map, so no read would depend on an unavailable partition. */
export const UNCACHED = { nodes: 16, readsDirectly: false };

/** @param internal Overrides for the internal limits of the sequencer. */
export function open(options = {}, internal?: object) {
  const cluster = SimulatedCluster.open({
    seed: 1,
    readsDirectly: true,
    syncMs: 1,
    requestTimeoutMs: TIMEOUT_MS,
    ...options,
  });
  if (internal !== undefined) {
    Object.assign(Reflect.get(cluster, 'mapEnvironment'), internal);
    replaceSequencer(cluster);
  }
  const map = cluster.map<number>('numbers');
  const context = new AsyncResource('another request');
  const nodesOf = (key: string) => cluster.preferenceList(map, key);
  return {
    cluster,
    map,
    outside: <Result>(call: () => Result): Result => context.runInAsyncScope(call),
    run: (work: () => Promise<void>) => cluster.settle(work(), 600_000),
    /** Returns keys that have no node in common. */
    keysApart(count: number): string[] {
      const keys: string[] = [];
      for (let at = 0; keys.length < count; at++) {
        const used = keys.flatMap(nodesOf);
        if (!nodesOf(keyAt(at)).some((node) => used.includes(node))) keys.push(keyAt(at));
      }
      return keys;
    },
    control(key: string, action: 'pause' | 'resume'): void {
      for (const node of nodesOf(key)) cluster.node(node)[action]();
    },
    /** Runs a transaction that increments `x`. Its retry, which has reserved `x`, first awaits `inRetry`. */
    retried(inRetry: () => Promise<unknown>): Promise<number> {
      let attemptCount = 0;
      return cluster.transaction(async (tx) => {
        const value = (await tx.map(map).get('x')) ?? 0;
        if (++attemptCount === 1) await context.runInAsyncScope(() => map.set('x', 10));
        else await inRetry();
        await tx.map(map).set('x', value + 1);
        return attemptCount;
      });
    },
  };
}
