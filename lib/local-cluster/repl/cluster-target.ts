/** Adapts a running cluster to the interface that the REPL commands use. */
import {
  hostOf,
  type InspectedKey,
  inspectKey,
  isHandingOver,
  type KeyReport,
  readFailedIndexes,
} from '../../../workers/internal.ts';
import { findPageUrl } from '../../../workers/shared/page-urls.ts';
import { bytes } from '../../core/base/codecs.ts';
import { clusterQuorums, listingQuorum } from '../../core/config/replication.ts';
import type { Cluster } from '../../index.ts';
import { resuming } from '../../maps/api/internal.ts';
import { explainKey } from '../history/explain-key.ts';
import { bucketEntries } from './bucket-entries.ts';
import type { ClientSettings, CollectionRef, ReplTarget } from './command.ts';
import { mapEntries } from './map-entries.ts';
import { MapKeys } from './map-keys.ts';
import { shownBytes, shownValue } from './map-values.ts';

/**
 * Returns the REPL's view of a cluster.
 * @param collection The map or bucket that is selected when the REPL starts.
 * @param location The zone or node at which the REPL starts.
 */
export function replTargetOf(
  cluster: Cluster,
  collection: CollectionRef,
  location: string | null = cluster.config.location,
): ReplTarget {
  // Listing with a quorum of R is enough to see the REPL's own writes. Reading all replicas would
  // fail while a node is down.
  const listing = () => ({ r: listingQuorum(cluster), location: null });
  const open = ({ kind, name }: CollectionRef, settings: ClientSettings) =>
    kind === 'bucket'
      ? bucketEntries(cluster, name, settings)
      : mapEntries(
          resuming(
            cluster.map(name, { codec: bytes, keyType: 'any', location: settings.location }),
          ),
          keysOf(cluster, name),
          settings.isForced,
        );
  return {
    collection,
    zoneLatencyMs: cluster.config.zoneLatencyMs,
    zoneLatencies: cluster.config.zoneLatencies,
    location,
    replication: clusterQuorums(cluster.config),
    entries: open(collection, { location, quorums: {} }),
    open,
    get nodeIds() {
      return cluster.nodeIds;
    },
    buckets: (options) => cluster.buckets({ ...listing(), ...options }),
    maps: (options) => cluster.maps({ ...listing(), ...options }),
    replicas: (selected, key) => readReplicas(cluster, selected, key),
    explain: async (selected, key) =>
      explainKey(cluster, await inspectedKeyOf(cluster, selected, key)),
    config: cluster.config,
    queuesAt: (from) => ({
      map: (name, options) => cluster.map(name, { ...options, location: from }),
      maps: () => cluster.maps({ location: from }),
      transaction: cluster.transaction.bind(cluster),
    }),
    events: cluster.events,
    network: cluster.network,
    node: (id) => cluster.node(id),
    plan: () => cluster.plan(),
    ring: () => cluster.ring(),
    transition: () => cluster.transition(),
    isHandingOver: () => isHandingOver(hostOf(cluster)),
    failedIndexes: (runningIds) => readFailedIndexes(cluster, runningIds),
    memoryBudgetBytes: cluster.config.limits.memoryBytesMax,
    stats: () => cluster.stats(),
    verify: (options) => cluster.verify(options),
    repair: (options) => cluster.repair(options),
    trace: (work) => cluster.trace(work, { useCoordinators: true }),
    pageUrl: async () => findPageUrl([cluster.dataDir]),
    backup: (directory) => cluster.backup(directory),
  };
}

async function inspectedKeyOf(
  cluster: Cluster,
  { kind, name }: CollectionRef,
  key: string,
): Promise<InspectedKey> {
  if (kind === 'bucket') return { kind, name, key };
  return { kind, name, key: await keysOf(cluster, name).keyOf(key) };
}

function keysOf(cluster: Cluster, name: string): MapKeys {
  return new MapKeys(cluster.map(name, { codec: bytes, keyType: 'any', location: null }));
}

async function readReplicas(
  cluster: Cluster,
  selected: CollectionRef,
  key: string,
): Promise<KeyReport<string>> {
  const report = await inspectKey(
    cluster,
    await inspectedKeyOf(cluster, selected, key),
    Date.now(),
  );
  const show = selected.kind === 'map' ? shownValue : shownBytes;
  const holders = report.holders.map((holder) => ({
    ...holder,
    values: holder.values.map((value) => (value === null ? null : show(value))),
  }));
  return { ...report, holders };
}
