/**
 * Detects a torn copy: a file copy of a backup that is incomplete, or mixes files of different states.
 * Each store of such a copy can be intact, while together they have only parts of transactions.
 *
 * Every file is compared with one manifest, so the order in which they were copied does not matter.
 * Without a manifest, each store can only be compared with its own high-water mark.
 *
 * Invariant: the check applies only until a cluster first opens the backup.
 */
import fs from 'node:fs';
import path from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { crc32 } from 'node:zlib';
import { warnOnce } from '../../../../lib/core/base/warn-once.ts';
import { quote, type RingletError } from '../../../../lib/core/errors.ts';
import { syncDirectory } from '../../../system/sync-files.ts';
import { readPart } from '../../store/sqlite-wal.ts';
import { blocksSuffix, contentSuffixes, logSuffixes } from '../../wal/file-names.ts';
import { commitNumberAt, ROW_HEAD_BYTES, SALT } from '../../wal/log-file.ts';
import { type ClusterFile, findSpare, hashMembers, writeSpare } from '../cluster-file.ts';
import { attempt, directoryError } from '../directory-error.ts';
import {
  BACKUP_MARKER,
  CLUSTER_FILE,
  createMarksDirectory,
  FOLLOW_MANIFEST,
  MARKS_DIRECTORY,
} from '../directory-names.ts';
import {
  BACKUP_MANIFEST,
  type ListedStore,
  listStore,
  readBackupManifest,
  readJsonObject,
} from './backup-manifest.ts';
import type { FollowedFiles } from './followed-files.ts';
import {
  describeMissingFiles,
  findToleratedFiles,
  type MissingFile,
  recreateMarks,
} from './legacy-backup.ts';
import {
  checksumSteps,
  isSealed,
  lastCommitOf,
  readStoreState,
  type StoreState,
} from './store-state.ts';

/** True if a cluster has used the directory. Releases before 0.4.0 left no such evidence. */
export function hasBeenOpened(directory: string, cluster: ClusterFile): boolean {
  if (cluster.folders.length > 0 || hasRun(cluster)) return true;
  const hasSpare = fs.existsSync(path.join(directory, MARKS_DIRECTORY, CLUSTER_FILE));
  return hasSpare && !isOverwritten(directory, cluster);
}

function hasRun({ started }: ClusterFile): boolean {
  return started.some(({ incarnations }) => incarnations.length > 0);
}

/**
 * True if a continuous backup has been copied over a closed cluster, whose spare `cluster.json` remains.
 * A crashed cluster does not count, because its remaining logs would make an intact copy look torn.
 */
function isOverwritten(directory: string, { members }: ClusterFile): boolean {
  const spare = fs.existsSync(path.join(directory, FOLLOW_MANIFEST)) ? findSpare(directory) : null;
  if (spare === null || !hasRun(spare)) return false;
  const stores = attempt(directory, () => members.map(({ id }) => readStoreState(directory, id)));
  return (
    stores.some(({ sizes }) => logSuffixes[0] in sizes) &&
    stores.every((store) => isSealed(store) && findStraySuffix(store) === undefined)
  );
}

/** Returns the suffix of a log that a continuous backup never has. */
function findStraySuffix({ sizes }: StoreState): string | undefined {
  return ['-wal', logSuffixes[1]].find((suffix) => suffix in sizes);
}

/**
 * Describes the first file that makes a directory a torn copy, or returns `null`.
 *
 * @param storesPath The directory with the nodes' files, if they have been copied from `directory`.
 * @throws {RingletError} RINGLET_DATADIR, RINGLET_FORMAT_NEWER
 */
export function findTornFile(
  directory: string,
  cluster: ClusterFile,
  storesPath: string = directory,
): string | null {
  if (hasBeenOpened(directory, cluster)) return null;
  return attempt(directory, () => {
    const stores = cluster.members.map(({ id }) => readStoreState(storesPath, id));
    const has = (name: string) => fs.existsSync(path.join(directory, name));
    if (has(BACKUP_MANIFEST)) return compareBackup(directory, stores);
    const missing = findToleratedFiles(directory, cluster, stores);
    if (has(FOLLOW_MANIFEST)) return compareContinuousBackup(directory, cluster, stores, missing);
    const complete = stores.filter(({ id }) => !missing.some((one) => one.id === id));
    const isBackup =
      stores.some(isSealed) && stores.every((store) => store.meta === null || isSealed(store));
    return isBackup ? firstProblem(complete, compareWithMark) : null;
  });
}

/** @throws {RingletError} RINGLET_STORE_CORRUPT, and as {@link findTornFile} */
export function checkNotTorn(directory: string, cluster: ClusterFile, storesPath?: string): void {
  const problem = findTornFile(directory, cluster, storesPath);
  if (problem !== null) throw tornCopyError(directory, problem);
}

/** Returns the missing files that do not make an unopened backup a torn copy (`legacy-backup.ts`). */
export function findMissingFiles(directory: string, cluster: ClusterFile): MissingFile[] {
  if (hasBeenOpened(directory, cluster)) return [];
  return attempt(directory, () => {
    const stores = cluster.members.map(({ id }) => readStoreState(directory, id));
    return findToleratedFiles(directory, cluster, stores);
  });
}

/** Like {@link checkNotTorn}, but also emits a warning if missing files are tolerated. */
export function checkBackupFiles(directory: string, cluster: ClusterFile): void {
  checkNotTorn(directory, cluster);
  const missing = findMissingFiles(directory, cluster);
  if (missing.length > 0)
    warnOnce('RINGLET_BACKUP_INCOMPLETE', `${quote(directory)}: ${describeMissingFiles(missing)}`);
}

export function describeTornCopy(problem: string): string {
  return `the backup is incomplete or mixes files from different points in time (${problem})`;
}

function tornCopyError(directory: string, problem: string): RingletError {
  const advice =
    'Copy the backup again, or use another one. Copy a continuous backup with `ringlet backup` instead of a file tool. If this is your only backup, `ringlet recover` makes it usable, but its data may be inconsistent.';
  return directoryError('RINGLET_STORE_CORRUPT', directory, describeTornCopy(problem), advice);
}

/** Turns a backup into an ordinary data directory, whose files may change. The caller holds its lock. */
export function markAsOpened(directory: string, cluster: ClusterFile): void {
  if (hasBeenOpened(directory, cluster)) return;
  attempt(directory, () => {
    createMarksDirectory(directory);
    for (const name of [BACKUP_MANIFEST, BACKUP_MARKER])
      fs.rmSync(path.join(directory, name), { force: true });
    writeSpare(directory, cluster);
    syncDirectory(path.join(directory, MARKS_DIRECTORY));
  });
}

/** Checks a directory that a cluster is about to open. @throws {RingletError} as {@link checkNotTorn} */
export function admitBackup(directory: string, cluster: ClusterFile): void {
  checkBackupFiles(directory, cluster);
  attempt(directory, () => recreateMarks(directory, findMissingFiles(directory, cluster)));
  const has = (name: string) => fs.existsSync(path.join(directory, name));
  if ([BACKUP_MANIFEST, BACKUP_MARKER, FOLLOW_MANIFEST].some(has)) markAsOpened(directory, cluster);
}

function firstProblem(
  stores: readonly StoreState[],
  compare: (store: StoreState, index: number) => string | null,
): string | null {
  return stores.map(compare).find((problem) => problem !== null) ?? null;
}

function fileProblem({ id, sizes }: StoreState, suffix: string): string {
  return `${id}.db${suffix} ${suffix in sizes ? 'does not match the other files' : 'is missing or empty'}`;
}

function markProblem({ id, mark }: StoreState): string {
  return `${MARKS_DIRECTORY}/${id}.mark ${mark === null ? 'is missing or corrupt' : 'does not match the other files'}`;
}

function compareBackup(directory: string, stores: readonly StoreState[]): string | null {
  const manifest = readBackupManifest(directory);
  if (manifest === null) return `${BACKUP_MANIFEST} is corrupt`;
  if (manifest.clusterChecksum !== crc32(fs.readFileSync(path.join(directory, CLUSTER_FILE))))
    return `${CLUSTER_FILE} does not match ${BACKUP_MANIFEST}`;
  return firstProblem(stores, (store, index) => compareStore(store, manifest.stores[index]!));
}

function compareStore(store: StoreState, listed: ListedStore): string | null {
  const suffix = contentSuffixes.find((one) => store.sizes[one] !== listed.sizes[one]);
  if (suffix !== undefined) return fileProblem(store, suffix);
  // A corrupt metadata row is left to salvage, like any other corrupt page.
  const { version } = listStore(store);
  if (version !== null && version !== (listed.version ?? version)) return fileProblem(store, '');
  return isDeepStrictEqual(store.mark, listed.mark) ? null : markProblem(store);
}

function compareContinuousBackup(
  directory: string,
  cluster: ClusterFile,
  stores: readonly StoreState[],
  missing: readonly MissingFile[],
): string | null {
  const { members, nodes, absentIds } = readJsonObject(path.join(directory, FOLLOW_MANIFEST));
  if (!Array.isArray(nodes) || !Array.isArray(absentIds)) return `${FOLLOW_MANIFEST} is corrupt`;
  if (members === '') return `${FOLLOW_MANIFEST} shows an unfinished update`;
  // The stored encoding is hashed, because another release may encode the same ring differently.
  const { membership } = readJsonObject(path.join(directory, CLUSTER_FILE));
  if (members !== hashMembers(cluster, membership as string | null))
    return `${CLUSTER_FILE} does not match ${FOLLOW_MANIFEST}`;
  return firstProblem(stores, (store) => {
    const node: FollowedFiles | undefined = nodes.find((one) => one?.id === store.id);
    const tolerated = missing.find(({ id }) => id === store.id);
    if (tolerated?.isLost) return null;
    if (node !== undefined)
      return compareFollowed(store, node, absentIds.includes(store.id), tolerated === undefined);
    return '' in store.sizes ? fileProblem(store, '') : null;
  });
}

function compareFollowed(
  store: StoreState,
  node: FollowedFiles,
  isAbsent: boolean,
  needsMark: boolean,
): string | null {
  const { storePath, sizes, mark, meta } = store;
  const { incarnation, fileBytes = 1, fileChecksum, blockBytes = 0, logBytes, position } = node;
  if (position === undefined) return `${FOLLOW_MANIFEST} is corrupt`;
  const [log] = logSuffixes;
  if ((sizes[''] ?? 0) < fileBytes) return fileProblem(store, '');
  if ((sizes[blocksSuffix] ?? 0) < blockBytes) return fileProblem(store, blocksSuffix);
  if ((sizes[log] ?? 0) !== logBytes) return fileProblem(store, log);
  const stray = findStraySuffix(store);
  if (stray !== undefined) return fileProblem(store, stray);
  const head = readPart(storePath + log, 0, ROW_HEAD_BYTES);
  if (head !== null && head.readUInt32LE(SALT) !== node.salt) return fileProblem(store, log);
  // The mark of an absent node must be ahead. Any other is not fsynced, so a power loss can leave it behind.
  const lead = (mark?.commitNumber ?? 0) - position.commitNumber;
  if (needsMark && (mark?.incarnation !== incarnation || (isAbsent ? lead !== 1 : lead > 0)))
    return markProblem(store);
  const flushedNumber = head === null ? position.commitNumber : commitNumberAt(head, 0);
  if (meta !== null && (meta.incarnation !== incarnation || meta.writtenNumber !== flushedNumber))
    return fileProblem(store, '');
  if (fileChecksum !== undefined && [...checksumSteps(storePath)].at(-1) !== fileChecksum)
    return fileProblem(store, '');
  return null;
}

function compareWithMark(store: StoreState): string | null {
  const { sizes, mark, meta } = store;
  if (!('' in sizes)) return mark === null ? null : fileProblem(store, '');
  if (mark === null) return markProblem(store);
  // A store that is behind its mark opens as rolled back. The mark is 0 if the source had lost its own.
  const isAhead = mark.commitNumber > 0 && (lastCommitOf(store) ?? 0) > mark.commitNumber;
  return isAhead && meta?.durability === 'full' ? markProblem(store) : null;
}
