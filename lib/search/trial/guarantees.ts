/**
 * Checks Ringlet's own guarantees in a module's run. The requests that reach the nodes are judged by the rule with which
 * `explain` finds stale reads, and the reads of maps by the order of the commits.
 */

import {
  contentOf,
  hostOf,
  isAcknowledged,
  mergeRecords,
  missedWriteOf,
  mustSee,
  type RequestHistory,
  type RequestLog,
  type ThreadHost,
} from '../../../workers/internal.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import { hostedClusters } from '../../benchmarking/workloads/hosted-clusters.ts';
import type { Cluster } from '../../index.ts';
import { collectedExpiryMsOf, environmentOf, observeReads } from '../../maps/api/internal.ts';
import { describeKey, ReadChecker, type TimedEvent } from '../../simulator/internal.ts';

const EXPECTED_STOP = /^(killed|wiped|removed|has left)$|the simulated disk is full/;

/**
 * Records the requests of all processes, and checks the reads of all their maps from now on. The cluster must not
 * have any items yet.
 */
export function observeCluster(cluster: Cluster, log: RequestLog): ReadChecker {
  const hosted = hostedClusters.get(cluster);
  const map = cluster.map('any');
  const checker = new ReadChecker({
    time: hostTime,
    collectedExpiryMs: () => Math.max(collectedExpiryMsOf(map), hosted?.collectedExpiryMs ?? 0),
  });
  const onHost = ({ clients }: ThreadHost): void => {
    checker.onFailover();
    clients.record(log);
    clients.items!.observeWrites(checker.onWrite);
  };
  const onClient = (own: Cluster): void => {
    observeReads(own.map('any'), checker);
    if (hosted === undefined) return;
    // A client process normally takes its log from each host that it connects to.
    const { client } = environmentOf(own.map('any')) as unknown as {
      client: { record(log: RequestLog): void };
    };
    client.record(log);
    client.record = () => {};
  };
  onHost(hosted?.host ?? (hostOf(cluster) as ThreadHost));
  onClient(cluster);
  if (hosted !== undefined) Object.assign(hosted, { onHost, onClient });
  return checker;
}

/**
 * Resolves to the first guarantee that is broken, or to `null`. Call it once the replicas have converged.
 * @param reads It is `null` if the run may have lost acknowledged writes.
 */
export async function brokenGuaranteeOf(
  cluster: Cluster,
  history: RequestHistory,
  events: readonly TimedEvent[],
  reads: ReadChecker | null,
): Promise<string | null> {
  for (const event of events) {
    if (event.type === 'down' && !EXPECTED_STOP.test(event.reason))
      return `Node ${event.node} stopped without an injected fault: ${event.reason}`;
  }
  // The user has asked for faults that may destroy acknowledged writes.
  const isLossy = ({ type, ...rest }: TimedEvent): boolean =>
    type === 'wipe' || ('reason' in rest && rest.reason === 'removed');
  if (reads === null || events.some(isLossy)) return null;
  if (reads.problem !== null) return reads.problem;
  const host = hostOf(cluster);
  const nodes = host.nodes.filter(({ address }) => host.isUp(address));
  for (const [key, requests] of [...history.byKey]) {
    for (const read of requests.filter(({ type }) => type === 'read')) {
      const write = missedWriteOf(read, requests);
      if (write !== undefined && mustSee(read, write))
        return `A read of ${describeKey(key)} missed an acknowledged write, although their strict quorums overlap.`;
    }
    const partition = requests.find(isAcknowledged)?.quorum?.partition;
    if (partition === undefined) continue;
    const [startMs, earlier] = [Date.now(), [...requests]];
    const stored = await Promise.all(
      nodes.map(({ address }) => host.readRecord(address, partition, key)),
    );
    const records = stored.filter((record) => record instanceof Uint8Array);
    const merged = contentOf(records.length === 0 ? null : records.reduce(mergeRecords));
    if (
      missedWriteOf({ startMs, endMs: Date.now(), siblings: null, vector: [], ...merged }, earlier)
    )
      return `An acknowledged write of ${describeKey(key)} was lost: no replica has it after the run.`;
  }
  return null;
}
