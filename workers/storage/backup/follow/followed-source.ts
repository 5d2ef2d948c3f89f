/**
 * The source of a continuous backup as the follower sees it: the cluster's metadata, the files of
 * its members, and the follower's replication slot. The slot is a file next to the high-water marks
 * that asks the stores to retain the write-ahead logs that the follower has not read yet.
 *
 * Invariant: the follower writes only the slot and pause requests to the source. It creates no
 * directory and takes no lock there.
 */
import fs from 'node:fs';
import path from 'node:path';
import { encodeMembershipState } from '../../../../lib/core/ring/membership-codec.ts';
import { sha256 } from '../../../system/crypto.ts';
import { hostTime } from '../../../system/host-time.ts';
import { type ClusterFile, hashMembers } from '../../directory/cluster-file.ts';
import { type FoundCluster, searchCluster } from '../../directory/cluster-search.ts';
import { noClusterError } from '../../directory/directory-error.ts';
import { isWritable, MARKS_DIRECTORY, storeFilesIn } from '../../directory/directory-names.ts';
import { locateNode } from '../../directory/node-location.ts';
import type { StoreFiles } from '../../store/store-files.ts';
import {
  type ReplicationSlot,
  SLOT_AGE_MS_MAX,
  SLOT_PREFIX,
  writeSlotFile,
} from '../../wal/replication-slots.ts';
import { FatalBackupError } from './fatal-backup-error.ts';

/**
 * The interval at which an unchanged replication slot is rewritten, long before it would expire.
 */
const RENEWAL_MS = SLOT_AGE_MS_MAX / 4;

/**
 * The follower's progress after its source was restored from a backup. A backup never includes the
 * replication slot, so a source without a slot was restored if the target already has a copy. The
 * stage is stored in the new slot, so that it survives a restart of the follower.
 *
 * - `detected`: The current copy still has the data from before the restore.
 * - `resumed`: The current copy has the restored data, which has not changed since. The stores may
 *   still take new incarnations, as they do when a backup is first opened.
 */
export type RestoreStage = 'detected' | 'resumed' | null;

/**
 * The content of the slot's file. The extra fields are for the follower itself, which uses `device`
 * to detect that the target's disk is not mounted.
 */
interface StoredSlot extends ReplicationSlot {
  readonly target: string;
  readonly device: number;
  readonly restore?: RestoreStage;
}

export class FollowedSource {
  readonly path: string;
  restoreStage: RestoreStage;
  private found: FoundCluster;
  private readonly target: string;
  private readonly slotName: string;
  private written = { text: '', renewalMs: 0 };

  /**
   * Finds the cluster to back up. Both arguments are real paths.
   *
   * @throws {RingletError} RINGLET_DATADIR if the directory has no cluster
   */
  constructor(directory: string, target: string) {
    const found = searchCluster([directory]);
    if (found === null) throw noClusterError(directory);
    this.path = directory;
    this.found = found;
    this.target = target;
    this.slotName = `${SLOT_PREFIX}${sha256(target).toString('hex', 0, 8)}.json`;
    this.restoreStage = this.findSlot()?.restore ?? null;
  }

  /** All data directories of the cluster, starting with the one that the user specified. */
  get directories(): string[] {
    return [...new Set([this.path, ...this.found.folders.map((directory) => directory.path)])];
  }

  /** The content of `cluster.json` when it was last read. */
  get cluster(): ClusterFile {
    return this.found.cluster;
  }

  /**
   * Reads `cluster.json` from all directories, and returns the latest version.
   *
   * @throws {RingletError} RINGLET_DATADIR if no directory has the file
   * @throws {FatalBackupError} if the directories now contain a different cluster
   */
  readCluster(): ClusterFile {
    const found = searchCluster(this.directories);
    if (found === null) throw noClusterError(this.path);
    if (found.cluster.clusterId !== this.cluster.clusterId) {
      const problem =
        'the directory now contains a different cluster, so the backup was left unchanged';
      throw new FatalBackupError(
        found.home,
        problem,
        'If the data was lost, restore it from this backup and run the command again. To back up the new cluster instead, choose another target directory.',
      );
    }
    this.found = found;
    return found.cluster;
  }

  filesOf(id: string): StoreFiles {
    return storeFilesIn(locateNode(this.found, id).path, id);
  }

  /** Returns why a member's directory cannot be read, or `null` if it can. */
  problemOf(id: string): string | null {
    return locateNode(this.found, id).problem;
  }

  get slotPaths(): string[] {
    return this.markDirectories.map((directory) => path.join(directory, this.slotName));
  }

  /** The directories with the high-water marks of all available members. */
  get markDirectories(): string[] {
    const present = this.cluster.members.filter(({ id }) => this.problemOf(id) === null);
    const directories = present.map(({ id }) => locateNode(this.found, id).path);
    return [...new Set(directories)].map((directory) => path.join(directory, MARKS_DIRECTORY));
  }

  /**
   * Returns the replication slot that an earlier follower with this target left, or `null` if there
   * is none.
   */
  findSlot(): (Pick<StoredSlot, 'device' | 'restore'> & { readonly path: string }) | null {
    for (const file of this.slotPaths) {
      try {
        const { device, restore = null } = JSON.parse(fs.readFileSync(file, 'utf8')) as StoredSlot;
        return { path: file, device, restore };
      } catch {
        // The slot is missing or unreadable here, but another directory may have it.
      }
    }
    return null;
  }

  /**
   * Writes the replication slot if it has changed, is missing or needs renewal. While a store is
   * being copied, every call renews the slot.
   *
   * @param hasCopy Whether the target has a copy, so that a missing slot indicates a restore.
   * @returns why no directory has accepted the slot, or `null` if one has
   */
  writeSlot(slot: ReplicationSlot, device: number, hasCopy: boolean): string | null {
    const { slotPaths, target } = this;
    // A read-only source never has a slot, so a missing slot does not indicate a restore there.
    const isMissing = (file: string) => !fs.existsSync(file) && isWritable(path.dirname(file));
    if (hasCopy && slotPaths.length > 0 && slotPaths.every(isMissing))
      this.restoreStage = 'detected';
    const restore = this.restoreStage === null ? {} : { restore: this.restoreStage };
    const text = `${JSON.stringify({ target, device, ...slot, ...restore } satisfies StoredSlot)}\n`;
    const isKnown = text === this.written.text && hostTime.wallMs < this.written.renewalMs;
    const due = slotPaths.filter(
      (file) => !isKnown || slot.copying !== null || !fs.existsSync(file),
    );
    const failed = due.flatMap((file) => writeSlotFile(file, text) ?? []);
    if (!isKnown) this.written = { text, renewalMs: hostTime.wallMs + RENEWAL_MS };
    return failed.length < slotPaths.length ? null : (failed[0] ?? 'no directory is available');
  }
}

/**
 * Returns a hash of the members, the ring, the disk redundancy state and the format in `cluster.json`.
 * Other fields do not affect it.
 */
export function describeMembers(cluster: ClusterFile): string {
  const { membership } = cluster;
  const ring = membership && Buffer.from(encodeMembershipState(membership)).toString('base64');
  return hashMembers(cluster, ring);
}
