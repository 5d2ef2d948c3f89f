/** Runs the manual's recipes with concurrent callers, before and after a restart of their cluster. */
import type { ExecutionContext } from 'ava';
import { Cluster, connect, type RemoteClient } from '../../../lib/index.ts';
import { quickFolder } from '../store/quick-folder.ts';

export const CALLER_COUNT = 10;

/** Returns the numbers from 1 to `count`. */
export function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index + 1);
}

export interface Round {
  readonly cluster: Cluster;
  /** It is 1 before the restart, and 2 after it. */
  readonly round: number;
  /**
   * Calls `work` concurrently for each caller. Half of the callers share the cluster, and each of the others has
   * its own client, as a thread would. `caller` is unique across both rounds.
   */
  concurrently<Result>(
    work: (cluster: Cluster | RemoteClient, caller: number) => Promise<Result>,
  ): Promise<Result[]>;
}

/** Runs `check` on a new cluster, restarts the cluster, and runs `check` again. */
export async function acrossRestart(
  t: ExecutionContext,
  check: (round: Round) => Promise<void>,
): Promise<void> {
  const dataDir = quickFolder(t);
  const options = { nodes: 3, partitions: 8, threads: 1, requestTimeoutMs: 60_000 };
  for (const round of [1, 2]) {
    await using cluster = await Cluster.open({ ...options, dataDir });
    using stack = new DisposableStack();
    const stores: (Cluster | RemoteClient)[] = [];
    for (const caller of upTo(CALLER_COUNT)) {
      const isRemote = caller % 2 === 0;
      stores.push(isRemote ? stack.use(await connect(await cluster.client())) : cluster);
    }
    const first = (round - 1) * CALLER_COUNT + 1;
    await check({
      cluster,
      round,
      concurrently: (work) => Promise.all(stores.map((store, at) => work(store, first + at))),
    });
  }
}
