/** Opens the data directory that the processes of a simulation share (`virtual-host.ts`). */
import { RingletError } from '../../../lib/core/errors.ts';
import { type VirtualDirectory, virtualHost } from '../../system/virtual-host.ts';
import { type ClusterFile, newCluster } from './cluster-file.ts';
import { type DataDirectory, directoryWithoutFiles } from './data-directory.ts';
import { lockedError } from './directory-lock.ts';
import type { ShapeOptions } from './matching-cluster.ts';

/**
 * Returns the simulation's directory, or `null` in real time.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID if the simulation has no such directory
 */
export function findVirtualDirectory(name: string): VirtualDirectory | null {
  if (virtualHost === null) return null;
  const directory = virtualHost.directories.get(name);
  if (directory === undefined) throw simulatedFilesError();
  return directory;
}

/** Locks the directory, and creates its cluster if it has none. @throws {RingletError} RINGLET_DATADIR_LOCKED */
export function openVirtualDirectory(
  directory: VirtualDirectory,
  { shape }: ShapeOptions,
): DataDirectory {
  const unlock = directory.lock();
  if (unlock === null) throw lockedError(directory.path, 'another process');
  const isNew = directory.clusterFile === null;
  directory.clusterFile ??= newCluster(shape);
  const onChanged = (changed: ClusterFile): void => {
    directory.clusterFile = changed;
  };
  const cluster = directory.clusterFile as ClusterFile;
  return directoryWithoutFiles({ cluster, isNew, onChanged }, directory.path, unlock);
}

export function simulatedFilesError(): RingletError {
  return new RingletError('RINGLET_OPTION_INVALID', 'A simulated cluster has no files or threads', {
    advice: 'Use the cluster that the benchmark passes to the workload.',
  });
}
