/**
 * Prepares a client process to become the host. It starts the worker threads, and runs a few requests on a small
 * temporary cluster, so that V8 has compiled most of the host's code before the failover stalls all requests.
 *
 * Invariant: that cluster uses none of the application's files, and reports no events to it.
 */
import type { ClusterOptions } from '../../lib/core/config/cluster-options.ts';
import { ClusterMap } from '../../lib/maps/api/public/cluster-map.ts';
import { cacheSettingsOf, openItems } from '../../lib/maps/sequencer/access/open-items.ts';
import { openHost } from '../host/open-host.ts';
import { hostTime } from '../system/host-time.ts';
import { startWorkers, type ThreadWorker } from '../system/thread-worker.ts';

/** A cluster in memory would not run the code of the stores. */
const OPTIONS: ClusterOptions = { nodes: 3, threads: 1, durability: 'normal' };
const ROUND_COUNT = 3;
/** On a busy machine, the requests stop after this time, because the old host waits for only a second. */
const DURATION_MS_MAX = 600;

/** Resolves when the threads for a cluster with these options are idle (`idle-workers.ts`). */
export async function rehearse(options: ClusterOptions): Promise<void> {
  const [first, ...others] = startWorkers(options);
  await Promise.all([first && runRequests(first), ...others.map((worker) => worker.release())]);
}

async function runRequests(worker: ThreadWorker): Promise<void> {
  const endMs = hostTime.nowMs + DURATION_MS_MAX;
  const { host, config, environment } = await openHost(OPTIONS, {}, [worker]);
  try {
    const items = openItems({ ...environment, ...cacheSettingsOf(config) });
    const map = new ClusterMap<{ round: number }>('map', {}, { ...environment, items });
    const indexed = map.withIndexes({ byRound: 'round' });
    for (let round = 0; round < ROUND_COUNT && hostTime.nowMs < endMs; round++) {
      await Promise.all(['a', 'b', 'c', 'd'].map((key) => indexed.update(key, () => ({ round }))));
      await indexed.page({ index: 'byRound', equals: round, limit: 10 });
    }
    await items.close();
  } finally {
    await host.close({ flush: false });
  }
}
