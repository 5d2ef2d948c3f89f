/** Adapts a running cluster to the interface that the REPL commands use. */
import { bytes, string } from '../../core/base/codecs.ts';
import type { Cluster } from '../../index.ts';
import type { CollectionRef, ReplTarget } from './command.ts';
import { mapEntries } from './map-entries.ts';

/**
 * Returns the REPL's view of a cluster.
 * @param collection The map or bucket that is selected when the REPL starts.
 */
export function replTargetOf(cluster: Cluster, collection: CollectionRef): ReplTarget {
  // Listing with a quorum of R is enough to see the REPL's own writes. Reading all replicas would
  // fail while a node is down.
  const { r } = cluster.config.replication;
  const open = ({ kind, name }: CollectionRef) =>
    kind === 'bucket'
      ? cluster.bucket(name, { codec: string })
      : mapEntries(cluster.map(name, { codec: bytes }));
  return {
    entries: open(collection),
    open,
    get nodeIds() {
      return cluster.nodeIds;
    },
    buckets: () => cluster.buckets({ r }),
    maps: () => cluster.maps({ r }),
    queues: cluster,
    network: cluster.network,
    node: (id) => cluster.node(id),
    plan: () => cluster.plan(),
    ring: () => cluster.ring(),
    transition: () => cluster.transition(),
    stats: () => cluster.stats(),
    verify: () => cluster.verify(),
    repair: () => cluster.repair(),
    trace: (work) => cluster.trace(work),
    backup: (directory) => cluster.backup(directory),
  };
}
