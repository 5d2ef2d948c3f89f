/**
 * Offline inspection of a data directory, for `ringlet inspect` and `ringlet recover`. It reports
 * what the directory contains and whether it is intact. The field names of the reports are the
 * output of `inspect --json`, so they must not change.
 *
 * Invariants:
 * 1. The stores are not modified, whether or not the directory is in use (see
 *    `workers/storage/store/store-copy.ts`). If its owner is not visible, the lock is taken briefly to find
 *    out whether there is one.
 * 2. A store is checked by the same functions here and when it is opened, so both reach the same
 *    result.
 */

import fs from 'node:fs';
import path from 'node:path';
import { type ClusterRingChange, describeRing } from '../../../lib/cluster/ring/ring-status.ts';
import type { PartitionId } from '../../../lib/core/base/address.ts';
import type { Durability } from '../../../lib/core/config/durability.ts';
import { isRingletError, messageOf, quote } from '../../../lib/core/errors.ts';
import { diskOf } from '../../../lib/core/ring/disks.ts';
import { preferenceList } from '../../../lib/core/ring/preference-lists.ts';
import { createMembers } from '../../../lib/core/ring/ring.ts';
import { isSameBoot } from '../../../lib/core/store/boot.ts';
import { spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import {
  checkLossIsRecoverable,
  classifyFoundStore,
  classifyMissingStore,
  evidenceOf,
  type FoundStore,
  type HighWaterMark,
  MARK_MISSING,
  type OpenReport,
  type RecordedState,
} from '../../../lib/core/store/opening.ts';
import { readBootId } from '../../system/boot-id.ts';
import {
  type ClusterFile,
  canOpenWith,
  findSpare,
  progressEntryOf,
  ringOf,
} from '../directory/cluster-file.ts';
import {
  type FoundCluster,
  type FoundDirectory,
  searchCluster,
} from '../directory/cluster-search.ts';
import { findOwner } from '../directory/directory-lock.ts';
import {
  COPIES_DIRECTORY,
  checkClusterLinks,
  checkDirectory,
  checkNodeLinks,
  storeFilesIn,
} from '../directory/directory-names.ts';
import { openTemporaryDirectory } from '../directory/held-directory.ts';
import { describeTornCopy, findTornFile } from '../directory/manifest/torn-copy.ts';
import { locateNode } from '../directory/node-location.ts';
import { checkNotRestoring } from '../directory/restore-marker.ts';
import { withSavedLoss } from '../store/loss-report.ts';
import { withSalvageReport } from '../store/salvage/salvage-report.ts';
import { NO_BOOT } from '../store/store-backup.ts';
import type { StoreCopy } from '../store/store-copy.ts';
import { CorruptFileError, isCorruption, reportsReadError } from '../store/store-errors.ts';
import { checkHeader, hasCompanion, openStoreFile } from '../store/store-file.ts';
import type { StoreFiles } from '../store/store-files.ts';
import { formatOf, isSalvagedFormat, MANIFEST_FORMAT_VERSION } from '../store/store-format.ts';
import type { StoreMeta } from '../store/store-meta.ts';
import { RecordTables } from '../store/tables/record-tables.ts';
import { runBlocking } from '../wal/disk-steps.ts';
import { readWal } from '../wal/wal-replay.ts';
import { hasLogs, WriteAheadLog } from '../wal/write-ahead-log.ts';
import { readContent, type StoreContent } from './inspect-store.ts';
import { copyForInspection, openOffline } from './offline-store.ts';
import { type AcceptedLoss, readRecoveryFile } from './recovery-file.ts';

/** The facts that a directory's file names and `cluster.json` provide, before any store is read. */
export interface DirectorySurvey {
  /** The real path of the directory. */
  readonly path: string;
  /** The content of `cluster.json`, or `null` if the file is missing or unreadable. */
  readonly cluster: ClusterFile | null;
  /**
   * The nodes of the cluster. Without `cluster.json`, these are the nodes whose stores are in the
   * directory.
   */
  readonly nodes: readonly SurveyedNode[];
  /** All data directories of the cluster. The array is empty if the cluster has only this one. */
  readonly folders: readonly FoundDirectory[];
  /** True if a process has the directory open. */
  readonly isInUse: boolean;
  /**
   * The pid of the process that has the directory open, or `null` if there is none or it is in
   * another container.
   */
  readonly ownerPid: number | null;
  readonly problems: readonly string[];
}

interface SurveyedNode {
  readonly id: string;
  /** The node's weight in the ring, or `null` if there is no `cluster.json`. */
  readonly weight: number | null;
}

/** The metadata that a store file holds about the last session in which it was open. */
interface SessionReport {
  readonly incarnation: number;
  readonly durability: Durability;
  /**
   * True if the store was closed cleanly. It is false while the store is open, and after a crash.
   */
  readonly isClean: boolean;
  /** True if the machine has not been rebooted since that session. It is false for a backup. */
  readonly isSameBoot: boolean;
  /** True if a backup or a restore has written the store, and no node has opened it since. */
  readonly isBackup: boolean;
  /** The number of the last commit in the write-ahead log. */
  readonly commitNumber: number;
}

/**
 * The predicted result of opening a store. `refused` means that opening would fail without changing
 * anything.
 */
export interface Opening {
  readonly status: OpenReport['status'] | 'refused';
  /** A description of the problem, or an empty string if there is none. */
  readonly detail: string;
  /** Present if an earlier start accepted the loss, but ended before the node recorded it. */
  readonly isAccepted?: true;
}

export interface NodeReport extends SurveyedNode {
  /**
   * The size of the store file (`fileBytes`) and the total size of its logs (`logBytes`), or `null`
   * if they are missing.
   */
  readonly fileBytes: number | null;
  readonly logBytes: number | null;
  /**
   * The last commit according to the high-water mark, or `null` if the mark is missing or corrupt.
   */
  readonly mark: { readonly seq: number; readonly incarnation: number } | null;
  readonly opening: Opening;
  /**
   * False if the store changed while it was being copied. The numbers are then approximate, and
   * apparent corruption may be an artifact.
   */
  readonly isWhole: boolean;
  /**
   * `ok`, or the problem with the file's header, tables, pages (`integrity_check`) or metadata row.
   * It is `null` if there is no file.
   */
  readonly fileCheck: string | null;
  /** The store's last session, or `null` if the file is missing or unreadable. */
  readonly session: SessionReport | null;
  readonly content: StoreContent | null;
  /** The corrupt files that were quarantined (renamed) when the store was opened earlier. */
  readonly setAside: readonly SetAsideFile[];
  readonly problems: readonly string[];
}

interface SetAsideFile {
  readonly name: string;
  readonly bytes: number;
}

/**
 * Reads the file names and `cluster.json` of a directory.
 *
 * @param takesSpare Whether to use the spare `cluster.json` if the original is missing or corrupt.
 * @returns `null` if the directory contains no Ringlet files
 * @throws {RingletError} RINGLET_DATADIR, RINGLET_DATADIR_NAME, RINGLET_DATADIR_LINK,
 * RINGLET_FORMAT_NEWER, RINGLET_NODE_ID
 */
export function surveyDirectory(name: string, takesSpare = false): DirectorySurvey | null {
  const directory = checkDirectory(name, fs.constants.R_OK | fs.constants.X_OK);
  checkClusterLinks(directory);
  checkNotRestoring(directory);
  const { found, problems } = readClusterFile(directory);
  const cluster = found?.cluster ?? (takesSpare ? findSpare(directory) : null);
  const folders = found?.folders ?? [];
  const present = folders.filter(({ trouble }) => trouble === null).map((one) => one.path);
  const owner = [directory, ...present].map(findOwner).find((one) => one !== null) ?? null;
  const nodes = cluster?.members ?? ownStores(directory);
  if (cluster === null && nodes.length === 0) return null;
  checkNodeLinks(
    directory,
    nodes.map(({ id }) => id),
  );
  const [isInUse, ownerPid] = [owner !== null, owner?.pid ?? null];
  return { path: directory, cluster, folders, nodes, isInUse, ownerPid, problems };
}

/** Returns one problem if the directory is a torn copy of a backup, and otherwise none. */
export function tornCopyProblems({ path: directory, cluster, isInUse }: DirectorySurvey): string[] {
  const parent = path.dirname(directory);
  // A running continuous backup changes the files while they are compared.
  const isFollowed =
    path.basename(parent) === COPIES_DIRECTORY && findOwner(path.dirname(parent)) !== null;
  const problem =
    cluster === null || isInUse || isFollowed ? null : findTornFile(directory, cluster);
  return problem === null ? [] : [describeTornCopy(problem)];
}

/** Returns the loss that an interrupted `ringlet recover` has accepted, or `null`. */
export function unfinishedRecoveryOf({ path, folders }: DirectorySurvey): AcceptedLoss | null {
  const present = folders.filter(({ trouble }) => trouble === null);
  return readRecoveryFile([path, ...present.map((folder) => folder.path)]);
}

/** Returns the membership changes that were requested but have not finished. */
export function pendingChanges(cluster: ClusterFile): readonly ClusterRingChange[] {
  const { nodes, members, membership } = cluster;
  if (membership === null) return [];
  return describeRing({ founders: createMembers(nodes), nodes: members, membership }).pending;
}

function readClusterFile(directory: string): { found: FoundCluster | null; problems: string[] } {
  try {
    const found = searchCluster([directory]);
    return { found, problems: found === null ? ['cluster.json is missing'] : [] };
  } catch (error) {
    if (reportsReadError(error)) return { found: null, problems: ['cluster.json is unreadable'] };
    if (!isRingletError(error, 'RINGLET_STORE_CORRUPT')) throw error;
    return { found: null, problems: ['cluster.json is corrupt'] };
  }
}

/** Returns the nodes whose stores are in a directory, based on the file names. */
function ownStores(directory: string): SurveyedNode[] {
  return fs
    .readdirSync(directory)
    .filter((name) => name.endsWith('.db'))
    .filter((name) => isOwnFile(path.join(directory, name)))
    .map((name) => ({ id: path.basename(name, '.db'), weight: null }));
}

function isOwnFile(file: string): boolean {
  if (!fs.lstatSync(file).isFile()) return false;
  try {
    checkHeader(file);
    return true;
  } catch (error) {
    if (error instanceof CorruptFileError) return false;
    throw error;
  }
}

/**
 * Inspects the files of a node, using a copy in the system's temporary directory.
 *
 * @throws {RingletError} RINGLET_FORMAT_NEWER, RINGLET_STORE_FAILED
 */
export async function inspectNode(
  survey: DirectorySurvey,
  node: SurveyedNode,
  signal: AbortSignal,
): Promise<NodeReport> {
  const { path: directory, problem } = locateNode({ ...survey, home: survey.path }, node.id);
  if (problem !== null) return reportUnavailable(node, problem);
  const temporary = openTemporaryDirectory();
  try {
    const source = storeFilesIn(directory, node.id);
    const file = path.join(temporary.path, 'store.db');
    const copy = await copyForInspection(
      source,
      { storePath: file, markPath: `${file}.mark` },
      signal,
    );
    const store = await inspectStore(source, { ...copy, file }, survey, node, signal);
    const { mark, fileBytes, logBytes, isConsistent: isWhole } = copy;
    return {
      ...node,
      // The field is called `seq` because scripts parse this report.
      mark: mark && { seq: mark.commitNumber, incarnation: mark.incarnation },
      fileBytes,
      logBytes,
      isWhole,
      ...store,
      setAside: findSetAside(directory, node.id),
      problems: copy.isConsistent ? problemsOf(store) : [],
    };
  } finally {
    temporary.close();
  }
}

/** Returns the report for a node whose directory is unavailable. */
function reportUnavailable(node: SurveyedNode, detail: string): NodeReport {
  const files = { mark: null, fileBytes: null, logBytes: null, isWhole: true, setAside: [] };
  const opening = { status: 'refused', detail } as const;
  const store = { opening, fileCheck: null, session: null, content: null };
  return { ...node, ...files, ...store, problems: [detail] };
}

/** A copy of a store, with the path of its store file. The logs are next to that file. */
type InspectedCopy = StoreCopy & { readonly file: string };

type StoreReport = Pick<NodeReport, 'opening' | 'fileCheck' | 'session' | 'content'>;

async function inspectStore(
  source: StoreFiles,
  copy: InspectedCopy,
  survey: DirectorySurvey,
  node: SurveyedNode,
  signal: AbortSignal,
): Promise<StoreReport> {
  const note = survey.cluster && progressEntryOf(survey.cluster, node.id);
  const predict = (report: OpenReport) => predictOpening(report, copy.mark ?? note, survey);
  if (copy.fileBytes === null) {
    const report = classifyMissingStore(copy.mark, hasCompanion(source.storePath), note);
    return { opening: predict(report), fileCheck: null, session: null, content: null };
  }
  try {
    // This checks the original and not the copy, so that an error about a newer format names the
    // original.
    checkHeader(source.storePath);
    const { database, meta } = openStoreFile(copy.file, copy.walCheckpoint, readBootId());
    try {
      const log = new WriteAheadLog(copy.file, meta.clusterId, meta.nodeId);
      const mark = copy.markOf(meta.incarnation);
      const journal = runBlocking(readWal(database, log, meta, mark, readBootId()));
      const content = await readContent(database, meta, journal, signal);
      const session = sessionOf(meta, content);
      const foreign = checkForeignFile(meta, survey, node);
      const found = foundStoreOf(copy, meta, content, note);
      let report = classifyFoundStore(found);
      if (isSalvagedFormat(formatOf(database)))
        report = withSalvageReport(report, new RecordTables(database), content.journal.lastSeq);
      let opening = foreign ?? predictOpening(report, evidenceOf(found), survey);
      const saved =
        formatOf(database) >= MANIFEST_FORMAT_VERSION
          ? withSavedLoss(report, new RecordTables(database), content.journal.lastSeq)
          : report;
      if (saved !== report && opening.status !== 'refused')
        opening = { status: saved.status, detail: saved.detail, isAccepted: true };
      return { opening, fileCheck: 'ok', session, content };
    } finally {
      database.close();
    }
  } catch (error) {
    if (!(error instanceof CorruptFileError || isCorruption(error))) throw error;
    const detail = messageOf(error);
    const opening = await predictSalvage(source, copy, survey, node, signal).then(
      (status) => predict({ status, detail }),
      (failure: unknown): Opening => {
        if (!isRingletError(failure, 'RINGLET_DATADIR_FOREIGN')) throw failure;
        return { status: 'refused', detail: `${FOREIGN_DETAIL_PREFIX} another node or cluster` };
      },
    );
    return { opening, fileCheck: detail, session: null, content: null };
  }
}

/** Opens a copy of a corrupt store as its node would, to find out whether it can be salvaged. */
async function predictSalvage(
  source: StoreFiles,
  { file, isConsistent }: InspectedCopy,
  { cluster }: DirectorySurvey,
  { id }: SurveyedNode,
  signal: AbortSignal,
): Promise<OpenReport['status']> {
  if (cluster === null || !isConsistent) return 'quarantined';
  // SQLite may have modified the first copy when it closed it.
  const files = { storePath: file, markPath: `${file}.mark` };
  await copyForInspection(source, files, signal);
  const store = openOffline(cluster, id, files, { verifies: true });
  store.discard();
  const { status } = store.openReport;
  return status === 'quarantined' || status === 'rolled-back' ? status : 'salvaged';
}

function foundStoreOf(
  { markOf, file }: InspectedCopy,
  meta: StoreMeta,
  { journal }: StoreContent,
  note: RecordedState | null,
): FoundStore {
  return {
    highWaterMark: markOf(meta.incarnation),
    meta,
    lastNumber: journal.lastSeq,
    damagedCount: journal.damagedCount,
    bootId: readBootId(),
    isSuspect: false,
    note,
    hasLogs: hasLogs(file),
  };
}

/**
 * Predicts the result of opening one store. The only node of a cluster does not open if it has lost
 * data.
 */
function predictOpening(
  report: OpenReport,
  witness: HighWaterMark | RecordedState | null,
  { nodes }: DirectorySurvey,
): Opening {
  try {
    checkLossIsRecoverable(report, witness, nodes.length > 1, '');
    return { status: report.status, detail: report.detail };
  } catch {
    return { status: 'refused', detail: report.detail };
  }
}

/** The first words of the `detail` for a file that belongs to another node or cluster. */
const FOREIGN_DETAIL_PREFIX = 'it belongs to';

export function isForeign({ opening }: NodeReport): boolean {
  return opening.detail.startsWith(FOREIGN_DETAIL_PREFIX);
}

/**
 * Returns a `refused` result if a store belongs to another node or cluster, and otherwise `null`.
 */
function checkForeignFile(
  { clusterId, nodeId }: StoreMeta,
  { cluster }: DirectorySurvey,
  { id }: SurveyedNode,
): Opening | null {
  if (nodeId === id && clusterId === (cluster?.clusterId ?? clusterId)) return null;
  const detail = `${FOREIGN_DETAIL_PREFIX} node ${quote(nodeId)} of cluster ${quote(clusterId)}`;
  return { status: 'refused', detail };
}

function sessionOf(meta: StoreMeta, { journal }: StoreContent): SessionReport {
  return {
    incarnation: meta.incarnation,
    // `early` is reported as `normal`, because a power loss can lose commits in both modes.
    durability: meta.durability === 'early' ? 'normal' : meta.durability,
    isClean: meta.isClean,
    isSameBoot: isSameBoot(meta.bootId, readBootId()),
    isBackup: meta.bootId === NO_BOOT,
    commitNumber: journal.lastSeq,
  };
}

function findSetAside(directory: string, nodeId: string): SetAsideFile[] {
  return fs
    .readdirSync(directory)
    .filter((name) => name.startsWith(`${nodeId}.db.corrupt-`))
    .map((name) => ({ name, bytes: fs.lstatSync(path.join(directory, name)).size }));
}

function problemsOf({ opening, content }: StoreReport): string[] {
  const isLoss = ['rolled-back', 'salvaged', 'quarantined', 'refused'].includes(opening.status);
  const damaged = spaceNames.flatMap((space) => {
    const { damagedCount, damaged } = content?.spaces[space] ?? { damagedCount: 0, damaged: [] };
    if (damagedCount === 0) return [];
    const keys = damaged.map(({ partition, key }) => `${key} in partition ${partition}`);
    if (damaged.length < damagedCount) keys.push('…');
    return [`corrupt ${space}: ${damagedCount} (${keys.join(', ')})`];
  });
  const gapCount = content?.gapCount ?? 0;
  const gaps = gapCount === 0 ? [] : [`keys or key ranges lost to corruption: ${gapCount}`];
  const staleCount = content?.staleCount ?? 0;
  const stale =
    staleCount === 0
      ? []
      : [`keys or key ranges that may be stale, because the disk has lost a write: ${staleCount}`];
  return [...(isLoss ? [opening.detail] : []), ...damaged, ...gaps, ...stale];
}

/** The complete report on a data directory. */
export interface DirectoryReport extends DirectorySurvey {
  readonly verdict: 'sound' | 'damaged';
  readonly nodes: readonly NodeReport[];
  /**
   * Descriptions of all corruption and data loss. A problem of a node begins with the node's ID.
   */
  readonly problems: readonly string[];
}

/**
 * Combines the reports on all nodes into one verdict. @param found One report for each node of the
 * survey.
 */
export function combineReports(
  survey: DirectorySurvey,
  found: readonly NodeReport[],
): DirectoryReport {
  const nodes = survey.cluster === null ? found : markUnrecoverable(survey.cluster, found);
  const hasCommits = nodes.some(({ session }) => session !== null && session.commitNumber > 0);
  const problems = [
    ...survey.problems,
    ...tornCopyProblems(survey),
    ...(unfinishedRecoveryOf(survey) === null ? [] : ['`ringlet recover` has not finished']),
    ...nodes.flatMap((node) => {
      // A node without a store file or a high-water mark looks new. If other nodes have commits,
      // however, it must have run too and lost its files.
      const isGone = hasCommits && node.opening.status === 'created';
      const lost = isGone ? ['the file and its high-water mark are missing'] : [];
      return [...node.problems, ...lost].map((problem) => `${node.id}: ${problem}`);
    }),
  ];
  const verdict = problems.length === 0 ? 'sound' : 'damaged';
  const { path, isInUse, ownerPid, folders } = survey;
  // `ringlet inspect --json` prints the report, so it must not contain the secret key.
  const cluster = survey.cluster && { ...survey.cluster, cursorKey: undefined };
  return { path, verdict, problems, isInUse, ownerPid, cluster, folders, nodes };
}

/**
 * Marks the nodes that have lost data as `refused`, unless the other nodes can have that data.
 * Opening the cluster applies the same rule (see `lib/core/runtime/loss-tolerance.ts`).
 */
function markUnrecoverable(
  cluster: ClusterFile,
  nodes: readonly NodeReport[],
): readonly NodeReport[] {
  const lossy = nodes.filter((node) => hasLoss(node, cluster));
  if (lossy.length === 0) return nodes;
  const intact = nodes.filter((node) => !lossy.includes(node) && !hasAmnesia(node));
  const ids = intact.map(({ id }) => id);
  if (canOpenWith(cluster, ids)) return nodes;
  return nodes.map((node) =>
    lossy.includes(node) ? { ...node, opening: { ...node.opening, status: 'refused' } } : node,
  );
}

/**
 * True if a store has lost data that its durability setting does not allow it to lose (see
 * {@link checkLossIsRecoverable}).
 */
function hasLoss(
  { id, mark, opening, session, fileBytes }: NodeReport,
  cluster: ClusterFile,
): boolean {
  if (mark === null) {
    if (progressEntryOf(cluster, id) === null || opening.detail === MARK_MISSING) return false;
    if (fileBytes === null) return true;
  }
  if (opening.isAccepted === true) return false;
  if (opening.status === 'quarantined') return true;
  const isGranted =
    session !== null && !session.isClean && !session.isSameBoot && session.durability !== 'full';
  return opening.status === 'rolled-back' && !isGranted;
}

/** True if a node will start without some of its commits, because of a new or an earlier loss. */
export function hasAmnesia({ opening, content }: NodeReport): boolean {
  const lacksCommits = ['created', 'quarantined', 'rolled-back', 'refused'].includes(
    opening.status,
  );
  return lacksCommits || content?.isRebuilding === true;
}

/** True if a store has gaps, corrupt or stale records, or is corrupt and may be salvaged. */
export function isPartlyDamaged({ opening, content, fileCheck }: NodeReport): boolean {
  if (content === null) return fileCheck !== null && opening.status !== 'quarantined';
  return (
    opening.status === 'salvaged' ||
    content.gapCount + content.staleCount + content.spaces.records.damagedCount > 0
  );
}

export interface Losses {
  /** The nodes that have every write that they acknowledged, apart from corrupt records and gaps. */
  readonly left: readonly string[];
  readonly lost: readonly { readonly id: string; readonly problem: string }[];
  /** False if the remaining nodes have every acknowledged write. */
  readonly mayMissWrites: boolean;
  /**
   * The Unix time before which no writes are missing. It is `null` if none are missing, or if
   * writes of any age may be.
   */
  readonly sinceMs: number | null;
  /** The fraction of keys, from 0 to 1, whose replicas were all on lost nodes. */
  readonly lostShare: number;
}

/**
 * Determines which nodes have lost data, and which acknowledged writes may be missing as a result.
 * It changes nothing.
 */
export function findLosses(cluster: ClusterFile, nodes: readonly NodeReport[]): Losses {
  const isLost = (node: NodeReport) => node.opening.status === 'refused' || hasLoss(node, cluster);
  const hasRecords = (node: NodeReport) => node.content !== null || isPartlyDamaged(node);
  const lost = nodes.filter(isLost).map(({ id, opening }) => ({ id, problem: opening.detail }));
  const left = nodes.filter((node) => !isLost(node) && hasRecords(node)).map(({ id }) => id);
  const complete = nodes.filter((node) => left.includes(node.id) && !hasAmnesia(node));
  const ids = complete.map(({ id }) => id);
  const ring = ringOf(cluster);
  const { intact = [], others = [] } = Object.groupBy(ring.members, ({ id }) =>
    ids.includes(id) ? 'intact' : 'others',
  );
  const addresses = intact.map(({ address }) => address);
  const n = cluster.replicationFactor;
  const mayMissWrites = lost.length > 0 && !canOpenWith(cluster, ids);
  // The loss is limited to recent writes if the only problem is a lost disk with sole replicas.
  // Writes from before that disk began to run alone are also on another disk.
  const isRecent = mayMissWrites && canOpenWith({ ...cluster, cover: { alone: [] } }, ids);
  const alone = cluster.cover.alone.find(({ disk }) => others.some((one) => diskOf(one) === disk));
  const orphans = Array.from({ length: ring.partitionCount }, (_, id) =>
    preferenceList(ring, id as PartitionId, n),
  ).filter((owners) => !owners.some((owner) => addresses.includes(owner)));
  const lostShare = mayMissWrites ? orphans.length / ring.partitionCount : 0;
  return { left, lost, mayMissWrites, sinceMs: isRecent ? alone!.sinceMs : null, lostShare };
}
