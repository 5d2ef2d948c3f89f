/**
 * Crash recovery checks, which determine on startup whether a store has lost commits or may have.
 * They are pure functions, so that SQLite stores and the simulator's disks reach the same verdicts.
 * A session is the time from opening a store until it is closed or crashes.
 *
 * Invariant: a store that may have lost a commit starts a new incarnation. Otherwise, it could give
 * a new write the dot of a lost one (Dynamo §4.4).
 */
import type { Durability } from '../config/durability.ts';
import { RingletError } from '../errors.ts';
import { isSameBoot } from './boot.ts';

/**
 * The high-water mark, which records a store's last commit in a separate file that is written after
 * the commit. If the store's last commit number is below the high-water mark, it has lost commits.
 */
export interface HighWaterMark {
  /** The number of the last committed row in the write-ahead log. */
  readonly commitNumber: number;
  readonly incarnation: number;
}

/**
 * A store's entry in `cluster.json`. It records that the store has been opened, and the store's
 * commit number at that time. The entry reveals data loss even if the high-water mark file is
 * affected too. That happens when a directory is emptied or restored from a backup.
 */
export interface RecordedState {
  /** The number of a commit that was durable, or 0 if only the store's first start was recorded. */
  readonly commitNumber: number;
  /**
   * The store's most recent incarnations, newest first. It is empty if only the store's first start
   * was recorded.
   */
  readonly incarnations: readonly number[];
}

/**
 * The durability level of a session. `early` is like `full`, except that the node may have
 * acknowledged replica writes before they were fsynced.
 */
export type SessionDurability = Durability | 'early';

/** The metadata that a store file keeps about its last session. */
export interface SessionMeta {
  readonly incarnation: number;
  readonly durability: SessionDurability;
  /**
   * True if the session was closed cleanly. It is false while the store is open, and after a crash.
   */
  readonly isClean: boolean;
  /** The boot ID of the machine during the session. */
  readonly bootId: string;
}

/** The state in which a readable store was found on startup. */
export interface FoundStore {
  /** The high-water mark, or `null` if its file is missing or corrupt. */
  readonly highWaterMark: HighWaterMark | null;
  readonly meta: SessionMeta;
  /** The number of the last row in the write-ahead log. */
  readonly lastNumber: number;
  /** The number of corrupt rows in the write-ahead log. */
  readonly damagedCount: number;
  /** The machine's current boot ID. */
  readonly bootId: string;
  /**
   * True if the last session ended with an I/O error, so the disk may have kept any part of the
   * last writes.
   */
  readonly isSuspect: boolean;
  /** The store's entry in `cluster.json`. @default none */
  readonly note?: RecordedState | null;
  /** False if a file of the write-ahead log is missing. @default true */
  readonly hasLogs?: boolean;
  /** True if the SQLite file is corrupt, and is being salvaged. @default false */
  readonly isCorrupt?: boolean;
}

/**
 * The condition in which a node found its store on startup.
 *
 * - `created`: No store existed.
 * - `opened`: The store was closed cleanly.
 * - `recovered`: The previous process crashed, but no commit was lost.
 * - `suspect`: The previous run ended with an I/O error. No commit was lost, and the scrub will
 *   find any corrupt records.
 * - `rolled-back`: Commits are missing, or may be.
 * - `salvaged`: The file was corrupt, and was rebuilt from its intact records. Other replicas supply
 *   the rest.
 * - `quarantined`: The file was corrupt and was moved aside, so the store is empty.
 *
 * The store keeps its incarnation if it is `opened`, or `recovered` without a power loss.
 * Otherwise, it starts a new one.
 */
export interface OpenReport {
  /** The condition of the store. */
  readonly status:
    | 'created'
    | 'opened'
    | 'recovered'
    | 'suspect'
    | 'rolled-back'
    | 'salvaged'
    | 'quarantined';
  /** A description of the problem, or an empty string if there is none. */
  readonly detail: string;
  /**
   * The durability level of the previous run. It is present only if a power loss may have rolled
   * the store back at that level.
   */
  readonly durability?: SessionDurability;
}

export function classifyFoundStore(found: FoundStore): OpenReport {
  if (isBehindRecordedState(found)) {
    return {
      status: 'rolled-back',
      detail: 'the file is older than the state recorded in cluster.json',
    };
  }
  if (isIncompleteCopy(found)) {
    const detail = 'the file was not closed, and the logs with its latest commits are missing';
    return { status: 'rolled-back', detail };
  }
  // An empty store without a high-water mark file counts as new. The mark file is created second,
  // so the process must have died while it was creating the store.
  const isNew = found.highWaterMark === null && found.lastNumber === 0 && found.damagedCount === 0;
  if (isNew) return { status: 'created', detail: '' };
  const problem = rollbackProblem(found);
  const { meta, bootId } = found;
  if (problem !== null) {
    const report = { status: 'rolled-back', detail: problem } as const;
    return lacksOnlyUnsyncedCommits(found) ? { ...report, durability: meta.durability } : report;
  }
  if (mayLackLastCommits(meta, bootId)) {
    const detail = 'the machine crashed or lost power before the last commits were synced to disk';
    return { status: 'rolled-back', detail, durability: meta.durability };
  }
  if (found.isSuspect) {
    return { status: 'suspect', detail: 'the previous run ended with an I/O error' };
  }
  return { status: found.meta.isClean ? 'opened' : 'recovered', detail: '' };
}

type Witnessed = Pick<FoundStore, 'highWaterMark' | 'note' | 'meta' | 'lastNumber'> &
  Partial<FoundStore>;

/** Returns the mark or `cluster.json` entry that would show a loss, or `null` if there is none. */
export function evidenceOf(found: Witnessed): HighWaterMark | RecordedState | null {
  const { highWaterMark, note = null, damagedCount = 0, isCorrupt = false } = found;
  if (isBehindRecordedState(found) || isIncompleteCopy(found)) return note;
  // A fault that has hit both the mark and another file may also have taken the end of the log.
  return highWaterMark ?? (isCorrupt || damagedCount > 0 ? note : null);
}

/** Returns true if only the SQLite file of an unclosed store is left, as in a backup by SQLite's tools. */
function isIncompleteCopy({
  highWaterMark,
  note = null,
  meta,
  hasLogs = true,
}: Witnessed): boolean {
  return highWaterMark === null && note !== null && !meta.isClean && !hasLogs;
}

/** Returns true if the store is older than the state that `cluster.json` records for it. */
function isBehindRecordedState({
  note = null,
  meta,
  lastNumber,
}: Pick<FoundStore, 'note' | 'meta' | 'lastNumber'>): boolean {
  if (note === null) return false;
  return lastNumber < note.commitNumber || note.incarnations.indexOf(meta.incarnation) > 0;
}

export const MARK_MISSING = 'the high-water mark file, which records the last commit, is missing';

function rollbackProblem({
  highWaterMark,
  meta,
  lastNumber,
  damagedCount,
}: FoundStore): string | null {
  if (damagedCount > 0)
    return `the journal has ${damagedCount} corrupt ${damagedCount === 1 ? 'row' : 'rows'}`;
  if (highWaterMark === null) return MARK_MISSING;
  if (lastNumber < highWaterMark.commitNumber) {
    return `the file ends at commit ${lastNumber}, but commit ${highWaterMark.commitNumber} was completed`;
  }
  if (highWaterMark.incarnation !== meta.incarnation) {
    return 'the file and its high-water mark belong to different incarnations of the node';
  }
  return null;
}

/**
 * Returns true if a power loss explains why a store ends before its high-water mark. With durability
 * `normal`, the mark can reach the disk before the end of the log does. A power loss cannot corrupt the
 * store, remove a log file or an fsynced row, or bring back another incarnation.
 */
function lacksOnlyUnsyncedCommits(found: FoundStore): boolean {
  const { highWaterMark, meta, bootId, damagedCount, hasLogs = true, isCorrupt = false } = found;
  return (
    !isCorrupt &&
    meta.durability === 'normal' &&
    hasLostPower(meta, bootId) &&
    hasLogs &&
    damagedCount === 0 &&
    highWaterMark?.incarnation === meta.incarnation
  );
}

/**
 * Returns true if a power loss may have discarded the store's last commits. That requires a
 * possible power loss while the store was open, and a durability level other than `full`.
 */
export function mayLackLastCommits(meta: SessionMeta, bootId: string): boolean {
  return meta.durability !== 'full' && hasLostPower(meta, bootId);
}

/**
 * Returns the last commit that is known to be durable without reading the write-ahead log. Later
 * commits may have reached the disk out of order, or not at all. If one of them is corrupt or
 * missing, the log is therefore treated as ending before that commit.
 */
export function knownDurableNumber(
  meta: SessionMeta,
  mark: HighWaterMark | null,
  bootId: string,
): number {
  // Without a power loss, the operating system loses no writes, even those that were not fsynced.
  if (!hasLostPower(meta, bootId)) return Number.POSITIVE_INFINITY;
  // With durability `normal`, the high-water mark is written without waiting for an fsync, so it
  // does not prove that any commit is durable.
  return meta.durability === 'normal' ? 0 : (mark?.commitNumber ?? 0);
}

function hasLostPower(meta: SessionMeta, bootId: string): boolean {
  return !meta.isClean && !isSameBoot(meta.bootId, bootId);
}

/**
 * Classifies a store whose file is missing as either new or lost.
 *
 * @param hasOtherFiles True if other files of the store exist, such as its write-ahead log.
 */
export function classifyMissingStore(
  mark: HighWaterMark | null,
  hasOtherFiles: boolean,
  note: RecordedState | null = null,
): OpenReport {
  if (mark !== null || hasOtherFiles)
    return { status: 'rolled-back', detail: 'the file is missing' };
  if (note === null) return { status: 'created', detail: '' };
  return { status: 'rolled-back', detail: 'the file and its high-water mark are missing' };
}

/**
 * Returns true if the store may have lost a write whose dot other nodes know. This is the case
 * after every power loss, because a write is sent to other replicas before it is fsynced locally.
 *
 * @param meta The metadata of the previous session.
 * @param bootId The machine's current boot ID.
 */
export function mustRenewIncarnation(
  report: OpenReport,
  meta: SessionMeta,
  bootId: string,
): boolean {
  return mayHaveLostData(report) || hasLostPower(meta, bootId);
}

/** Returns true if the store's files have had a fault that may also have corrupted records. */
export function mayBeCorrupt({ status }: OpenReport): boolean {
  return status === 'suspect' || status === 'rolled-back';
}

function mayHaveLostData({ status }: OpenReport): boolean {
  return status !== 'opened' && status !== 'recovered';
}

/**
 * What a store may have lost, from worst to best.
 *
 * - `promises`: Anything that it acknowledged, including its agreement to garbage-collect
 *   tombstones.
 * - `latest`: Its latest commits, after a power loss with durability `normal`. All other stores may
 *   have lost theirs at the same time.
 * - `gaps`: The records in its gaps, and any hints or metadata. Its other records are current.
 * - `copies`: Only replicas of records.
 * - `nothing`: No commits. This includes a `suspect` store, whose corrupt records the scrub
 *   repairs.
 */
export type StoreLoss = 'promises' | 'latest' | 'gaps' | 'copies' | 'nothing';

/** Returns true if a store may have lost any kind of change that it has acknowledged. */
export function isAmnesia(loss: StoreLoss): boolean {
  return loss === 'promises' || loss === 'latest';
}

/**
 * Returns what a store may have lost, given the condition in which it was opened.
 *
 * @param isNewCluster True if the cluster was just created, so that an empty store is not missing
 * anything.
 */
export function lossOf(report: OpenReport, isNewCluster: boolean): StoreLoss {
  const { status, durability } = report;
  if (status === 'created') return isNewCluster ? 'nothing' : 'promises';
  if (status === 'salvaged') return 'gaps';
  if (!mayHaveLostData(report) || status === 'suspect') return 'nothing';
  if (durability === 'early') return 'copies';
  return durability === 'normal' ? 'latest' : 'promises';
}

/**
 * Returns the lowest commit number that a session may write to the high-water mark. If commits are
 * missing, the mark stays one ahead of the store until the node has recorded the loss in its first
 * commit. If the process dies before that, the next startup detects the loss again.
 *
 * @param evidence The mark or `cluster.json` entry that shows the loss, or `null` if the user has
 * accepted it.
 * @param lastNumber The number of the last commit that the store contains.
 */
export function minHighWaterMark(
  { status, durability }: OpenReport,
  evidence: HighWaterMark | RecordedState | null,
  lastNumber: number,
): number {
  const isLoss = status === 'quarantined' || status === 'rolled-back';
  return isLoss && durability === undefined && evidence !== null ? lastNumber + 1 : 0;
}

/**
 * Throws if a store has lost commits and no other node can supply them. Call it before any file is
 * written or moved aside, so that the user can still restore the missing file. The user can accept
 * the loss with `ringlet recover`, which removes the high-water mark and the entry in
 * `cluster.json`. A loss that the store's durability level permits needs no such step.
 *
 * @param evidence The mark or `cluster.json` entry that shows the loss.
 * @param name The name of the store in error messages.
 * @throws {RingletError} RINGLET_STORE_ROLLED_BACK, RINGLET_STORE_CORRUPT
 */
export function checkLossIsRecoverable(
  report: OpenReport,
  evidence: HighWaterMark | RecordedState | null,
  hasPeers: boolean,
  name: string,
): void {
  if (hasPeers || evidence === null || report.durability !== undefined) return;
  const { status, detail } = report;
  if (status === 'rolled-back') {
    const problem = `The store ${name} has lost commits that no other node can supply: ${detail}`;
    throw new RingletError('RINGLET_STORE_ROLLED_BACK', problem, {
      advice:
        "Put the node's files back, including its logs, or accept the loss with `ringlet recover`.",
    });
  }
  if (status === 'quarantined') {
    const problem = `The store ${name} is corrupt, and no other node can supply its data: ${detail}`;
    throw new RingletError('RINGLET_STORE_CORRUPT', problem, {
      advice: 'Restore the file from a backup, or run `ringlet recover`. Nothing was changed.',
    });
  }
}
