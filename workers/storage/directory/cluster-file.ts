/**
 * Reads and writes `cluster.json`, the metadata of a cluster: its fixed shape, its current members,
 * the progress of their stores, and its data directories. The file is replaced atomically. Its
 * field names are a stored format, in which `folder` means a data directory.
 */

import fs from 'node:fs';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import { createHashSeed } from '../../../lib/core/base/hash.ts';
import type { NodeConfig } from '../../../lib/core/config/node-options.ts';
import { defaultReplication } from '../../../lib/core/config/replication.ts';
import { codeOf } from '../../../lib/core/errors.ts';
import type { MembershipState } from '../../../lib/core/ring/membership.ts';
import {
  decodeMembershipState,
  encodeMembershipState,
} from '../../../lib/core/ring/membership-codec.ts';
import {
  createMembers,
  createRing,
  type Ring,
  type RingMember,
} from '../../../lib/core/ring/ring.ts';
import type { RedundancyState } from '../../../lib/core/runtime/disk-redundancy.ts';
import { haveAllWrites } from '../../../lib/core/runtime/loss-tolerance.ts';
import type { RecordedState } from '../../../lib/core/store/opening.ts';
import { sha256 } from '../../system/crypto.ts';
import { isCursorKey, newCursorKey } from '../../system/cursor-key.ts';
import { randomBytes } from '../../system/random.ts';
import { renameFile } from '../../system/rename-file.ts';
import { createPrivateFile } from '../../system/sync-files.ts';
import { virtualHost } from '../../system/virtual-host.ts';
import { isReadError } from '../store/store-errors.ts';
import {
  type DiskSteps,
  runBlocking,
  syncDirectorySteps,
  syncFileSteps,
} from '../wal/disk-steps.ts';
import { attempt, directoryError } from './directory-error.ts';
import { CLUSTER_FILE, MARKS_DIRECTORY } from './directory-names.ts';
import { checkFinished } from './restore-marker.ts';
import { listWithoutSystemEntries } from './system-entries.ts';

/**
 * The format of a cluster that this release has created or opened, and the newest one that it can read. Format 8
 * adds the key of cursors, and indexes the elements of arrays.
 */
export const CLUSTER_FORMAT_VERSION = 8;

/** The first format with a checksum. A copy of an older cluster is written in it, because it has no key yet. */
export const CHECKSUM_FORMAT_VERSION = 5;

/** Format 6 has the fields of format 5, and marks a cluster with a unique index. Format 7 marks a folded or partial one. */
export const UNIQUE_FORMAT_VERSION = 6;

/**
 * The settings that are fixed when a cluster is created. They determine which nodes store each
 * record.
 */
export interface ClusterShape {
  readonly seed: number;
  readonly partitions: number;
  /** The cluster's initial nodes, ordered by address. */
  readonly nodes: readonly NodeConfig[];
  /** The number of consecutive partitions that the ring places on distinct nodes. */
  readonly replicationFactor: number;
}

/** The part of `cluster.json` that changes with the ring. */
export interface ClusterMembers {
  /** The nodes that have files in the cluster's directories, ordered by address. */
  readonly members: readonly RingMember[];
  /** The lowest address that has never been assigned to a node. */
  readonly nextAddress: number;
  /** The latest membership that the host has seen, or `null` if the ring has never changed. */
  readonly membership: MembershipState | null;
}

/**
 * Records that a node has started, and a recent commit of its store. If the files of such a node
 * are missing, the node has lost its data and is not new.
 */
export interface ProgressEntry extends RecordedState {
  readonly id: string;
}

/** The entry in `cluster.json` for one of a cluster's several data directories. */
export interface DirectoryInfo {
  /** A random ID. A directory that is created to replace a lost one gets a new ID. */
  readonly id: string;
  /** The absolute path of the directory. */
  readonly path: string;
  /**
   * The mount point of the directory's file system when it was last opened, which reveals an
   * unmounted disk. It is `null` until the directory has been opened with format 4 or later.
   */
  readonly mountPoint: string | null;
  /** The name of the directory's disk, which is also the rack of its nodes. */
  readonly disk: string;
  readonly nodes: readonly string[];
}

/** The part of `cluster.json` that is used to detect lost data. Formats before 3 lack it. */
interface ClusterHistory {
  /**
   * Incremented when a lost directory is replaced. A file with an older generation is outdated,
   * whatever its revision.
   */
  readonly generation: number;
  /** Incremented with each change of the file. It is 0 until the nodes have started. */
  readonly revision: number;
  /** The Unix time of the last change of the file, or 0 if it is unknown. */
  readonly savedMs: number;
  readonly started: readonly ProgressEntry[];
  /** The cluster's data directories. The array is empty if the cluster has only one. */
  readonly folders: readonly DirectoryInfo[];
  /** The ID of the entry in {@link folders} whose directory contains this copy of the file. */
  readonly folderId: string | null;
  readonly cover: RedundancyState;
}

const NO_HISTORY: ClusterHistory = {
  generation: 0,
  revision: 0,
  savedMs: 0,
  started: [],
  folders: [],
  folderId: null,
  cover: { alone: [] },
};

/** The content of `cluster.json`. */
export interface ClusterFile extends ClusterShape, ClusterMembers, ClusterHistory {
  readonly format: number;
  readonly clusterId: string;
  /** The secret key of the cluster's cursors, which no output may contain. Formats before 8 and simulations have none. */
  readonly cursorKey?: string | undefined;
}

/**
 * Reads `cluster.json`. Returns `null` if the file does not exist.
 *
 * @throws {RingletError} RINGLET_STORE_CORRUPT, RINGLET_FORMAT_NEWER, RINGLET_DATADIR
 */
export function findCluster(directory: string): ClusterFile | null {
  const file = path.join(directory, CLUSTER_FILE);
  return attempt(file, () => (exists(file) ? readCluster(file) : null));
}

/** Unlike `fs.existsSync`, this does not mistake an I/O error or a missing permission for a missing file. */
function exists(file: string): boolean {
  try {
    return fs.statSync(file, { throwIfNoEntry: false }) !== undefined;
  } catch (error) {
    // These errors mean an invalid path, which the validation of the directory name reports more
    // clearly.
    if (['ENOTDIR', 'ERR_INVALID_ARG_VALUE'].includes(codeOf(error) ?? '')) return false;
    throw error;
  }
}

/**
 * Reads the spare `cluster.json` that a single-directory cluster keeps next to its high-water
 * marks. `ringlet recover` needs the spare if the original is lost, because the stores alone cannot
 * be opened.
 */
export function findSpare(directory: string): ClusterFile | null {
  try {
    const spare = findCluster(path.join(directory, MARKS_DIRECTORY));
    // The spare `cluster.json` is ignored once a cluster has several directories. It is no longer
    // updated then, because each directory has its own copy of the file.
    return spare?.folders.length === 0 ? spare : null;
  } catch {
    return null;
  }
}

/**
 * Writes the spare `cluster.json` without an fsync. If the spare is lost, the next open rewrites
 * it.
 */
export function writeSpare(directory: string, cluster: ClusterFile): void {
  const file = path.join(directory, MARKS_DIRECTORY, CLUSTER_FILE);
  try {
    fs.rmSync(file, { force: true });
    createPrivateFile(file, textOfCluster(cluster));
  } catch {
    // The write fails if the disk is full, and the cluster works without the spare.
  }
}

/**
 * Checks that a directory has no files of nodes. Call this before writing a new `cluster.json`,
 * after which such files would appear to belong to another cluster.
 *
 * @throws {RingletError} RINGLET_STORE_CORRUPT, RINGLET_STORE_ROLLED_BACK
 */
export function checkUnused(directory: string): void {
  checkFinished(directory);
  const file = path.join(directory, CLUSTER_FILE);
  if (hasStores(directory)) {
    throw directoryError(
      'RINGLET_STORE_CORRUPT',
      file,
      'the file is missing, but the directory contains store files (*.db)',
      "Restore the file from a backup or run `ringlet recover`. If the store files are not Ringlet's, use another directory.",
    );
  }
  if (hasMarks(directory)) {
    const problem = `the file and the nodes' stores are missing, but the \`${MARKS_DIRECTORY}\` subdirectory shows that a cluster was here`;
    const advice = `Restore the files from a backup, or delete \`${MARKS_DIRECTORY}\` too to start an empty cluster.`;
    throw directoryError('RINGLET_STORE_ROLLED_BACK', file, problem, advice);
  }
}

/** Returns the content of `cluster.json` for a new cluster. */
export function newCluster(shape: ClusterShape): ClusterFile {
  return {
    format: CLUSTER_FORMAT_VERSION,
    clusterId: randomBytes(16).toString('hex'),
    cursorKey: virtualHost === null ? newCursorKey() : undefined,
    ...shape,
    ...foundingMembers(shape.nodes),
    ...NO_HISTORY,
  };
}

/**
 * Returns the `cluster.json` for a copy of a cluster, such as a backup. The copy has all nodes in
 * one directory. The commits that the file records for the nodes are reset, because the copied
 * stores may be older and would then look rolled back.
 */
export function asCopy(cluster: ClusterFile): ClusterFile {
  const started = cluster.started.map(({ id }) => newProgressEntry(id));
  return { ...cluster, started, folders: [], folderId: null };
}

/**
 * Returns a node's entry in the `started` list of `cluster.json`, or `null` if the node has never
 * started. The entry records a recent commit of the node's store.
 */
export function progressEntryOf({ started }: ClusterFile, nodeId: string): ProgressEntry | null {
  return started.find(({ id }) => id === nodeId) ?? null;
}

/**
 * Returns an entry for `cluster.json` that records that the node has started, but no commit of its
 * store.
 */
export function newProgressEntry(id: string): ProgressEntry {
  return { id, commitNumber: 0, incarnations: [] };
}

/**
 * Returns the hash with which `follow.json` identifies the members, the ring and the disk redundancy state.
 * It also covers formats after 5, so that a backup gets the `cluster.json` of an upgraded cluster.
 *
 * @param ring The membership, as it is encoded in `cluster.json`.
 */
export function hashMembers(
  { format, members, nextAddress, cover }: ClusterFile,
  ring: string | null,
): string {
  const named = members.map(({ address, id, weight, rack }) => [address, id, weight, rack]);
  const formats = format >= UNIQUE_FORMAT_VERSION ? [format] : [];
  return sha256(JSON.stringify([named, nextAddress, ring, cover, ...formats])).toString(
    'hex',
    0,
    16,
  );
}

/** Returns the initial ring of a cluster, before any membership change. */
export function foundingRing({ nodes, partitions, replicationFactor, seed }: ClusterShape): Ring {
  const members = createMembers(nodes);
  const hashSeed = createHashSeed(seed);
  return createRing({ members, partitionCount: partitions, replicationFactor, hashSeed });
}

/** Returns the current ring according to `cluster.json`. */
export function ringOf(cluster: ClusterFile): Ring {
  return cluster.membership?.ring ?? foundingRing(cluster);
}

function foundingMembers(nodes: readonly NodeConfig[]): ClusterMembers {
  return { members: createMembers(nodes), nextAddress: nodes.length, membership: null };
}

/** Replaces `cluster.json`, atomically and durably. @throws {RingletError} RINGLET_DATADIR */
export function writeCluster(directory: string, cluster: ClusterFile): void {
  const file = path.join(directory, CLUSTER_FILE);
  attempt(file, () => runBlocking(writeClusterSteps(directory, cluster)));
}

/**
 * The procedure of {@link writeCluster}.
 *
 * @param isWanted Returns false if the file must no longer be replaced.
 */
export function* writeClusterSteps(
  directory: string,
  cluster: ClusterFile,
  isWanted: () => boolean = () => true,
): DiskSteps {
  const file = path.join(directory, CLUSTER_FILE);
  const unfinished = `${file}.new`;
  fs.rmSync(unfinished, { force: true });
  createPrivateFile(unfinished, textOfCluster(cluster));
  yield* syncFileSteps(unfinished);
  if (!isWanted()) return;
  renameFile(unfinished, file);
  yield* syncDirectorySteps(directory);
}

export function textOfCluster({ membership, ...cluster }: ClusterFile): string {
  const encoded =
    membership === null ? null : Buffer.from(encodeMembershipState(membership)).toString('base64');
  const format = Math.max(cluster.format, CHECKSUM_FORMAT_VERSION);
  const content = { ...cluster, format, membership: encoded };
  const fields = JSON.stringify(content, null, 2).slice(0, -'\n}'.length);
  return `${fields},\n  "checksum": ${crc32(fields)}\n}\n`;
}

/** Since format 5, the last field is the CRC-32 of the text before it. */
function failsChecksum(text: string): boolean {
  const match = /,\n {2}"checksum": (\d+)\n\}\n$/.exec(text);
  return match !== null && Number(match[1]) !== crc32(text.slice(0, match.index));
}

function hasStores(directory: string): boolean {
  return namesIn(directory).some((name) => name.endsWith('.db'));
}

function hasMarks(directory: string): boolean {
  return namesIn(path.join(directory, MARKS_DIRECTORY)).some((name) => name.endsWith('.mark'));
}

function namesIn(directory: string): string[] {
  const isDirectory = fs.statSync(directory, { throwIfNoEntry: false })?.isDirectory() === true;
  return isDirectory ? listWithoutSystemEntries(directory) : [];
}

function corruptError(file: string): Error {
  const advice = 'Restore the file from a backup, or run `ringlet recover`.';
  return directoryError('RINGLET_STORE_CORRUPT', file, 'the file is corrupt', advice);
}

/** Reads `cluster.json`, or its spare copy if the disk fails that read and the spare is current. */
function readText(file: string): string {
  try {
    return fs.readFileSync(file, 'utf8');
  } catch (error) {
    const directory = path.dirname(file);
    if (!isReadError(error) || findSpare(directory) === null) throw error;
    const spare = path.join(directory, MARKS_DIRECTORY, CLUSTER_FILE);
    const [own, other] = [fs.statSync(file), fs.statSync(spare)];
    // The spare is written second, so it is older if the process died between the two writes.
    if (other.size !== own.size || other.mtimeMs < own.mtimeMs) throw error;
    return fs.readFileSync(spare, 'utf8');
  }
}

/** Returns false if a file cannot be read for any reason. */
export function isReadable(file: string): boolean {
  try {
    fs.readFileSync(file);
    return true;
  } catch {
    return false;
  }
}

function readCluster(file: string): ClusterFile {
  const cluster = parseCluster(readText(file));
  if (cluster === null) throw corruptError(file);
  if (cluster.format > CLUSTER_FORMAT_VERSION) {
    const problem = `the file has format version ${cluster.format}, but this release of Ringlet supports only versions up to ${CLUSTER_FORMAT_VERSION}`;
    const advice = 'Upgrade to the release of Ringlet that wrote the file, or a later one.';
    throw directoryError('RINGLET_FORMAT_NEWER', file, problem, advice);
  }
  // Files that were written before racks were introduced have no `rack` field.
  const nodes = cluster.nodes.map((node) => ({ ...node, rack: node.rack ?? null }));
  const { members, nextAddress } = cluster.format === 1 ? foundingMembers(nodes) : cluster;
  const membership = cluster.format === 1 ? null : readMembership(cluster);
  if (membership === undefined) throw corruptError(file);
  const read = { ...cluster, nodes, members, nextAddress, membership };
  if (cluster.format >= 3) {
    const folders = cluster.folders.map((one) => ({ ...one, mountPoint: one.mountPoint ?? null }));
    return { ...read, folders };
  }
  // Formats before 3 do not record which nodes have started. If any node has a file, all nodes are
  // assumed to have started, because only an in-memory cluster runs without creating files.
  const directory = path.dirname(file);
  const hasRun = hasStores(directory) || hasMarks(directory);
  return {
    ...read,
    ...NO_HISTORY,
    started: hasRun ? members.map(({ id }) => newProgressEntry(id)) : [],
  };
}

/**
 * Decodes the stored membership. Returns `undefined` if it is corrupt or belongs to another
 * cluster.
 */
function readMembership(cluster: ClusterFile): MembershipState | null | undefined {
  const encoded: unknown = cluster.membership;
  if (encoded === null) return null;
  if (typeof encoded !== 'string') return undefined;
  try {
    const state = decodeMembershipState(Buffer.from(encoded, 'base64'));
    const { hashSeed, partitionCount } = state.ring;
    const { high, low } = createHashSeed(cluster.seed);
    const isOwn = hashSeed.high === high && hashSeed.low === low;
    return isOwn && partitionCount === cluster.partitions ? state : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Parses and validates `cluster.json`, or returns `null` if it is corrupt. In a file with a newer
 * format, only the version is checked, because the other fields may differ.
 */
function parseCluster(text: string): ClusterFile | null {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch {
    return null;
  }
  if (typeof parsed !== 'object' || parsed === null) return null;
  const { checksum: _, ...cluster } = parsed as Partial<ClusterFile> & { checksum?: unknown };
  if (!isCount(cluster.format) || cluster.format < 1) return null;
  // A newer format is believed without its checksum, unless one flipped bit explains its number.
  const isNewer = cluster.format > CLUSTER_FORMAT_VERSION && !mayBeFlipped(cluster.format);
  if (!isNewer && failsChecksum(text)) return null;
  const isReadable =
    typeof cluster.clusterId === 'string' &&
    (cluster.cursorKey === undefined || isCursorKey(cluster.cursorKey)) &&
    isCount(cluster.seed) &&
    isCount(cluster.partitions) &&
    isCount(cluster.replicationFactor) &&
    areNodes(cluster.nodes) &&
    (cluster.format === 1 ||
      (areNodes(cluster.members) &&
        cluster.members.every(({ address }) => isCount(address)) &&
        isCount(cluster.nextAddress))) &&
    (cluster.format < 3 || isHistory(cluster));
  return isReadable || cluster.format > CLUSTER_FORMAT_VERSION ? (cluster as ClusterFile) : null;
}

/** True if a format differs in one bit from a format that has a checksum. */
function mayBeFlipped(format: number): boolean {
  for (let known = CHECKSUM_FORMAT_VERSION; known <= CLUSTER_FORMAT_VERSION; known++) {
    const flipped = format ^ known;
    if ((flipped & (flipped - 1)) === 0) return true;
  }
  return false;
}

function areNodes(nodes: unknown): nodes is NodeConfig[] {
  return (
    Array.isArray(nodes) &&
    nodes.every((node) => typeof node?.id === 'string' && Number.isFinite(node.weight))
  );
}

function isHistory(history: Partial<ClusterHistory>): boolean {
  const { generation, revision, savedMs, started, folders, folderId, cover } = history;
  const isText = (value: unknown) => typeof value === 'string';
  const areAll = <T>(list: readonly T[] | undefined, isValid: (item: T) => boolean) =>
    Array.isArray(list) && list.every((item) => item !== null && isValid(item));
  return (
    [generation, revision, savedMs].every(isCount) &&
    (folderId === null || isText(folderId)) &&
    areAll(
      started,
      (entry) => isCount(entry.commitNumber) && areAll(entry.incarnations, isCount),
    ) &&
    areAll(
      folders,
      (one) =>
        [one.id, one.path, one.disk, one.mountPoint ?? ''].every(isText) &&
        areAll(one.nodes, isText),
    ) &&
    areAll(cover?.alone, ({ disk, sinceMs }) => isText(disk) && Number.isFinite(sinceMs))
  );
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/**
 * True if these nodes of a closed cluster together have every acknowledged write (see
 * {@link haveAllWrites}). The write quorum W is not stored, so its default is assumed.
 */
export function canOpenWith(cluster: ClusterFile, ids: readonly string[]): boolean {
  const { members, replicationFactor: n, cover } = cluster;
  const addresses = members.filter(({ id }) => ids.includes(id)).map(({ address }) => address);
  return haveAllWrites(addresses, ringOf(cluster), { n, w: defaultReplication(n).w }, cover);
}
