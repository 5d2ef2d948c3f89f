/**
 * Finds the files that are missing from a backup of release 0.7.0 or earlier. Those releases opened such a
 * backup as long as enough replicas remained, so it causes a warning instead of counting as a torn copy.
 *
 * A backup of 0.8.0 that has lost its manifest looks the same, unless its `cluster.json` has a format after 5.
 */
import fs from 'node:fs';
import path from 'node:path';
import { HighWaterMarkFile } from '../../store/high-water-mark.ts';
import { logSuffixes } from '../../wal/file-names.ts';
import { type ClusterFile, canOpenWith, UNIQUE_FORMAT_VERSION } from '../cluster-file.ts';
import {
  BACKUP_MARKER,
  createMarksDirectory,
  FOLLOW_MANIFEST,
  MARKS_DIRECTORY,
  storeFilesIn,
} from '../directory-names.ts';
import { BACKUP_MANIFEST, readJsonObject } from './backup-manifest.ts';
import type { FollowedFiles } from './followed-files.ts';
import { isSealed, lastCommitOf, readStoreState, type StoreState } from './store-state.ts';

/** The last format of `follow.json` that those releases wrote. */
const FOLLOW_FORMAT_MAX = 2;

export interface MissingFile {
  readonly id: string;
  readonly name: string;
  /** True if the node must be rebuilt from other replicas, and false if it only lacks its high-water mark. */
  readonly isLost: boolean;
}

/** Returns one missing file for each affected node, or none if the backup is later or lacks too much. */
export function findToleratedFiles(
  directory: string,
  cluster: ClusterFile,
  stores: readonly StoreState[],
): MissingFile[] {
  const { format = 0, nodes, absentIds } = readJsonObject(path.join(directory, FOLLOW_MANIFEST));
  const isLater =
    Number(format) > FOLLOW_FORMAT_MAX ||
    [BACKUP_MANIFEST, BACKUP_MARKER].some((name) => fs.existsSync(path.join(directory, name))) ||
    cluster.format >= UNIQUE_FORMAT_VERSION;
  if (isLater || !stores.some(isSealed)) return [];
  const followed: readonly FollowedFiles[] = Array.isArray(nodes) ? nodes : [];
  const missing = stores.flatMap(({ id, sizes, mark, meta }): MissingFile | [] => {
    if (!('' in sizes)) return { id, name: `${id}.db`, isLost: true };
    const [log] = logSuffixes;
    const hasLog = logSuffixes.some((suffix) => suffix in sizes);
    const listed = followed.find((node) => node?.id === id);
    if (listed?.logBytes && !hasLog) return { id, name: `${id}.db${log}`, isLost: true };
    if (mark !== null) return [];
    const isOutdated = Array.isArray(absentIds) && absentIds.includes(id);
    // Only its mark could have shown that an unclosed store needs no log.
    const isComplete = meta !== null && (meta.isClean || hasLog || listed !== undefined);
    return { id, name: `${MARKS_DIRECTORY}/${id}.mark`, isLost: isOutdated || !isComplete };
  });
  const remaining = stores.filter(({ id }) => !missing.some((one) => one.id === id && one.isLost));
  return canOpenWith(
    cluster,
    remaining.map(({ id }) => id),
  )
    ? missing
    : [];
}

/** Recreates the missing high-water marks, without which an unclosed store would open as rolled back. */
export function recreateMarks(directory: string, missing: readonly MissingFile[]): void {
  for (const { id } of missing.filter(({ isLost }) => !isLost)) {
    const store = readStoreState(directory, id);
    const { incarnation, writtenNumber } = store.meta!;
    createMarksDirectory(directory);
    const mark = new HighWaterMarkFile(storeFilesIn(directory, id).markPath);
    try {
      mark.write({ incarnation, commitNumber: lastCommitOf(store) ?? writtenNumber });
      mark.sync();
    } finally {
      mark.close();
    }
  }
}

export function describeMissingFiles(missing: readonly MissingFile[]): string {
  const names = missing.map(({ name }) => name).join(', ');
  return `The backup is from an earlier release, and lacks these files: ${names}. Ringlet uses the remaining files, but cannot verify that they are complete. Check the data, or copy the backup again.`;
}
