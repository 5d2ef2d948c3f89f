/**
 * Chooses among the copies in the target of a continuous backup by their manifests. File tools drop the
 * link `latest`, replace it with a directory, or leave it pointing to an older copy or to the original.
 *
 * Invariant: a copy that the follower has rejected, because its source had lost data, is never preferred
 * to the copy that still has that data.
 */
import fs from 'node:fs';
import path from 'node:path';
import { LATEST } from '../../directory/backup-target.ts';
import type { ClusterFile } from '../../directory/cluster-file.ts';
import { examineDirectory } from '../../directory/cluster-search.ts';
import { findOwner } from '../../directory/directory-lock.ts';
import { COPIES_DIRECTORY, storeFilesIn } from '../../directory/directory-names.ts';
import { hasBeenOpened } from '../../directory/manifest/torn-copy.ts';
import { isSameDirectory } from '../../directory/real-paths.ts';
import { HighWaterMarkFile } from '../../store/high-water-mark.ts';
import { type CopyManifest, describeContent, readManifest } from '../follow/copy-manifest.ts';
import {
  canTolerateLossOf,
  hasNewCommits,
  newlyDamagedNodes,
  nodesWithLoss,
} from '../follow/source-loss.ts';

interface Copy {
  readonly path: string;
  readonly cluster: ClusterFile;
  readonly manifest: CopyManifest;
}

interface CopyChoice {
  /** The paths of the best copy, and then of those that can replace it if it is damaged. */
  readonly usable: readonly string[];
  /** The paths of the copies that may have newer data, but are incomplete or have a different history. */
  readonly doubtful: readonly string[];
}

/** @param savedMs The time of the target's last `before-restore` or `before-salvage` backup, or 0. */
export function chooseCopies(target: string, savedMs: number): CopyChoice {
  const latest = path.join(target, LATEST);
  const own = ['a', 'b'].map((name) => path.join(target, COPIES_DIRECTORY, name));
  const linked = own.find((one) => fs.existsSync(one) && isSameDirectory(one, latest));
  // A running follower keeps the link up to date, and is changing the other copy.
  if (linked !== undefined && findOwner(target) !== null) return { usable: [latest], doubtful: [] };
  const entry = fs.lstatSync(latest, { throwIfNoEntry: false });
  const hasLatest = linked !== undefined || entry?.isDirectory() === true;
  // The follower creates `a` first, so only `b` may never have existed.
  const expected = ['a', entry?.isSymbolicLink() && path.basename(fs.readlinkSync(latest))];
  const others = own.filter(
    (one) => one !== linked && (fs.existsSync(one) || expected.includes(path.basename(one))),
  );
  const paths = hasLatest ? [latest, ...others] : others;
  const copies = paths.flatMap((one) => readCopy(one) ?? []);
  if (copies.length === 0) return { usable: [latest], doubtful: [] };
  if (!hasLatest) copies.sort(byPrecedence);
  const best =
    copies.find((copy) => hasBeenOpened(copy.path, copy.cluster)) ??
    copies.reduce((chosen, copy) =>
      continues(copy, chosen) || wasAccepted(copy, chosen, savedMs) ? copy : chosen,
    );
  const isLater = ({ manifest }: Copy): boolean =>
    (manifest.timeMs ?? 0) > (best.manifest.timeMs ?? 0);
  const older = copies.filter(
    (copy) => hasSameContent(best, copy) || (continues(best, copy) && !isLater(copy)),
  );
  // An unreadable `latest` stays first, so that the restore reports its problem.
  const first = hasLatest && copies[0]!.path !== latest ? latest : best.path;
  const usable = [...new Set([first, best.path, ...older.map((copy) => copy.path)])];
  const isDoubtful = (one: string): boolean => {
    const copy = copies.find((other) => other.path === one);
    // An incomplete staging copy is normal, but only `latest` can show which copy that is.
    return copy === undefined ? !hasLatest : !wasAccepted(best, copy, savedMs);
  };
  return { usable, doubtful: paths.filter((one) => !usable.includes(one) && isDoubtful(one)) };
}

/** Returns `null` unless the copy's metadata is readable and describes a consistent cut. */
function readCopy(directory: string): Copy | null {
  const manifest = readManifest(directory);
  if (!manifest?.members) return null;
  const cluster = examineDirectory(directory).file;
  return cluster && { path: directory, cluster, manifest };
}

/** Puts the copy first that is restored if neither continues the other: the earlier, or else the longer one. */
function byPrecedence({ manifest: one }: Copy, { manifest: other }: Copy): number {
  const commitCountOf = ({ nodes }: CopyManifest): number =>
    nodes.reduce((sum, { position }) => sum + position.commitNumber, 0);
  return (one.timeMs ?? 0) - (other.timeMs ?? 0) || commitCountOf(other) - commitCountOf(one);
}

function hasSameContent(one: Copy, other: Copy): boolean {
  return describeContent(one.manifest) === describeContent(other.manifest);
}

/** True if a copy has all acknowledged writes of another one, and further commits. */
function continues({ cluster, manifest: later }: Copy, { manifest: earlier }: Copy): boolean {
  const lossy = nodesWithLoss(earlier, later, false);
  return (
    hasNewCommits(earlier, later, lossy) &&
    canTolerateLossOf(cluster, [...lossy, ...later.absentIds]) &&
    newlyDamagedNodes(earlier, later).length === 0
  );
}

/** True if the follower has saved the earlier copy as a separate backup, in order to replace it. */
function wasAccepted(later: Copy, earlier: Copy, savedMs: number): boolean {
  const { timeMs = 0 } = later.manifest;
  return (
    timeMs > (earlier.manifest.timeMs ?? 0) && timeMs <= savedMs && !hasSameContent(later, earlier)
  );
}

/**
 * Returns whether a backup has commits that a copy of a continuous backup lacks, or `null` if their stores
 * have no common history that would show it.
 */
export function isAheadOfCopy(backup: string, copy: string): boolean | null {
  const { nodes = [], absentIds = [] } = readManifest(copy) ?? {};
  const leads = nodes.flatMap(({ id, incarnation, position }) => {
    const mark = absentIds.includes(id)
      ? null
      : HighWaterMarkFile.peek(storeFilesIn(backup, id).markPath);
    const isRelated =
      mark !== null && [incarnation, position.incarnation].includes(mark.incarnation);
    return isRelated ? mark.commitNumber - position.commitNumber : [];
  });
  return leads.length === 0 ? null : leads.reduce((sum, lead) => sum + lead) > 0;
}
