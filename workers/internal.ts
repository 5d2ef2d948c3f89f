/**
 * An internal entry point that the package does not export. It gives the `ringlet` commands and the
 * paper's experiments access to threads and data directories, which applications do not need.
 * Nothing here is a stable API.
 */

import { preloadServices } from './transport/load-service.ts';

export type { LoggedRequest } from '../lib/client/logged-request.ts';
export { contentOf, RequestLog } from '../lib/client/request-log.ts';
export * from '../lib/cluster/internal.ts';
export { mergeRecords } from '../lib/core/clock/version-set.ts';
export { resolveCommand } from '../lib/core/network/resolve-command.ts';
export { type Linked, RequestList } from '../lib/core/runtime/request-list.ts';
export { spaceNames } from '../lib/core/store/keyspace-id.ts';
export { backUpOrRepair } from './host/backup/verified-backup.ts';
export { type HostHandle, type OpenedHost, openHost } from './host/open-host.ts';
export { ThreadHost } from './host/thread-host.ts';
export { hasOtherProcesses, isHostProcess } from './shared/open-shared.ts';
export { ProcessClient } from './shared/process-client.ts';
export { acceptStopRequests } from './shared/stop-requests.ts';
export { FatalBackupError } from './storage/backup/follow/fatal-backup-error.ts';
export {
  Follower,
  type FollowerEvent,
  type PassOutcome,
} from './storage/backup/follow/follower.ts';
export {
  listBackups,
  newestOfEachCluster,
  restoreBackup,
} from './storage/backup/restore/restore.ts';
export { isFollowerCopy } from './storage/backup/snapshot/held-source.ts';
export { backUpSnapshot } from './storage/backup/snapshot/snapshot-backup.ts';
export { createTemporarySnapshot } from './storage/backup/snapshot/temporary-snapshot.ts';
export { readUnrepairedNodes, unrepairedLossError } from './storage/backup/writer/backup-loss.ts';
export {
  checkRetention,
  deleteOldBackups,
  describeModified,
  findMissingNodes,
  isExpiringBackup,
  newTimedName,
  nextBackupPath,
  removeIfEmpty,
} from './storage/backup/writer/backup-retention.ts';
export { acceptLosses } from './storage/directory/accept-losses.ts';
export {
  checkNotBackupTarget,
  completeBackups,
  isContinuousTarget,
  timedNames,
  timeOfName,
} from './storage/directory/backup-target.ts';
export { probeCluster, searchCluster } from './storage/directory/cluster-search.ts';
export { checkMounted } from './storage/directory/directory-layout.ts';
export { findOwner } from './storage/directory/directory-lock.ts';
export {
  CLUSTER_FILE,
  checkDirectory,
  checkName,
  isWritable,
  prepareDirectory,
  RESTORE_POINT_FILE,
  storeFiles,
  storePathIn,
  UNFINISHED_FILE,
} from './storage/directory/directory-names.ts';
export { directoryOfNode, locateNode } from './storage/directory/node-location.ts';
export {
  isOfEarlierRelease,
  isUnmigrated,
} from './storage/directory/pending-migrations.ts';
export { RESTORE_MARKER } from './storage/directory/restore-marker.ts';
export { isServed } from './storage/directory/socket-path.ts';
export { listWithoutSystemEntries } from './storage/directory/system-entries.ts';
export { listVoidedFiles, type VoidedFile } from './storage/directory/voided-files.ts';
export { findLostRecords } from './storage/inspect/diagnosis.ts';
export {
  combineReports,
  type DirectoryReport,
  type DirectorySurvey,
  findLosses,
  inspectNode,
  isForeign,
  isPartlyDamaged,
  type Losses,
  type NodeReport,
  pendingChanges,
  surveyDirectory,
  tornCopyProblems,
  unfinishedRecoveryOf,
} from './storage/inspect/inspect.ts';
export {
  type LostRecords,
  mayHaveCommits,
  withFurtherLosses,
} from './storage/inspect/lost-records.ts';
export { type AcceptedLoss, removeRecoveryFile } from './storage/inspect/recovery-file.ts';
export { acceptLostRecords, beginRecovery } from './storage/recover/accept-lost-records.ts';
export { inheritOwner } from './system/file-owner.ts';
export {
  perProcess,
  setVirtualHost,
  type VirtualDirectory,
  type VirtualHost,
  type VirtualStoreOptions,
} from './system/virtual-host.ts';
export type { ThreadLoadSample } from './thread/thread-load.ts';
export { LatencyRecorder } from './transport/request-latencies.ts';
export type { StoreSettings } from './transport/thread-messages.ts';

/** Loads the modules that opening a cluster with `threads: 0` would otherwise read from the disk. */
export function loadInlineHost(): Promise<unknown> {
  return Promise.all([import('./host/open-host.ts'), import('./thread/node-thread.ts')]);
}

/** Loads the further code that a shared cluster imports when it opens. */
export async function loadSharedHost(): Promise<void> {
  await import('./shared/open-shared.ts');
  await preloadServices();
}
