/**
 * Continuous backup by log shipping. A follower keeps a backup of a data directory up to date from
 * a separate process, whether or not an application has the directory open.
 *
 * The target has two copies of the cluster, of which one is current and the other is for staging.
 * The follower works in passes. Each pass does the following:
 *
 * 1. It checkpoints the staging copy if a node's write-ahead log (WAL) there has grown long. A
 *    checkpoint applies that WAL to the copied store's tables and deletes it.
 * 2. It copies and verifies the whole store of each node that is new, or whose next commits are no
 *    longer in the source's WAL.
 * 3. It appends the source's new commits to the staging copy, up to a consistent cut of all nodes.
 * 4. It atomically switches the link `latest`, which makes the staging copy the current one.
 *
 * | File | Responsibility |
 * | --- | --- |
 * | `followed-source.ts` | The source cluster, and the replication slot that retains its logs |
 * | `log-tail.ts`, `consistent-cut.ts` | Reading new commits from one node, and from all nodes |
 * | `follow-target.ts` | The current and staging copies |
 * | `latest-link.ts` | Switching the link, on Unix and on Windows |
 * | `backup-copy.ts`, `copied-store.ts` | Updating and checkpointing one copy |
 * | `source-loss.ts`, `power-loss.ts` | Detecting that the source has lost data |
 * | `copy-snapshot.ts` | Saving a copy as a separate backup |
 *
 * Invariants:
 * 1. A failed pass leaves the current copy unchanged. A pass without new commits writes nothing.
 * 2. If the source was restored, or has lost records to corruption, the current copy is saved as a
 *    separate backup before it is replaced.
 */
import fs from 'node:fs';
import path from 'node:path';
import { adviceOf, problemOf, quote } from '../../../../lib/core/errors.ts';
import { clearTimeout, type HostTimer, hostTime, setTimeout } from '../../../system/host-time.ts';
import { renameFile } from '../../../system/rename-file.ts';
import { syncDirectory } from '../../../system/sync-files.ts';
import { HighWaterMarkFile } from '../../store/high-water-mark.ts';
import { isDiskFull } from '../../store/store-errors.ts';
import { COPYING_MS_MAX } from '../../wal/replication-slots.ts';
import { timedName } from '../writer/backup-retention.ts';
import type { BackupCopy } from './backup-copy.ts';
import { describeContent } from './copy-manifest.ts';
import { copySnapshot } from './copy-snapshot.ts';
import { explainUnlessFatal, FatalBackupError } from './fatal-backup-error.ts';
import { FollowTarget, resolveTarget } from './follow-target.ts';
import { FollowedSource } from './followed-source.ts';
import { PowerLossDetector } from './power-loss.ts';
import {
  canTolerateLossOf,
  hasNewCommits,
  newlyDamagedNodes,
  nodesWithLoss,
} from './source-loss.ts';

/** The maximum number of unsuccessful searches for a consistent cut in one update of the backup. */
const SEARCH_COUNT_MAX = 5;

/**
 * How long the backup waits for a node whose files are unreadable before continuing without it.
 * Files are briefly missing when a node joins or leaves, and disappear one by one when a directory
 * is deleted.
 */
const ABSENCE_WAIT_MS = 3000;

/**
 * The maximum backoff between attempts to copy a node whose files could not be read. Each attempt
 * copies a whole store.
 */
const RETRY_MS_MAX = 300_000;

/** How long the backup waits for a salvaged node to be repaired before it continues with the loss. */
const REPAIR_WAIT_MS = 10_000;

/** An event that the follower reports while it updates the backup. */
export type FollowerEvent =
  /**
   * A whole store is being copied. The reason is `second` if the other copy already has the node,
   * and `missed` if the source discarded commits before they were read.
   */
  | {
      readonly type: 'copying';
      readonly node: string;
      readonly reason: 'new' | 'second' | 'missed';
    }
  | { readonly type: 'absent'; readonly node: string; readonly reason: string }
  | { readonly type: 'back'; readonly node: string }
  /**
   * The replication slot cannot be written to the source, so its stores retain no logs for the
   * follower.
   */
  | { readonly type: 'unnoticed'; readonly folder: string; readonly reason: string }
  /** The source was restored. The backup at `path` has the data from before the restore. */
  | { readonly type: 'restored'; readonly path: string }
  /** The source may have lost records to corruption. The backup at `path` has the earlier data. */
  | { readonly type: 'salvaged'; readonly path: string };

export type PassOutcome =
  /** The current copy is a snapshot of the source as of `wallMs`. */
  | { readonly status: 'advanced' | 'unchanged'; readonly wallMs: number }
  /**
   * The backup could not be brought up to date with its source, for a reason that usually clears
   * within seconds.
   */
  | { readonly status: 'waiting'; readonly reason: string };

export class Follower {
  private readonly source: FollowedSource;
  private readonly target: FollowTarget;
  private readonly onEvent: (event: FollowerEvent) => void;
  private readonly absent = new AbsentNodes();
  private readonly powerLosses = new PowerLossDetector();
  private hasSlot = true;
  /** The time until which the backup waits for the source to repair a loss, if it is waiting. */
  private repairDeadlineMs: number | null = null;
  /** True while {@link saveSnapshot} reads a copy. Checkpoints are suspended during that time. */
  private isSaving = false;
  /**
   * Identifies the content that {@link preserve} last saved as a separate backup, so that a retry
   * does not save it again.
   */
  private preservedContent: string | null = null;
  /**
   * The copies that must be rebuilt from the source, because corruption was found in one of them.
   */
  private readonly suspectCopies = new Set<BackupCopy>();

  /**
   * Opens the source and locks the target of a continuous backup.
   *
   * @param directory The real path of the source's data directory.
   * @throws {FatalBackupError} as `FollowTarget.open`
   * @throws {RingletError} RINGLET_DATADIR*, RINGLET_DISK_FULL, RINGLET_STORE_CORRUPT
   */
  static async open(
    directory: string,
    target: string,
    onEvent: (event: FollowerEvent) => void,
  ): Promise<Follower> {
    const real = resolveTarget(target);
    const source = new FollowedSource(directory, real);
    return new Follower(source, await FollowTarget.open(real, source), onEvent);
  }

  private constructor(
    source: FollowedSource,
    target: FollowTarget,
    onEvent: (event: FollowerEvent) => void,
  ) {
    this.source = source;
    this.target = target;
    this.onEvent = onEvent;
  }

  get paths(): Pick<FollowTarget, 'path' | 'latestPath' | 'copiesPath'> {
    return this.target;
  }

  /**
   * A string that changes with the content of the current copy, or `null` if there is no copy yet.
   */
  get content(): string | null {
    const manifest = this.target.current?.manifest ?? null;
    return manifest && describeContent(manifest);
  }

  /** The members that are missing or outdated in the current copy. */
  get absentIds(): readonly string[] {
    return this.target.current?.manifest?.absentIds ?? [];
  }

  /**
   * Runs one pass, which brings the backup up to date if possible.
   *
   * @throws {FatalBackupError} if the backup must stop
   * @throws {RingletError} if a later pass may succeed
   */
  async pass(): Promise<PassOutcome> {
    try {
      return await this.advance();
    } catch (error) {
      // If the target has disappeared, that is the real cause of the error and is reported instead.
      this.target.checkPresence();
      throw explainUnlessFatal(this.target.path, error);
    }
  }

  private async advance(): Promise<PassOutcome> {
    const { source, target } = this;
    target.check();
    const copy = target.staging;
    source.readCluster();
    const { previous } = target;
    const outcome = await this.withLock(copy, async () => {
      const cut = await this.advanceToCut(copy);
      return cut.status === 'waiting' ? cut : ((await this.awaitRepair(copy, previous)) ?? cut);
    });
    if (outcome.status === 'waiting') return outcome;
    const earlier = previous?.manifest ?? null;
    const later = copy.manifest!;
    const stage = source.restoreStage;
    // Right after a restore of the source, any store with a new incarnation counts as having lost
    // data. Its commit number proves nothing, because the same number may now stand for other data.
    const lossy = earlier === null ? [] : nodesWithLoss(earlier, later, stage === 'detected');
    const isDamaged = earlier !== null && newlyDamagedNodes(earlier, later).length > 0;
    const isTolerable = (ids: readonly string[]) =>
      ids.length === 0 || canTolerateLossOf(source.cluster, [...ids, ...later.absentIds]);
    const isSalvaged = (id: string) =>
      later.nodes.some((node) => node.id === id && node.isSalvaged);
    if (lossy.length > 0 && stage !== null) {
      if (!(await this.preserve(previous!, 'restore'))) return inUse(previous!);
    } else if (!isTolerable(lossy.filter((id) => !isSalvaged(id)))) {
      throw this.lossError(lossy);
    } else if (isDamaged || !isTolerable(lossy)) {
      if (!(await this.preserve(previous!, 'salvage'))) return inUse(previous!);
      // If only one of the alternating copies had the loss, it would look new in every other pass.
      if (isDamaged) this.suspectCopies.add(previous!);
    } else if (lossy.length > 0) {
      // Some nodes have lost commits. The other nodes may be about to be rolled back too, one by
      // one. The backup therefore keeps its last good copy until an intact node makes a new commit.
      if (target.current !== null && !hasNewCommits(earlier!, later, lossy)) {
        return { ...outcome, status: 'unchanged' };
      }
    }
    const isSame = describeContent(later) === this.content;
    const mustPromote = !isSame || this.needsWork(target.current!, copy);
    const absentBefore = this.absentIds;
    if (mustPromote && !target.promoteStaging()) return inUse(target.current!);
    if (stage === 'detected' || (stage === 'resumed' && !isSame)) {
      source.restoreStage = stage === 'detected' ? 'resumed' : null;
      this.writeSlot(null);
    }
    if (!mustPromote) return { ...outcome, status: 'unchanged' };
    this.emitAbsences(absentBefore);
    return outcome;
  }

  /** Returns a `waiting` outcome while the staging copy has a new loss that the source may yet repair. */
  private async awaitRepair(
    copy: BackupCopy,
    previous: BackupCopy | null,
  ): Promise<PassOutcome | null> {
    const findDamaged = () => newlyDamagedNodes(previous?.manifest ?? null, copy.manifest!);
    await copy.recheckLoss(findDamaged());
    const ids = findDamaged();
    if (ids.length > 0 && previous !== null && this.source.cluster.members.length > 1) {
      this.repairDeadlineMs ??= hostTime.nowMs + REPAIR_WAIT_MS;
      const reason = `these nodes have lost records that are not repaired yet: ${ids.join(', ')}`;
      if (hostTime.nowMs < this.repairDeadlineMs) return { status: 'waiting', reason };
    }
    this.repairDeadlineMs = null;
    return null;
  }

  private lossError(ids: readonly string[]): FatalBackupError {
    const problem = `it has lost data that the backup still has (nodes: ${ids.join(', ')}), so the backup was left unchanged`;
    const slots = this.source.slotPaths.map((file) => quote(file)).join(' and ');
    const advice = `Restore the data with \`ringlet restore\`, then start the continuous backup again. If the current state is intended, delete ${slots} instead, so that it counts as a restore.`;
    return new FatalBackupError(this.source.path, problem, advice);
  }

  /**
   * Saves a copy as a separate backup, under a name that backup retention ignores, so it is never
   * deleted automatically.
   *
   * @returns `false` if the copy changed in the meantime
   */
  private async preserve(copy: BackupCopy, cause: 'restore' | 'salvage'): Promise<boolean> {
    const content = describeContent(copy.manifest!);
    if (content === this.preservedContent) return true;
    const unfinished = path.join(this.target.copiesPath, 'new-before-restore');
    const remove = () => fs.rmSync(unfinished, { recursive: true, force: true });
    const name = path.join(this.target.path, `before-${cause}-${timedName(hostTime.wallMs)}`);
    let backupPath = name;
    for (let count = 2; fs.existsSync(backupPath); count++) backupPath = `${name}-${count}`;
    remove();
    try {
      if ((await copySnapshot(copy, unfinished)) === null) return false;
      renameFile(unfinished, backupPath);
    } finally {
      // A partial backup is removed, because it would keep a full disk full.
      remove();
    }
    syncDirectory(this.target.path);
    this.preservedContent = content;
    this.onEvent({ type: cause === 'restore' ? 'restored' : 'salvaged', path: backupPath });
    return true;
  }

  /**
   * True if the current copy, which users restore from, needs a rebuild or a checkpoint. Only the
   * staging copy may be changed, so the two copies then swap roles even without new commits.
   */
  private needsWork(current: BackupCopy, staging: BackupCopy): boolean {
    return this.suspectCopies.has(current) || (current.hasLongLog && !staging.hasLongLog);
  }

  private async withLock(copy: BackupCopy, work: () => Promise<PassOutcome>): Promise<PassOutcome> {
    const lock = copy.lock();
    if (lock === null) return inUse(copy);
    try {
      // An application may have opened the copy between the last check and taking the lock.
      this.target.check();
      return await work();
    } finally {
      lock.close();
    }
  }

  private async advanceToCut(copy: BackupCopy): Promise<PassOutcome> {
    const { source, absent } = this;
    copy.prepare(source.cluster);
    if (this.suspectCopies.delete(copy)) for (const { id } of copy.nodes) copy.forget(id);
    if (!this.isSaving) await copy.checkpointLogs();
    const copied = new Set<string>();
    const left = new Set<string>();
    let broken: readonly string[] = [];
    for (let searchCount = 0; searchCount < SEARCH_COUNT_MAX; ) {
      const members = source.cluster.members.map(({ id }) => id);
      for (const id of members.filter((one) => !left.has(one))) {
        const isThere = copy.nodes.some((node) => node.id === id) && !broken.includes(id);
        if (!this.isReadable(id) || !(isThere || (await this.copyNode(copy, id, copied))))
          left.add(id);
      }
      const present = members.filter((id) => !left.has(id));
      await this.copyPowerLosses(copy, present);
      const outcome = copy.appendNewCommits(source, present);
      this.writeSlot(null);
      if (outcome.status === 'found') {
        const { absentIds } = copy.manifest!;
        absent.keep(absentIds);
        return this.checkAbsences(absentIds) ?? { status: 'advanced', wallMs: outcome.wallMs };
      }
      broken = outcome.status === 'broken' ? outcome.ids : [];
      if (outcome.status === 'busy') searchCount++;
      // A node may have left the cluster during the search for a consistent cut, so the copy is
      // adjusted to the current members again.
      copy.prepare(source.cluster);
    }
    return {
      status: 'waiting',
      reason: `${quote(source.path)} is changing faster than it can be read`,
    };
  }

  /**
   * Marks the nodes that have an unrecorded power loss. Call this before reading the logs, so that the
   * copy has either that mark or the commit that records the loss.
   */
  private async copyPowerLosses(copy: BackupCopy, ids: readonly string[]): Promise<void> {
    const nodes = this.target.copies.flatMap((one) => one.nodes);
    // A single node has no replica to catch up from.
    const hasPeers = this.source.cluster.members.length > 1;
    for (const id of ids) {
      const known = nodes.filter((node) => node.id === id);
      const loss = hasPeers ? this.powerLosses.detect(this.source.filesOf(id), known) : undefined;
      await copy.setPowerLoss(id, loss);
    }
  }

  /**
   * Decides whether the backup may advance although these nodes could not be read. Returns `null`
   * if it may, and otherwise a `waiting` outcome.
   */
  private checkAbsences(ids: readonly string[]): PassOutcome | null {
    const { absent, source } = this;
    const isAwaited = (id: string) => absent.isAwaited(id) && !this.absentIds.includes(id);
    if (!ids.some(isAwaited) && canTolerateLossOf(source.cluster, ids)) return null;
    return { status: 'waiting', reason: ids.map((id) => absent.reasonOf(id)).join('; ') };
  }

  private isReadable(id: string): boolean {
    const { storePath, markPath } = this.source.filesOf(id);
    const problem = this.source.problemOf(id);
    if (problem === null && fs.existsSync(storePath) && HighWaterMarkFile.peek(markPath) !== null) {
      return !this.absent.isBackingOff(id);
    }
    const reason =
      problem ?? `${quote(storePath)} or its high-water mark file is missing or unreadable`;
    this.absent.add(id, reason, false);
    return false;
  }

  /**
   * Copies a node's whole store, at most once in each update (pass) of the backup.
   *
   * @param copied The nodes that this pass has already copied.
   * @returns `false` if the node could not be copied and counts as absent
   */
  private async copyNode(copy: BackupCopy, id: string, copied: Set<string>): Promise<boolean> {
    const file = quote(this.source.filesOf(id).storePath);
    let reason = `${file} is missing commits, or is changing faster than it can be copied`;
    if (!copied.has(id)) {
      copied.add(id);
      const isIn = (one: BackupCopy | null) => one?.nodes.some((node) => node.id === id);
      const why = isIn(copy) ? 'missed' : isIn(this.target.current) ? 'second' : 'new';
      this.onEvent({ type: 'copying', node: id, reason: why });
      try {
        const work = () => copy.copyNode(this.source, id, this.target.previous);
        if (await this.whileCopying(id, work)) return true;
      } catch (error) {
        if (isDiskFull(error)) throw error;
        const advice = adviceOf(error);
        reason = `${file} cannot be copied: ${problemOf(error)}${advice === undefined ? '' : `. ${advice}`}`;
      }
    }
    this.absent.add(id, reason, true);
    return false;
  }

  /** Runs `work` while the replication slot asks the node's store not to modify its file. */
  private async whileCopying<Result>(id: string, work: () => Promise<Result>): Promise<Result> {
    let timer: HostTimer;
    const renew = () => {
      this.writeSlot(id);
      timer = setTimeout(renew, COPYING_MS_MAX / 5);
    };
    renew();
    try {
      return await work();
    } finally {
      clearTimeout(timer!);
      this.writeSlot(null);
    }
  }

  private writeSlot(copying: string | null): void {
    const { source, target } = this;
    const nodes = target.copies.flatMap((copy) => copy.nodes);
    const commits = nodes.map(({ id, position }) => [id, position.commitNumber] as const);
    const reason = source.writeSlot({ commits, copying }, target.device, target.previous !== null);
    if (this.hasSlot && reason !== null) {
      this.onEvent({ type: 'unnoticed', folder: source.path, reason });
    }
    this.hasSlot = reason === null;
  }

  private emitAbsences(before: readonly string[]): void {
    const { absentIds } = this;
    for (const node of absentIds.filter((id) => !before.includes(id))) {
      this.onEvent({ type: 'absent', node, reason: this.absent.reasonOf(node) });
    }
    for (const { id: node } of this.source.cluster.members) {
      if (before.includes(node) && !absentIds.includes(node)) this.onEvent({ type: 'back', node });
    }
  }

  /**
   * Saves the current copy as a separate backup, and verifies it. Call this between passes. Later
   * passes may run concurrently.
   *
   * @returns `false` if the copy was modified during the save (see `copySnapshot`)
   * @throws if the backup is corrupt, in which case later passes rebuild both copies from the source
   */
  async saveSnapshot(directory: string, signal: AbortSignal): Promise<boolean> {
    const current = this.target.current!;
    const onCopied = () => {
      this.isSaving = false;
    };
    this.isSaving = true;
    const problems = await copySnapshot(current, directory, { signal, onCopied }).finally(onCopied);
    if (problems === null) return false;
    if (problems.length === 0) return true;
    for (const copy of this.target.copies) this.suspectCopies.add(copy);
    throw new Error(`the backup is corrupt and will be copied again (${problems.join('; ')})`);
  }

  close(): void {
    this.target.close();
  }
}

function inUse(copy: BackupCopy): PassOutcome {
  return { status: 'waiting', reason: `another process has ${quote(copy.path)} open` };
}

interface Absence {
  readonly reason: string;
  readonly sinceMs: number;
  readonly retryMs: number;
}

/**
 * Tracks the members whose stores the follower cannot read: the reason, the start of the absence
 * and the retry backoff.
 */
class AbsentNodes {
  private readonly absences = new Map<string, Absence>();

  /**
   * Records that a node cannot be read.
   *
   * @param wasCostly True if the failed attempt copied a whole store. The backoff then equals the
   * length of the absence so far, so it doubles with each attempt.
   */
  add(id: string, reason: string, wasCostly: boolean): void {
    const { nowMs } = hostTime;
    const sinceMs = this.absences.get(id)?.sinceMs ?? nowMs;
    const retryMs = wasCostly ? nowMs + Math.min(RETRY_MS_MAX, nowMs - sinceMs) : nowMs;
    this.absences.set(id, { reason, sinceMs, retryMs });
  }

  /** Forgets the recorded read failures of all nodes except the given ones. */
  keep(ids: readonly string[]): void {
    for (const id of this.absences.keys()) if (!ids.includes(id)) this.absences.delete(id);
  }

  /** True while the node's retry backoff has not elapsed. */
  isBackingOff(id: string): boolean {
    return hostTime.nowMs < (this.absences.get(id)?.retryMs ?? 0);
  }

  isAwaited(id: string): boolean {
    return hostTime.nowMs < this.absences.get(id)!.sinceMs + ABSENCE_WAIT_MS;
  }

  reasonOf(id: string): string {
    return this.absences.get(id)!.reason;
  }
}
