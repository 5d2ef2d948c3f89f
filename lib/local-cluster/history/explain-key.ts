/** Builds the answer of `explain`, for the REPL and the web UI, from the host's history of requests and the key's stored versions. */

import type { HostHandle } from '../../../workers/internal.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import {
  conclusionsOf,
  describePath,
  describeResult,
  describeSpans,
  faultSpansOf,
  faultsDuring,
  faultsHitBy,
  hostOf,
  type InspectedKey,
  labelOf,
  nodeNames,
  type PastRequest,
  recordKeyOf,
  replicaNodesOf,
  storedSiblings,
  storedSiblingsOf,
} from '../../cluster/internal.ts';
import type { Cluster } from '../../index.ts';
import type { Explanation } from './explanation.ts';
import { missingRecordsOf } from './missing-records.ts';

/** The latest conclusions and requests are shown, and the requests that those conclusions name. */
const SHOWN = { conclusionCount: 5, requestCount: 12 } as const;

const NOT_RECORDING =
  'This cluster has not recorded any requests. It does so while `ringlet start` runs on it without --no-history, or while a browser shows its web UI.';

const NOT_READABLE =
  'The stored versions of the key could not be read, so it is unknown whether it has siblings now.';

/** Records the requests of all clients of a cluster until the result is disposed of, also after a failover. */
export async function recordRequests(cluster: Cluster): Promise<AsyncDisposable> {
  // A command must also work if the host has no observer left, or has exited in the meantime.
  const start = () => (hostOf(cluster) as HostHandle).recordRequests().catch(() => null);
  let started = start();
  const following = cluster.events.follow(({ type }) => {
    if (type === 'failover') started = start();
  });
  await started;
  return {
    async [Symbol.asyncDispose]() {
      following.stop();
      await (await started)?.().catch(() => {});
    },
  };
}

/** @throws {RingletError} if the key or the name is invalid */
export async function explainKey(cluster: Cluster, wanted: InspectedKey): Promise<Explanation> {
  const host = hostOf(cluster) as HostHandle;
  // This round trip lets the threads report the messages of a request that has only just finished.
  await host.networkCounters().catch(() => {});
  const key = recordKeyOf(cluster, wanted);
  // The stores are read first, so that the history has the acknowledged writes of their versions.
  const siblings = await storedSiblingsOf(cluster, wanted).catch(() => null);
  const nowMs = hostTime.wallMs;
  const history = await host.readRequests(key);
  const { earlier, stop } = cluster.events.follow(() => {});
  stop();
  const { requests = [], inFlight = [] } = history ?? {};
  const nameOf = nodeNames(host);
  const evidence = {
    ...{ requests, inFlight, nameOf, faults: faultSpansOf(earlier) },
    stored: { key, siblings, startMs: nowMs, endMs: nowMs },
    members: host.membership.ring.members,
    replicas: replicaNodesOf(cluster, wanted),
  };
  const all = conclusionsOf(evidence);
  const latest = all.slice(-SHOWN.conclusionCount);
  const stored = storedSiblings(evidence, latest);
  const conclusions = stored === null ? latest : [stored, ...latest];
  const named = [
    ...conclusions.flatMap((one) => one.requests),
    ...requests.slice(-SHOWN.requestCount),
  ];
  const shown = requests.filter((request) => named.includes(request));
  const faultsOf = (request: PastRequest): string => {
    const causes = conclusions.flatMap((one) => (one.requests.includes(request) ? one.faults : []));
    const active = faultsDuring(causes, request.startMs, request.endMs);
    return describeSpans([...faultsHitBy(request, evidence), ...active]);
  };
  return {
    requests: shown.map((request) => ({
      label: labelOf(request),
      atMs: Math.floor(request.startMs),
      result: describeResult(request, nameOf),
      path: describePath(request, nameOf),
      faults: faultsOf(request),
    })),
    conclusions: conclusions.map(({ kind, text }) => ({ kind, text })),
    notes: [
      ...(history !== null && requests.length === 0
        ? [
            `No read or write of this key in the ${wanted.kind} ${JSON.stringify(wanted.name)} is recorded.`,
          ]
        : []),
      ...(requests.length > 0 && conclusions.length === 0
        ? ['The recorded requests show no stale read, sibling, lost write or failure.']
        : []),
      ...(all.length > latest.length
        ? [
            `These are the last ${conclusions.length} of ${all.length + conclusions.length - latest.length} findings.`,
          ]
        : []),
      ...(shown.length < requests.length
        ? [`${shown.length} of the ${requests.length} recorded requests are shown.`]
        : []),
      ...(history === null ? [NOT_RECORDING] : missingRecordsOf(history, wanted.kind, earlier)),
      ...(siblings === null ? [NOT_READABLE] : []),
    ],
  };
}
