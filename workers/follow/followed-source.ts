/**
 * The data folder that is followed, as its follower sees it: the cluster, the files of its members,
 * and the follower's note (`workers/wal/follower-notes.ts`).
 *
 * Invariant: the note is all that the follower writes there. No folder is made, and no lock is taken.
 */
import fs from 'node:fs';
import path from 'node:path';
import { messageOf } from '../../lib/core/errors.ts';
import { encodeMembershipState } from '../../lib/core/ring/membership-codec.ts';
import type { ClusterFile } from '../directory/cluster-file.ts';
import { type FoundCluster, locateNode, searchCluster } from '../directory/cluster-search.ts';
import { noClusterError } from '../directory/directory-error.ts';
import { isWritable, storeFilesIn } from '../directory/directory-names.ts';
import { hostTime } from '../system/host-time.ts';
import { renameFile } from '../system/rename-file.ts';
import { sha256 } from '../system/sha256.ts';
import type { StoreFiles } from '../transport/thread-messages.ts';
import { type FollowerNote, NOTE_MS_MAX, NOTE_PREFIX } from '../wal/follower-notes.ts';
import { FatalBackupError } from './fatal-backup-error.ts';

/** A note that stays the same is written again after this time, long before it ceases to count. */
const RENEWAL_MS = NOTE_MS_MAX / 4;

/**
 * How far the follower has got with a restored source. A backup never includes the note, so a source
 * without one, whose target already has a copy, was restored. The stage is kept in the new note, so that
 * it survives a restart of the follower.
 *
 * - `detected`: The target still shows the data from before the restore.
 * - `resumed`: The target shows the restored data, which has not changed since. The stores may yet take
 *   new incarnations, as they do when a backup is first opened.
 */
export type RestoreStage = 'detected' | 'resumed' | null;

/** The follower also notes for itself on which disk it has found its target. */
interface StoredSlot extends FollowerNote {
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

  /** @param directory, target Real paths. @throws {RingletError} RINGLET_DATADIR if no cluster is there */
  constructor(directory: string, target: string) {
    const found = searchCluster([directory]);
    if (found === null) throw noClusterError(directory);
    this.path = directory;
    this.found = found;
    this.target = target;
    this.slotName = `${NOTE_PREFIX}${sha256(target).toString('hex', 0, 8)}.json`;
    this.restoreStage = this.findSlot()?.restore ?? null;
  }

  /** All folders of the cluster, and first the one that the user has named. */
  get directories(): string[] {
    return [...new Set([this.path, ...this.found.folders.map((directory) => directory.path)])];
  }

  /** The cluster, as it was last read. */
  get cluster(): ClusterFile {
    return this.found.cluster;
  }

  /**
   * Reads the latest `cluster.json` of all folders.
   *
   * @throws {RingletError} RINGLET_DATADIR if none has one
   * @throws {FatalBackupError} if another cluster has taken their place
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

  /** Why the folder of a member cannot be read; `null` if it can. */
  problemOf(id: string): string | null {
    return locateNode(this.found, id).problem;
  }

  get slotPaths(): string[] {
    const present = this.cluster.members.filter(({ id }) => this.problemOf(id) === null);
    const directories = present.map(({ id }) => path.dirname(this.filesOf(id).markPath));
    return [...new Set(directories)].map((directory) => path.join(directory, this.slotName));
  }

  /** The note of an earlier follower with this target; `null` if there is none. */
  findSlot(): (Pick<StoredSlot, 'device' | 'restore'> & { readonly path: string }) | null {
    for (const file of this.slotPaths) {
      try {
        const { device, restore = null } = JSON.parse(fs.readFileSync(file, 'utf8')) as StoredSlot;
        return { path: file, device, restore };
      } catch {
        // Another folder may have it.
      }
    }
    return null;
  }

  /**
   * Writes the note if it has changed, or while a file is copied.
   *
   * @param hasCopy Whether the target has a copy, so that a missing note indicates a restore.
   * @returns why no directory has accepted the note, or `null` if one has
   */
  writeSlot(slot: FollowerNote, device: number, hasCopy: boolean): string | null {
    const { slotPaths, target } = this;
    // A source that cannot be written to never has a note, so its absence proves nothing there.
    const isMissing = (file: string) => !fs.existsSync(file) && isWritable(path.dirname(file));
    if (hasCopy && slotPaths.length > 0 && slotPaths.every(isMissing))
      this.restoreStage = 'detected';
    const restore = this.restoreStage === null ? {} : { restore: this.restoreStage };
    const text = `${JSON.stringify({ target, device, ...slot, ...restore } satisfies StoredSlot)}\n`;
    const isKnown = text === this.written.text && hostTime.wallMs < this.written.renewalMs;
    const due = slotPaths.filter(
      (file) => !isKnown || slot.copying !== null || !fs.existsSync(file),
    );
    const failed = due.flatMap((file) => replaceFile(file, text) ?? []);
    if (!isKnown) this.written = { text, renewalMs: hostTime.wallMs + RENEWAL_MS };
    return failed.length < slotPaths.length ? null : (failed[0] ?? 'no directory is available');
  }
}

/** A short text that changes with the members, the ring and the disks that are alone, and with nothing else in `cluster.json`. */
export function describeMembers(cluster: ClusterFile): string {
  const { members, nextAddress, membership, cover } = cluster;
  const ring = membership && Buffer.from(encodeMembershipState(membership)).toString('base64');
  const named = members.map(({ address, id, weight, rack }) => [address, id, weight, rack]);
  return sha256(JSON.stringify([named, nextAddress, ring, cover])).toString('hex', 0, 16);
}

/** @returns the reason for a failure, or `null` on success */
function replaceFile(file: string, text: string): string | null {
  const unfinished = path.join(path.dirname(file), `new-${path.basename(file)}`);
  try {
    fs.rmSync(unfinished, { force: true });
    // The program may be another user's. The folder keeps everybody else out.
    fs.writeFileSync(unfinished, text, { flag: 'wx' });
    fs.chmodSync(unfinished, 0o644);
    renameFile(unfinished, file);
    return null;
  } catch (error) {
    return messageOf(error);
  }
}
