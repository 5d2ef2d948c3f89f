/**
 * Gives up the records that the user has accepted as lost. Each gap and corrupt record is replaced
 * by whatever survives of it on any node, so that all keys are readable again.
 *
 * Invariants:
 * 1. No intact item or bucket value is removed.
 * 2. The loss is recorded in the recovery file before its evidence is removed, and every step is
 *    idempotent. An interrupted recovery can therefore be repeated.
 */
import fs from 'node:fs';
import { copyBytes, equalBytes } from '../../../lib/core/base/bytes.ts';
import { mergeRecords, replicationFactorOf } from '../../../lib/core/clock/version-set.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { removeGap } from '../../../lib/core/store/gaps.ts';
import type { OpenReport } from '../../../lib/core/store/opening.ts';
import { removeUnconfirmed, unconfirmedOf } from '../../../lib/core/store/unconfirmed.ts';
import { MapMetadata } from '../../../lib/recovery/map-metadata.ts';
import {
  knownKeys,
  replicaNodesOf,
  type StoreSet,
  survivorOf,
} from '../../../lib/recovery/store-set.ts';
import { afterWrite, writeRecord } from '../../../lib/recovery/store-writes.ts';
import { type ClusterFile, ringOf } from '../directory/cluster-file.ts';
import { type DataDirectory, openDataDirectory } from '../directory/data-directory.ts';
import { attempt } from '../directory/directory-error.ts';
import { isWritable } from '../directory/directory-names.ts';
import { awaitOwnerExits } from '../directory/hold-cluster.ts';
import {
  findDamage,
  findLostRanges,
  type LostRange,
  type StoreDamage,
} from '../inspect/lost-keys.ts';
import {
  describeLostRanges,
  mayHaveCommits,
  type QueueOf,
  withFurtherLosses,
} from '../inspect/lost-records.ts';
import { createIncarnation, openOffline } from '../inspect/offline-store.ts';
import { type AcceptedLoss, writeRecoveryFile } from '../inspect/recovery-file.ts';
import { HighWaterMarkFile } from '../store/high-water-mark.ts';
import type { NodeStore } from '../store/open-store.ts';

/**
 * Records the accepted loss, and makes nodes verify their files when they next start. They would
 * otherwise salvage a corrupt file only once they read the corrupt page.
 */
export function beginRecovery(
  directory: DataDirectory,
  loss: AcceptedLoss,
  corruptNodes: readonly string[],
): void {
  attempt(directory.path, () => {
    writeRecoveryFile(writablePathsOf(directory), loss);
    for (const id of corruptNodes.filter((id) => directory.directories.isUsable(id))) {
      const mark = new HighWaterMarkFile(directory.filesOf(id).markPath);
      try {
        if (mark.stored !== null) mark.write(mark.stored, true);
      } finally {
        mark.close();
      }
    }
  });
}

function writablePathsOf({ directories }: DataDirectory): string[] {
  return directories.paths.filter((path) => isWritable(path));
}

/**
 * Removes all gaps and corrupt records of a closed cluster. Every node must have run since it lost
 * data, because only a node discards the records whose tombstones it may have missed.
 *
 * @returns the accepted loss, with any further records that turned out to be lost
 * @throws {RingletError} RINGLET_DATADIR*, RINGLET_DISK_FULL, RINGLET_STORE_*
 */
export async function acceptLostRecords(
  name: string,
  shape: ClusterFile,
  accepted: AcceptedLoss,
  queueOf: QueueOf,
  signal: AbortSignal,
): Promise<AcceptedLoss> {
  const options = { shape, asked: [], clusterId: shape.clusterId };
  const exitedOwners = await awaitOwnerExits(name, options);
  const directory = openDataDirectory(name, options, { exitedOwners });
  const stores = new Map<string, NodeStore>();
  try {
    const { cluster } = directory.directories;
    for (const { id } of cluster.members) {
      const files = directory.filesOf(id);
      if (!fs.existsSync(files.storePath)) continue;
      const store = openOffline(cluster, id, files, {
        hasPeers: false,
        retainsReport: hasLostCommits,
      });
      stores.set(id, store);
      checkLossIsRecorded(id, store.openReport);
    }
    const damage = await findDamage(stores, signal);
    const ranges = findLostRanges(cluster, damage, []);
    const found = describeLostRanges(cluster, ranges, stores, queueOf);
    const loss = { ...accepted, lostRecords: withFurtherLosses(accepted.lostRecords, found) };
    attempt(name, () => writeRecoveryFile(writablePathsOf(directory), loss));
    for (const store of stores.values()) restoreUnconfirmed(store, ranges);
    // The gaps keep queries from missing an item until its index is marked as incomplete.
    const metadata = new MapMetadata(ringOf(cluster), stores);
    metadata.resetIndexes(affectedMapsOf(loss));
    metadata.restoreReservation();
    for (const one of damage) fillGaps(cluster, one, stores);
    for (const [id, store] of stores) {
      store.close();
      stores.delete(id);
    }
    return loss;
  } finally {
    for (const store of stores.values()) store.discard();
    directory.close();
  }
}

function hasLostCommits({ status }: OpenReport): boolean {
  return status === 'rolled-back' || status === 'quarantined';
}

/** Throws if a node has yet to record a loss, because a commit to its store would hide that loss. */
function checkLossIsRecorded(id: string, report: OpenReport): void {
  if (!hasLostCommits(report)) return;
  const problem = `Node ${id} has not recorded its data loss yet: ${report.detail}`;
  const advice = 'Check that its disk has free space, and run `ringlet recover` again.';
  throw new RingletError('RINGLET_STORE_ROLLED_BACK', problem, { advice });
}

/** Returns a predicate for the maps whose indexes may no longer match their items. */
function affectedMapsOf({ isUnbounded, lostRecords }: AcceptedLoss): (map: string) => boolean {
  const names = new Set(
    lostRecords
      .filter(({ kind }) => kind === 'map' || kind === 'index' || kind === 'index-definition')
      .map(({ name }) => name),
  );
  // A lost intent may have had the index entries of any item that is already stored.
  const isAnyAffected = isUnbounded || names.has(null) || lostRecords.some(mayHaveCommits);
  return (map) => isAnyAffected || names.has(map);
}

/** Turns the unconfirmed records of lost keys into ordinary ones. Their gaps stay open. */
function restoreUnconfirmed(store: NodeStore, lost: readonly LostRange[]): void {
  const byPartition = Map.groupBy(lost, ({ partition }) => partition);
  for (const { partition, key, versions } of unconfirmedOf(store)) {
    if (
      !byPartition.get(partition)?.some(({ from, to }) => from <= key && (to === null || key < to))
    )
      continue;
    const own = store.get(partition, key);
    if (own instanceof Uint8Array) versions.push(copyBytes(own));
    writeRecord(
      store,
      partition,
      key,
      versions.reduce((one, other) => mergeRecords(one, other)),
    );
  }
  store.commit();
}

function fillGaps(
  cluster: ClusterFile,
  { id, store, gaps, corrupt }: StoreDamage,
  stores: StoreSet,
): void {
  if (gaps.length + corrupt.length === 0) return;
  // The dots of the lost records must not identify new writes.
  store.renewIncarnation(createIncarnation());
  const ring = ringOf(cluster);
  for (const { partition, from: key } of corrupt) {
    writeRecord(store, partition, key, survivorOf(stores, partition, key));
  }
  for (const gap of gaps) {
    const { partition } = gap;
    for (const key of knownKeys(stores, gap)) {
      const survivor = survivorOf(stores, partition, key);
      const own = store.get(partition, key);
      if (survivor === null || (own instanceof Uint8Array && equalBytes(own, survivor))) continue;
      // During a membership change, a node also holds keys that the current ring does not give it.
      const isReplica =
        gap.fingerprints !== null ||
        replicaNodesOf(ring, partition, replicationFactorOf(survivor)).includes(id);
      if (isReplica) writeRecord(store, partition, key, survivor);
    }
    afterWrite(store, removeGap(store.notes, gap));
  }
  for (const partition of new Set(gaps.map((gap) => gap.partition)))
    afterWrite(store, removeUnconfirmed(store.notes, partition));
  store.commit();
}
