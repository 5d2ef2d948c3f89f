/**
 * Decides, when a store is opened, whether commits of its last session are missing or may be. These
 * are pure functions, so that SQLite stores and the simulator's disks decide alike.
 *
 * Invariant: a store that may have lost a commit begins a new incarnation. Otherwise it could give
 * a new write the dot of a lost one (Dynamo §4.4).
 */
import type { Durability } from '../config/durability.ts';
import { RingletError } from '../errors.ts';
import { isSameBoot } from './boot.ts';

/**
 * The number of a store's last commit, in a file of its own that is written after the commit. If
 * the store has fewer commits than that, some are lost.
 */
export interface HighWaterMark {
  /** The number of the last committed row of the journal. */
  readonly commitNumber: number;
  readonly incarnation: number;
}

/**
 * A note in `cluster.json` that a store has been open, and how far it had got then. It shows a loss
 * that takes the mark along: a folder that was emptied, or set back as a whole.
 */
export interface RecordedState {
  /** A commit that was durable; 0 if only the start was noted. */
  readonly commitNumber: number;
  /** The last incarnations of the store, the latest first. Empty if only the start was noted. */
  readonly incarnations: readonly number[];
}

/**
 * The durability of a session. `early` is as `full`, but the node may have told others of copies
 * before these were synced.
 */
export type SessionDurability = Durability | 'early';

/** The facts that a store file holds about its last session. */
export interface SessionMeta {
  readonly incarnation: number;
  readonly durability: SessionDurability;
  /** The session was closed. False while a store is open, and after a crash. */
  readonly isClean: boolean;
  /** The boot of the machine that the session ran in. */
  readonly bootId: string;
}

/** A readable store, as it was found. */
export interface FoundStore {
  /** `null` if the mark's file is missing or damaged. */
  readonly highWaterMark: HighWaterMark | null;
  readonly meta: SessionMeta;
  /** The number of the last row in the journal. */
  readonly lastNumber: number;
  /** Damaged rows of the journal. */
  readonly damagedCount: number;
  /** The present boot of the machine. */
  readonly bootId: string;
  /**
   * The last session ended with an I/O error. The disk may have kept anything or nothing of the
   * last writes.
   */
  readonly isSuspect: boolean;
  /** @default none */
  readonly note?: RecordedState | null;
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
 * - `quarantined`: The file was corrupt and was moved aside, so the store is empty.
 *
 * The store keeps its incarnation if it is `opened`, or `recovered` without a power loss.
 * Otherwise, it starts a new one.
 */
export interface OpenReport {
  /** The condition of the store. */
  readonly status: 'created' | 'opened' | 'recovered' | 'suspect' | 'rolled-back' | 'quarantined';
  /** A description of the problem, or an empty string if there is none. */
  readonly detail: string;
  /**
   * The durability level of the previous run, present if that level allowed a power loss to roll
   * the store back.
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
  // A process died while it created the store: it writes the mark after the file.
  const isNew = found.highWaterMark === null && found.lastNumber === 0 && found.damagedCount === 0;
  if (isNew) return { status: 'created', detail: '' };
  const problem = rollbackProblem(found);
  if (problem !== null) return { status: 'rolled-back', detail: problem };
  const { meta, bootId } = found;
  if (mayLackLastCommits(meta, bootId)) {
    const detail = 'the machine crashed or lost power before the last commits were synced to disk';
    return { status: 'rolled-back', detail, durability: meta.durability };
  }
  if (found.isSuspect) {
    return { status: 'suspect', detail: 'the previous run ended with an I/O error' };
  }
  return { status: found.meta.isClean ? 'opened' : 'recovered', detail: '' };
}

/** True if the store had got further than it is now. */
export function isBehindRecordedState({
  note = null,
  meta,
  lastNumber,
}: Pick<FoundStore, 'note' | 'meta' | 'lastNumber'>): boolean {
  if (note === null) return false;
  return lastNumber < note.commitNumber || note.incarnations.indexOf(meta.incarnation) > 0;
}

function rollbackProblem({
  highWaterMark,
  meta,
  lastNumber,
  damagedCount,
}: FoundStore): string | null {
  if (damagedCount > 0)
    return `the journal has ${damagedCount} corrupt ${damagedCount === 1 ? 'row' : 'rows'}`;
  if (highWaterMark === null)
    return 'the high-water mark file, which records the last commit, is missing';
  if (lastNumber < highWaterMark.commitNumber) {
    return `the file ends at commit ${lastNumber}, but commit ${highWaterMark.commitNumber} was completed`;
  }
  if (highWaterMark.incarnation !== meta.incarnation) {
    return 'the file and its high-water mark belong to different incarnations of the node';
  }
  return null;
}

/**
 * True if the power failed while the store was open, and its durability allows that to lose the
 * last commits.
 */
export function mayLackLastCommits(meta: SessionMeta, bootId: string): boolean {
  return meta.durability !== 'full' && hasLostPower(meta, bootId);
}

/**
 * The last commit of which a store knows without its journal that it was synced. If a later one is
 * damaged or missing, it may never have reached the disk, although others after it did: then the
 * journal ends before it.
 */
export function knownDurableNumber(
  meta: SessionMeta,
  mark: HighWaterMark | null,
  bootId: string,
): number {
  // As long as the power stays on, the system loses nothing.
  if (!hasLostPower(meta, bootId)) return Number.POSITIVE_INFINITY;
  // With durability `normal` the mark is written without waiting for a sync.
  return meta.durability === 'normal' ? 0 : (mark?.commitNumber ?? 0);
}

function hasLostPower(meta: SessionMeta, bootId: string): boolean {
  return !meta.isClean && !isSameBoot(meta.bootId, bootId);
}

/**
 * Tells whether a missing store ever existed.
 *
 * @param hasOtherFiles Other files of it are there, such as its log.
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
 * True if the store may have lost a write whose dot other nodes know. That is so after every power
 * failure: copies of a write are sent before the write is synced.
 *
 * @param meta The previous session.
 * @param bootId The present boot.
 */
export function mustRenewIncarnation(
  report: OpenReport,
  meta: SessionMeta,
  bootId: string,
): boolean {
  return mayHaveLostData(report) || hasLostPower(meta, bootId);
}

function mayHaveLostData({ status }: OpenReport): boolean {
  return status !== 'opened' && status !== 'recovered';
}

/**
 * The losses that a store may have, worst first. `promises`: anything that it had acknowledged,
 * records that it had agreed to remove included. `copies`: only copies of records. `nothing`: also
 * where it is `suspect`, because it has all commits then, and the scrub repairs its records.
 */
export type StoreLoss = 'promises' | 'copies' | 'nothing';

/** @param isNewCluster The cluster is new, so an empty store lacks nothing. */
export function lossOf(report: OpenReport, isNewCluster: boolean): StoreLoss {
  const { status, durability } = report;
  if (status === 'created') return isNewCluster ? 'nothing' : 'promises';
  if (!mayHaveLostData(report) || status === 'suspect') return 'nothing';
  return durability === 'early' ? 'copies' : 'promises';
}

/**
 * The least number that a session may write into the mark. If commits are missing, the mark counts
 * one more than there are, until the node has noted the loss with its first commit. If the process
 * dies before that, the next opening finds the loss again, and does not take the store for whole.
 *
 * @param evidence The mark or note that shows the loss. Without one the user has accepted it.
 * @param lastNumber The number of the last commit that there is.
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
 * Refuses to open a store that has lost commits if there is no other node to get them from. Call it
 * before anything is written or set aside, so that the user can still put back the missing file.
 * The user accepts the loss with `ringlet recover`, which removes mark and note.
 *
 * @param evidence The mark or note that shows the loss.
 * @param name How error messages name the store.
 * @throws {RingletError} RINGLET_STORE_ROLLED_BACK, RINGLET_STORE_CORRUPT
 */
export function checkLossIsRecoverable(
  report: OpenReport,
  evidence: HighWaterMark | RecordedState | null,
  hasPeers: boolean,
  name: string,
): void {
  if (hasPeers || evidence === null) return;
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
