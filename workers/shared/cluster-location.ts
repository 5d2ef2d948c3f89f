/**
 * Tracks where the files of a shared cluster are, and what they reveal about its host. A cluster with several
 * directories can be reached through any of them, so its location changes if one is lost.
 */

import fs from 'node:fs';
import type { ClusterOptions } from '../../lib/core/config/cluster-options.ts';
import { quote, RingletError } from '../../lib/core/errors.ts';
import { shapeOptionsOf } from '../host/open-host.ts';
import { probeCluster } from '../storage/directory/cluster-search.ts';
import { findOwner, findSharing } from '../storage/directory/directory-lock.ts';
import { checkName, isWritable, prepareDirectory } from '../storage/directory/directory-names.ts';
import { searchQuietly } from '../storage/directory/hold-cluster.ts';
import { findMatchingCluster, givenDirectories } from '../storage/directory/matching-cluster.ts';
import type { Sharing } from '../storage/directory/owner.ts';
import { migrationStateOf } from '../storage/directory/pending-migrations.ts';
import { realPathOf } from '../storage/directory/real-paths.ts';
import { findSocket, findSocketUser } from '../storage/directory/socket-path.ts';
import { findVirtualDirectory } from '../storage/directory/virtual-directory.ts';
import { hostTime } from '../system/host-time.ts';
import type { VirtualDirectory } from '../system/virtual-host.ts';
import { InProcessHost } from './in-process-host.ts';

/** The interval at which a process looks for a directory that it may not create. */
const POLL_MS = 10;

export interface ClusterLocation {
  /** The real path of the directory through which the host is reached. */
  readonly directory: string;
  /** The ID of the cluster, from {@link pin} on. */
  readonly clusterId: string | null;
  /** True unless the last host process ran as another user. */
  readonly isOfSameUser: boolean;
  /** True if a process has recorded itself as the owner of the directory. */
  readonly hasOwner: boolean;
  /** Whether that process shares the directory, or `null` if that is unknown. */
  readonly sharing: Sharing | null;
  /** The directories whose sockets to try after that of {@link directory} has refused a connection. */
  readonly alternatives: readonly string[];
  /** A text that changes while the host makes progress with migrations. */
  migrationState(directory: string): string;
  /** Finds out which disks hang, so that the synchronous calls avoid them. */
  probe(): Promise<void>;
  /** Chooses {@link directory} again. */
  choose(): void;
  /** Looks for directories that have joined the cluster. */
  refresh(): void;
  /** Checks the options against the cluster, and remembers its ID. @throws {RingletError} as `Cluster.open` */
  pin(): void;
  /** @throws {RingletError} RINGLET_DATADIR if the directory now contains a different cluster */
  checkSameCluster(): void;
}

/**
 * Finds the cluster's directory, and creates it if this process may be the host.
 *
 * @param waitMs How long a process that may not be the host waits for the directory.
 * @throws {RingletError} as `Cluster.open`
 */
export async function locateCluster(
  dataDir: string,
  options: ClusterOptions,
  waitMs: number,
): Promise<ClusterLocation> {
  const virtual = findVirtualDirectory(dataDir);
  if (virtual !== null) return virtualLocationOf(virtual);
  const names = givenDirectories(dataDir, shapeOptionsOf(options));
  for (const name of names) checkName(name);
  await probeCluster(names);
  if (options.create === false) findMatchingCluster(dataDir, shapeOptionsOf(options));
  const home = findHome(names) ?? dataDir;
  if (options.host === false) await awaitDirectory(home, waitMs);
  return new FileLocation(prepareDirectory(home), options);
}

/** A simulation has one user and one directory, whose cluster is never replaced. */
function virtualLocationOf(virtual: VirtualDirectory): ClusterLocation {
  const nothing = (): void => {};
  return {
    ...{ directory: virtual.path, clusterId: null, isOfSameUser: true, alternatives: [] },
    ...{ choose: nothing, refresh: nothing, pin: nothing, checkSameCluster: nothing },
    get hasOwner() {
      return virtual.isLocked;
    },
    sharing: 'yes',
    migrationState: () => '',
    probe: async () => {},
  };
}

class FileLocation implements ClusterLocation {
  directory: string;
  clusterId: string | null = null;
  private readonly options: ClusterOptions;
  /** The last known paths of all the cluster's directories. */
  private others: readonly string[] = [];
  /** The user ID of the last host process, taken from its socket, or `null` if it is unknown. */
  private hostUser: number | null = null;

  constructor(directory: string, options: ClusterOptions) {
    this.directory = directory;
    this.options = options;
  }

  get isOfSameUser(): boolean {
    return this.hostUser === null || this.hostUser === process.getuid?.();
  }

  get hasOwner(): boolean {
    return findOwner(this.directory) !== null;
  }

  get sharing(): Sharing | null {
    return findSharing(this.directory);
  }

  /** A failed disk can appear writable, and keep a stale socket that the host cannot remove. */
  get alternatives(): readonly string[] {
    const { directory, others } = this;
    if (!hasSocket(directory)) return [];
    return usableDirectories([directory, ...others]).filter((other) => other !== directory);
  }

  readonly migrationState = migrationStateOf;

  async probe(): Promise<void> {
    if (this.others.length > 0) await probeCluster([this.directory, ...this.others]);
  }

  choose(): void {
    this.directory = findHome([this.directory, ...this.others]) ?? this.directory;
    this.hostUser = findSocketUser(this.directory) ?? this.hostUser;
  }

  refresh(): void {
    const found = searchQuietly([this.directory, ...this.others]);
    if (found !== null) this.others = found.folders.map(({ path }) => path);
  }

  pin(): void {
    const found = findMatchingCluster(this.directory, shapeOptionsOf(this.options));
    this.clusterId = found?.cluster.clusterId ?? null;
    this.others = found?.folders.map(({ path }) => path) ?? [];
  }

  checkSameCluster(): void {
    const { directory, options, clusterId } = this;
    if (clusterId !== null)
      findMatchingCluster(directory, { ...shapeOptionsOf(options), clusterId });
  }
}

/**
 * Chooses the directory through which to reach a cluster with several directories, preferring one
 * with a host.
 *
 * @returns the directory's real path, or `null` if the names do not lead to such a cluster
 */
function findHome(names: readonly string[]): string | null {
  const usable = usableDirectories(names);
  return usable.find(InProcessHost.isIn) ?? usable.find(hasSocket) ?? usable[0] ?? null;
}

function usableDirectories(names: readonly string[]): string[] {
  const folders = searchQuietly(names)?.folders.filter(({ trouble }) => trouble === null) ?? [];
  return folders.map(({ path }) => realPathOf(path)).filter(isWritable);
}

function hasSocket(directory: string): boolean {
  return findSocket(directory) !== null;
}

/**
 * Waits until the directory exists. A process that may not be the host must not create it, because
 * an empty directory would block the return of one that was moved away.
 *
 * @throws {RingletError} RINGLET_UNAVAILABLE
 */
async function awaitDirectory(name: string, timeoutMs: number): Promise<void> {
  const endMs = hostTime.nowMs + timeoutMs;
  while (!fs.existsSync(name)) {
    if (hostTime.nowMs >= endMs) {
      const problem = `The data directory ${quote(name)} does not exist, and \`host: false\` prevents this process from creating it`;
      const advice =
        'Check the path, and start a process that opens it with `shared: true` and without `host: false`.';
      throw new RingletError('RINGLET_UNAVAILABLE', problem, { definite: true, advice });
    }
    await hostTime.sleep(POLL_MS);
  }
}
