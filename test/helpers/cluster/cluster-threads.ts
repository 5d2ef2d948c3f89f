/** Opens clusters on real threads, with access to the host and a record of all events. */

import { Bucket } from '../../../lib/api/bucket/bucket.ts';
import { RunningCluster } from '../../../lib/api/cluster/cluster.ts';
import type { ObservedVerdict } from '../../../lib/api/cluster/cluster-network.ts';
import type { ClusterEvent } from '../../../lib/api/cluster/events.ts';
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

/** Much background work, and buffers so small that the files are written to all the time. */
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

/** A cluster as `Cluster.open` makes it, with access to its host. */
export interface ThreadCluster {
  readonly cluster: RunningCluster<NodeStats>;
  readonly host: ThreadHost;
  readonly events: EventRecord;
  /** The ids of the nodes that keep a key, in the order of its preference list. */
  replicasOf(bucket: string, key: string, n?: number): string[];
  /** The ids of a thread's nodes. */
  nodesOf(threadIndex: number): string[];
  /** A bucket that sends all requests to one node as their coordinator. */
  bucketAt(id: string, name: string): Promise<Bucket<string>>;
}

/** Opens a cluster that is closed when the test is over. */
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

/** The address of a node by its id. */
export function addressOf(cluster: RunningCluster<NodeStats>, id: string): ActorAddress {
  return nodeAddress(cluster.nodeIds.indexOf(id));
}

/** All events of a cluster in order. */
class EventRecord extends Seen<ClusterEvent> {
  constructor(cluster: RunningCluster<NodeStats>) {
    super();
    cluster.events.on(this.add);
  }

  /** Waits until all of these nodes have gone up or down, in any order. @returns the reasons */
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

/** All verdicts that an observer saw, in order. */
export class Verdicts extends Seen<ObservedVerdict> {
  /** Resolves with the next verdict of a type. */
  nextOf(type: ObservedVerdict['verdict']['type']): Promise<ObservedVerdict> {
    return this.next(({ verdict }) => verdict.type === type);
  }
}

/** How a request ended: `ok`, or the code of its error and whether the error is definite. */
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
 * The outcome of a request that is to reach its deadline. On a busy machine a node refuses it instead, because it
 * has waited for half of its time. It is made again then, with twice as much.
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

/** `count` keys that differ in their first characters. */
export function keysOf(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index}`);
}
