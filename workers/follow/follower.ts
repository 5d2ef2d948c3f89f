/**
 * Keeps a copy of a data folder up to date, in passes, whether a program has the folder open or not.
 * A pass brings the hidden copy of the target to the present moment, and shows it.
 *
 * | file | job |
 * | --- | --- |
 * | `followed-source.ts` | the source's cluster, and the note that asks its stores to keep their logs |
 * | `log-tail.ts` | reads new commits |
 * | `follow-target.ts` | the two copies, and the link to the one that is shown |
 * | `latest-link.ts` | switches that link, on Unix and on Windows |
 * | `backup-copy.ts`, `copied-store.ts` | bring a copy to one moment of all nodes, and make backups of it |
 *
 * Invariants:
 * 1. A pass that fails leaves the shown copy as it was. A pass without new commits writes nothing.
 * 2. If the source was restored, the shown copy is saved as a separate backup before it is replaced.
 */
import fs from 'node:fs';
import path from 'node:path';
import { problemOf, quote } from '../../lib/core/errors.ts';
import type { ClusterFile } from '../directory/cluster-file.ts';
import { timedName } from '../host/backup-retention.ts';
import { canOpenWith } from '../host/first-start.ts';
import { HighWaterMarkFile } from '../store/high-water-mark.ts';
import { isDiskFull } from '../store/store-errors.ts';
import { clearTimeout, type HostTimer, hostTime, setTimeout } from '../system/host-time.ts';
import { renameFile } from '../system/rename-file.ts';
import { syncDirectory } from '../system/sync-files.ts';
import { COPYING_MS_MAX } from '../wal/follower-notes.ts';
import { type BackupCopy, copySnapshot } from './backup-copy.ts';
import { type CopyManifest, describeContent } from './copy-manifest.ts';
import { explainUnlessFatal, FatalBackupError } from './fatal-backup-error.ts';
import { FollowTarget, resolveTarget } from './follow-target.ts';
import { FollowedSource } from './followed-source.ts';

/** Searches for a moment that one pass may make in vain. */
const SEARCH_COUNT_MAX = 5;

/**
 * The copy waits this long for a node before it goes on without it. Files are missing for a moment when
 * a node joins or leaves, and go one after the other when a folder is deleted.
 */
const ABSENCE_WAIT_MS = 3000;

/** An attempt at an absent node copies a whole store, so the pause between two doubles up to this. */
const RETRY_MS_MAX = 300_000;

/** An event during a pass. */
export type FollowerEvent =
  /** `second`: the other copy has the node already. `missed`: its next commits were gone before they were read. */
  | {
      readonly type: 'copying';
      readonly node: string;
      readonly reason: 'new' | 'second' | 'missed';
    }
  | { readonly type: 'absent'; readonly node: string; readonly reason: string }
  | { readonly type: 'back'; readonly node: string }
  /** The source takes no note, so its stores keep nothing for the follower. */
  | { readonly type: 'unnoticed'; readonly folder: string; readonly reason: string }
  /** The source was restored. The backup at `path` has the data from before the restore. */
  | { readonly type: 'restored'; readonly path: string };

export type PassOutcome =
  /** The shown copy is the source as of this time. */
  | { readonly status: 'advanced' | 'unchanged'; readonly wallMs: number }
  /** The shown copy is older, for a reason that usually passes within seconds. */
  | { readonly status: 'waiting'; readonly reason: string };

export class Follower {
  private readonly source: FollowedSource;
  private readonly target: FollowTarget;
  private readonly onEvent: (event: FollowerEvent) => void;
  private readonly absent = new AbsentNodes();
  private hasSlot = true;
  /** {@link saveSnapshot} reads a copy, whose logs are not folded meanwhile. */
  private isSaving = false;
  /** The content that {@link preserve} saved last, so that a retried pass does not save it again. */
  private preservedContent: string | null = null;
  /** Copies that are to be made anew, because damage was found in one. */
  private readonly suspectCopies = new Set<BackupCopy>();

  /**
   * @param directory The real path of a data folder.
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

  /** A text that changes with the content of the shown copy; `null` if there is none yet. */
  get content(): string | null {
    const manifest = this.target.current?.manifest ?? null;
    return manifest && describeContent(manifest);
  }

  /** The members that the shown copy lacks, or has as of an earlier time. */
  get absentIds(): readonly string[] {
    return this.target.current?.manifest?.absentIds ?? [];
  }

  /** @throws {FatalBackupError}, or a {@link RingletError} after which another pass may succeed */
  async pass(): Promise<PassOutcome> {
    try {
      return await this.advance();
    } catch (error) {
      // A target that has gone is the reason for whatever has failed.
      this.target.checkPresence();
      throw explainUnlessFatal(this.target.path, error);
    }
  }

  private async advance(): Promise<PassOutcome> {
    const { source, target } = this;
    target.check();
    const copy = target.staging;
    source.readCluster();
    const outcome = await this.withLock(copy, () => this.advanceToCut(copy));
    if (outcome.status === 'waiting') return outcome;
    const { previous } = target;
    const earlier = previous?.manifest ?? null;
    const later = copy.manifest!;
    const stage = source.restoreStage;
    // After a restore, the same commit number can stand for different data.
    const lossy = earlier === null ? [] : nodesWithLoss(earlier, later, stage === 'detected');
    if (lossy.length > 0 && stage !== null) {
      if (!(await this.preserve(previous!))) return inUse(previous!);
    } else if (lossy.length > 0) {
      if (!canTolerateLossOf(source.cluster, [...lossy, ...later.absentIds]))
        throw this.lossError(lossy);
      // The other nodes may be about to be set back too, one after the other. Then this must be the last good copy.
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

  private lossError(ids: readonly string[]): FatalBackupError {
    const problem = `it has lost data that the backup still has (nodes: ${ids.join(', ')}), so the backup was left unchanged`;
    const slots = this.source.slotPaths.map((file) => quote(file)).join(' and ');
    const advice = `Restore the data with \`ringlet backup\`, then start the continuous backup again. If the current state is intended, delete ${slots} instead, so that it counts as a restore.`;
    return new FatalBackupError(this.source.path, problem, advice);
  }

  /**
   * Saves a copy as a separate backup, under a name that retention does not match.
   *
   * @returns `false` if the copy changed in the meantime
   */
  private async preserve(copy: BackupCopy): Promise<boolean> {
    const content = describeContent(copy.manifest!);
    if (content === this.preservedContent) return true;
    const unfinished = path.join(this.target.copiesPath, 'new-before-restore');
    const remove = () => fs.rmSync(unfinished, { recursive: true, force: true });
    const name = path.join(this.target.path, `before-restore-${timedName(hostTime.wallMs)}`);
    let backupPath = name;
    for (let count = 2; fs.existsSync(backupPath); count++) backupPath = `${name}-${count}`;
    remove();
    try {
      if (!(await copySnapshot(copy, unfinished))) return false;
      renameFile(unfinished, backupPath);
    } finally {
      // A partial backup would keep a full disk full.
      remove();
    }
    syncDirectory(this.target.path);
    this.preservedContent = content;
    this.onEvent({ type: 'restored', path: backupPath });
    return true;
  }

  /** True if the shown copy is to be hidden although it lacks nothing, so that it can be changed. */
  private needsWork(current: BackupCopy, staging: BackupCopy): boolean {
    return this.suspectCopies.has(current) || (current.hasLongLog && !staging.hasLongLog);
  }

  private async withLock(copy: BackupCopy, work: () => Promise<PassOutcome>): Promise<PassOutcome> {
    const lock = copy.lock();
    if (lock === null) return inUse(copy);
    try {
      // A program may have had the copy between the last look and the lock.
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
      const outcome = copy.appendNewCommits(source, present);
      this.writeSlot(null);
      if (outcome.status === 'found') {
        const { absentIds } = copy.manifest!;
        absent.keep(absentIds);
        return this.checkAbsences(absentIds) ?? { status: 'advanced', wallMs: outcome.wallMs };
      }
      broken = outcome.status === 'broken' ? outcome.ids : [];
      if (outcome.status === 'busy') searchCount++;
      // A node may have left meanwhile.
      copy.prepare(source.cluster);
    }
    return {
      status: 'waiting',
      reason: `${quote(source.path)} is changing faster than it can be read`,
    };
  }

  /** @returns `null` if the copy may be shown without these nodes */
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

  /** @param copied The nodes that this pass has copied. @returns `false` if the node is absent */
  private async copyNode(copy: BackupCopy, id: string, copied: Set<string>): Promise<boolean> {
    const file = quote(this.source.filesOf(id).storePath);
    let reason = `${file} is missing commits, or is changing faster than it can be copied`;
    if (!copied.has(id)) {
      copied.add(id);
      const isIn = (one: BackupCopy | null) => one?.nodes.some((node) => node.id === id);
      const why = isIn(copy) ? 'missed' : isIn(this.target.current) ? 'second' : 'new';
      this.onEvent({ type: 'copying', node: id, reason: why });
      try {
        if (await this.whileCopying(id, () => copy.copyNode(this.source, id))) return true;
      } catch (error) {
        if (isDiskFull(error)) throw error;
        reason = `${file} cannot be copied: ${problemOf(error)}`;
      }
    }
    this.absent.add(id, reason, true);
    return false;
  }

  /** Asks a store to leave its files as they are while `work` runs. */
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

  /** Makes a backup of the shown moment. Call it between passes; later ones need not wait. @returns as `copySnapshot` */
  async saveSnapshot(directory: string, signal: AbortSignal): Promise<boolean> {
    this.isSaving = true;
    try {
      return await copySnapshot(this.target.current!, directory, signal);
    } finally {
      this.isSaving = false;
    }
  }

  /** Has both copies made anew from the source, one after the other. */
  markCopiesSuspect(): void {
    for (const copy of this.target.copies) this.suspectCopies.add(copy);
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

/** The members of which a follower cannot read a whole store, since when, and when it tries again. */
class AbsentNodes {
  private readonly absences = new Map<string, Absence>();

  /** @param wasCostly A whole store was copied in vain. */
  add(id: string, reason: string, wasCostly: boolean): void {
    const { nowMs } = hostTime;
    const sinceMs = this.absences.get(id)?.sinceMs ?? nowMs;
    const retryMs = wasCostly ? nowMs + Math.min(RETRY_MS_MAX, nowMs - sinceMs) : nowMs;
    this.absences.set(id, { reason, sinceMs, retryMs });
  }

  /** Forgets all but these. */
  keep(ids: readonly string[]): void {
    for (const id of this.absences.keys()) if (!ids.includes(id)) this.absences.delete(id);
  }

  /** True while no new attempt is due. */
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

/**
 * True if the other members can have every write: the rule by which a cluster opens. A cluster
 * makes up for a node that has lost its store, and so does its copy. It cannot make up for most of
 * them.
 */
function canTolerateLossOf(cluster: ClusterFile, ids: readonly string[]): boolean {
  if (ids.length === 0) return true;
  const others = cluster.members.map(({ id }) => id).filter((id) => !ids.includes(id));
  return canOpenWith(cluster, others);
}

/**
 * The nodes that are not known to have all commits that they have in the earlier copy.
 *
 * @param isStrict Whether every new incarnation counts as a loss.
 */
function nodesWithLoss(earlier: CopyManifest, later: CopyManifest, isStrict: boolean): string[] {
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

/** True if a node that has lost nothing has got further than it is in the earlier copy. */
function hasNewCommits(
  earlier: CopyManifest,
  later: CopyManifest,
  lossy: readonly string[],
): boolean {
  return later.nodes.some(({ id, position }) => {
    const before = earlier.nodes.find((node) => node.id === id)?.position.commitNumber ?? 0;
    return !lossy.includes(id) && position.commitNumber > before;
  });
}
