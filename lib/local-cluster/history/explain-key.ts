/** Builds the answer of `explain`, for the REPL and the web UI, from the history that a cluster's host keeps. */

import type { HostHandle } from '../../../workers/internal.ts';
import {
  conclusionsOf,
  describePath,
  describeResult,
  describeSpans,
  faultSpansOf,
  faultsDuring,
  hostOf,
  type InspectedKey,
  labelOf,
  nodeNames,
  recordKeyOf,
} from '../../cluster/internal.ts';
import type { Cluster } from '../../index.ts';
import type { Explanation } from './explanation.ts';

/** The latest conclusions and requests are shown, and the requests that those conclusions name. */
const SHOWN = { conclusionCount: 5, requestCount: 12 } as const;

const NOT_RECORDING =
  'This cluster has not recorded any requests. It does so while `ringlet start` runs on it without --no-history, or while a browser shows its web UI.';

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
  const requests = await host.readRequests(recordKeyOf(cluster, wanted));
  if (requests === null || requests.length === 0) {
    const note = requests
      ? `No read or write of this key in the ${wanted.kind} ${JSON.stringify(wanted.name)} is recorded.`
      : NOT_RECORDING;
    return { requests: [], conclusions: [], notes: [note] };
  }
  const { earlier, stop } = cluster.events.follow(() => {});
  stop();
  const [faults, nameOf] = [faultSpansOf(earlier), nodeNames(host)];
  const all = conclusionsOf({ requests, faults, nameOf });
  const conclusions = all.slice(-SHOWN.conclusionCount);
  const named = [
    ...conclusions.flatMap((one) => one.requests),
    ...requests.slice(-SHOWN.requestCount),
  ];
  const shown = requests.filter((request) => named.includes(request));
  const [first, last] = [requests[0]!.number, requests.at(-1)!.number];
  return {
    requests: shown.map((request) => ({
      label: labelOf(request),
      atMs: Math.floor(request.startMs),
      result: describeResult(request, nameOf),
      path: describePath(request, nameOf),
      faults: describeSpans(faultsDuring(faults, request.startMs, request.endMs)),
    })),
    conclusions: conclusions.map(({ kind, text }) => ({ kind, text })),
    notes: [
      ...(all.length === 0
        ? ['The recorded requests show no stale read, sibling, lost write or failure.']
        : []),
      ...(all.length > conclusions.length
        ? [`These are the last ${conclusions.length} of ${all.length} findings.`]
        : []),
      ...(shown.length < requests.length
        ? [`${shown.length} of the ${requests.length} recorded requests are shown.`]
        : []),
      ...(first > 1
        ? [
            `Only requests ${first} to ${last} are still recorded, so nothing is known about earlier ones.`,
          ]
        : []),
    ],
  };
}
