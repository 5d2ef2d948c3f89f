/** Opens clusters on real threads, with access to the host and a log of all events. */

import { Bucket } from '../../../lib/buckets/bucket.ts';
import { RunningCluster } from '../../../lib/cluster/cluster.ts';
import type { ObservedVerdict } from '../../../lib/cluster/cluster-network.ts';
import type { ClusterEvent } from '../../../lib/cluster/events.ts';
import {
  type ActorAddress,
  bucketPrefix,
  nodeAddress,
  recordKey,
} from '../../../lib/core/base/address.ts';
import { string } from '../../../lib/core/base/codecs.ts';
import { hashKey } from '../../../lib/core/base/hash.ts';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { PreferenceLists } from '../../../lib/core/ring/preference-lists.ts';
import { partitionOfHash, type Ring } from '../../../lib/core/ring/ring.ts';
import { openHost } from '../../../workers/host/open-host.ts';
import type { HostExperiment, ThreadHost } from '../../../workers/host/thread-host.ts';
import type { NodeStats } from '../../../workers/transport/thread-messages.ts';
import { askUntil, Seen } from '../runner/ask-until.ts';

/** Options for frequent background work, with write buffers so small that they flush constantly. */
export const eagerOptions: ClusterOptions = {
  nodes: 5,
  threads: 2,
  partitions: 16,
  requestTimeoutMs: 30_000,
  background: { probeMs: 50, idleProbeMs: 200, handoffMs: 20, antiEntropyMs: 500 },
  limits: { bufferCountMax: 100, bufferBytesMax: 100_000 },
};

interface Teardown {
  teardown(work: () => Promise<void>): void;
}

/** A cluster like the one from `Cluster.open`, with access to its host. */
export interface ThreadCluster {
  readonly cluster: RunningCluster<NodeStats>;
  readonly host: ThreadHost;
  readonly events: EventRecord;
  /** Returns the IDs of a key's replica nodes, in preference list order. */
  replicasOf(bucket: string, key: string, n?: number): string[];
  /** Returns the IDs of the nodes that run on a thread. */
  nodesOf(threadIndex: number): string[];
  /** Opens a bucket that uses the given node as the coordinator of all requests. */
  bucketAt(id: string, name: string): Promise<Bucket<string>>;
}

/** Opens a cluster that is closed in the test's teardown. */
export async function openThreads(
  t: Teardown,
  options: ClusterOptions = {},
  experiment: HostExperiment = {},
): Promise<ThreadCluster> {
  const opened = await openHost(options, experiment);
  const { host, config } = opened;
  const { ring, replication } = opened.environment;
  t.teardown(() => host.close());
  const cluster = new RunningCluster<NodeStats>(opened);
  opened.listeners.add((event) => cluster.dispatch(event));
  const lists = new PreferenceLists(ring);
  return {
    cluster,
    host,
    events: new EventRecord(cluster),
    replicasOf: (bucket, key, n = replication.n) =>
      [...lists.of(partitionOf(ring, bucket, key), n)].map((node) => cluster.nodeIds[node]!),
    nodesOf: (threadIndex) =>
      cluster.nodeIds.filter((_, index) => index % config.threads === threadIndex),
    async bucketAt(id, name) {
      const endpoint = await host.openClient();
      const send = endpoint.send.bind(endpoint);
      const coordinator = addressOf(cluster, id);
      endpoint.send = (source, _, message) => send(source, coordinator, message);
      const { client } = endpoint;
      return new Bucket(name, { codec: string }, { ...opened.environment, client });
    },
  };
}

function partitionOf(ring: Ring, bucket: string, key: string) {
  const full = recordKey(bucketPrefix(bucket), key);
  return partitionOfHash(ring, hashKey(full, ring.hashSeed).high);
}

/** Returns the address of the node with this ID. */
export function addressOf(cluster: RunningCluster<NodeStats>, id: string): ActorAddress {
  return nodeAddress(cluster.nodeIds.indexOf(id));
}

/** Records all events of a cluster in order. */
class EventRecord extends Seen<ClusterEvent> {
  constructor(cluster: RunningCluster<NodeStats>) {
    super();
    cluster.events.on(this.add);
  }

  /**
   * Waits until all of these nodes have gone up or down, in any order.
   * @returns the reasons from the events
   */
  async members(status: 'up' | 'down', nodes: readonly string[]): Promise<string[]> {
    const missing = new Set(nodes);
    const reasons: string[] = [];
    while (missing.size > 0) {
      await this.next((event) => {
        if (event.type !== status) return false;
        if (!missing.delete(event.node)) return false;
        reasons.push(event.reason);
        return true;
      });
    }
    return reasons;
  }
}

/** Records, in order, the network's decisions about the messages that an observer saw. */
export class Verdicts extends Seen<ObservedVerdict> {
  /** Resolves with the next verdict of a type. */
  nextOf(type: ObservedVerdict['verdict']['type']): Promise<ObservedVerdict> {
    return this.next(({ verdict }) => verdict.type === type);
  }
}

/** Returns a request's outcome: `ok`, or its error code followed by `definite` or `indefinite`. */
export async function outcomeOf(request: Promise<unknown>): Promise<string> {
  try {
    await request;
    return 'ok';
  } catch (error) {
    if (!isRingletError(error)) throw error;
    return `${error.code} ${error.definite ? 'definite' : 'indefinite'}`;
  }
}

/**
 * Returns the outcome of a request that is expected to time out. On a busy machine, a node may
 * instead reject the request for having spent half of its timeout in the mailbox. The request is
 * then retried with twice the timeout.
 */
export function outcomeAtDeadline(
  firstMs: number,
  request: (options: { timeoutMs: number }) => Promise<unknown>,
): Promise<string> {
  let round = 0;
  return askUntil(
    () => outcomeOf(request({ timeoutMs: firstMs * 2 ** round++ })),
    (outcome) => outcome !== 'RINGLET_OVERLOADED definite',
  );
}

/** Returns `count` keys that consist of the prefix and a number. */
export function keysOf(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index}`);
}
