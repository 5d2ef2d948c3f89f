/** Compares two copies of a continuous backup to find out whether its source has lost data. */
import { type ClusterFile, canOpenWith } from '../../directory/cluster-file.ts';
import type { CopyManifest } from './copy-manifest.ts';

/**
 * True if the backup is usable without these nodes. The remaining members must be able to have
 * every acknowledged write, which is also the rule for opening a cluster. A restored backup can
 * rebuild a lost store from the other replicas, but not if most stores are lost.
 */
export function canTolerateLossOf(cluster: ClusterFile, ids: readonly string[]): boolean {
  if (ids.length === 0) return true;
  const others = cluster.members.map(({ id }) => id).filter((id) => !ids.includes(id));
  return canOpenWith(cluster, others);
}

/**
 * Compares two copies of the backup, and returns the nodes that may have lost commits between the
 * earlier and the later one.
 *
 * @param isStrict Whether every new incarnation counts as a loss.
 */
export function nodesWithLoss(
  earlier: CopyManifest,
  later: CopyManifest,
  isStrict: boolean,
): string[] {
  const lossy = later.nodes.filter(({ id, position, formerIncarnation }) => {
    const before = earlier.nodes.find((node) => node.id === id)?.position;
    if (before === undefined || later.absentIds.includes(id)) return false;
    const isSameLife =
      position.incarnation === before.incarnation ||
      (!isStrict && formerIncarnation === before.incarnation);
    return !isSameLife || position.commitNumber < before.commitNumber;
  });
  return lossy.map(({ id }) => id);
}

/**
 * True if any node that has lost no data has more commits in the later copy than in the earlier
 * one.
 */
export function hasNewCommits(
  earlier: CopyManifest,
  later: CopyManifest,
  lossy: readonly string[],
): boolean {
  return later.nodes.some(({ id, position }) => {
    const before = earlier.nodes.find((node) => node.id === id)?.position.commitNumber ?? 0;
    return !lossy.includes(id) && position.commitNumber > before;
  });
}

/** Returns the nodes that may have corrupt records or gaps that they did not have in the earlier copy. */
export function newlyDamagedNodes(earlier: CopyManifest | null, later: CopyManifest): string[] {
  const damaged = later.nodes.filter(({ id, position, mayHaveLoss = false }) => {
    const before = earlier?.nodes.find((node) => node.id === id);
    const isKnown =
      before?.mayHaveLoss === true && before.position.incarnation === position.incarnation;
    return mayHaveLoss && !isKnown && !later.absentIds.includes(id);
  });
  return damaged.map(({ id }) => id);
}
