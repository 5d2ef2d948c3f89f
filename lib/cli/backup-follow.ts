/** `ringlet backup --follow`: lets a follower make a pass each second, and tells what happens. */

import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import {
  checkName,
  type DirectoryReport,
  deleteOldBackups,
  FatalBackupError,
  Follower,
  type FollowerEvent,
  listWithoutSystemEntries,
  newTimedName,
  timedNames,
  timeOfName,
  UNFINISHED_FILE,
} from '../../workers/internal.ts';
import { renameFile } from '../../workers/system/rename-file.ts';
import { createPrivateFile, syncDirectory } from '../../workers/system/sync-files.ts';
import { asSentence, codeOf, isRingletError, messageOf, problemOf, quote } from '../core/errors.ts';
import { ExitStatus, InputError } from '../terminal/exit.ts';
import type { Output } from '../terminal/output.ts';
import type { Terminal } from '../terminal/with-cluster.ts';
import { surveyFolder } from './folder-survey.ts';

/** From the start of a pass to that of the next. Each pass with news syncs a file of each node. */
const PASS_MS = 1000;

/** A pass that has failed may have copied a whole store. The pause after it is this many times as long as it took. */
const RETRY_FACTOR = 10;
const RETRY_MS_MAX = 300_000;

/** A follower that waits says so after this time. Most reasons pass sooner. */
const SILENT_MS_MAX = 4000;

const EVERY_MS = 3_600_000;

type CommandEvent =
  | FollowerEvent
  | RestorePointEvent
  /** The data directory does not contain a cluster yet. */
  | { readonly type: 'waiting'; readonly folder: string }
  | { readonly type: 'started'; readonly folder: string; readonly path: string }
  /** The copy is up to date, for the first time or after it was behind. */
  | { readonly type: 'following'; readonly path: string; readonly moment: string }
  | { readonly type: 'advanced'; readonly moment: string }
  | { readonly type: 'behind'; readonly reason: string }
  | { readonly type: 'stopped'; readonly reason: string }
  | { readonly type: 'ended'; readonly path: string; readonly moment: string };

interface FollowOptions {
  /** Earlier states that stay. Without it there are none. */
  readonly keep: number | undefined;
  readonly everyMs: number | undefined;
}

export async function follow(
  dataDir: string,
  target: string,
  { keep, everyMs = EVERY_MS }: FollowOptions,
  { output, signal }: Terminal,
): Promise<ExitStatus> {
  const emit = (event: CommandEvent) => printEvent(event, output);
  // A service manager may start this command before the application has created its cluster.
  checkName(dataDir);
  if (isAwaitingCluster(dataDir)) emit({ type: 'waiting', folder: path.resolve(dataDir) });
  while (isAwaitingCluster(dataDir)) {
    await setTimeout(PASS_MS, null, { signal }).catch(() => {});
    if (!signal.aborted) continue;
    const reason = `Nothing was backed up, because ${quote(dataDir)} does not contain a cluster. Check the path.`;
    emit({ type: 'stopped', reason });
    return ExitStatus.Failed;
  }
  const folder = surveyFolder(dataDir).path;
  // A pass that fails again and again begins with the same node each time.
  let lastCopying = '';
  const onEvent = (event: FollowerEvent) => {
    const copying =
      event.type === 'copying' && event.reason !== 'missed' ? JSON.stringify(event) : '';
    if (copying === '' || copying !== lastCopying) emit(event);
    lastCopying = copying;
  };
  const follower = await Follower.open(folder, target, onEvent).catch((error: unknown) => {
    throw error instanceof FatalBackupError ? new InputError(error.message) : error;
  });
  const restorePoints =
    keep === undefined ? null : new RestorePoints(follower, { keep, everyMs }, emit);
  try {
    emit({ type: 'started', folder, path: follower.paths.latestPath });
    return await new PassLoop(follower, restorePoints, emit).run(signal);
  } catch (error) {
    if (!(error instanceof FatalBackupError)) throw error;
    emit({ type: 'stopped', reason: error.message });
    return ExitStatus.Failed;
  } finally {
    await restorePoints?.close();
    follower.close();
  }
}

/** True if the directory is missing or empty, or if a cluster is being created or restored in it. */
function isAwaitingCluster(dataDir: string): boolean {
  try {
    const names = listWithoutSystemEntries(dataDir);
    if (names.includes('cluster.json')) return false;
    const isCreating = names.every((name) => /^(?:ringlet[.-]|cluster\.json\.new$)/.test(name));
    return isCreating || names.includes(UNFINISHED_FILE);
  } catch (error) {
    // The survey of the directory explains all other errors.
    return codeOf(error) === 'ENOENT';
  }
}

class PassLoop {
  private readonly follower: Follower;
  private readonly restorePoints: RestorePoints | null;
  private readonly emit: (event: CommandEvent) => void;
  /** The user was told that the copy is up to date, and nothing else since. */
  private isFollowing = false;
  /** The reason that the user was last given for a copy that is behind. */
  private reportedReason: string | null = null;
  private waitingSinceMs: number | null = null;

  constructor(
    follower: Follower,
    restorePoints: RestorePoints | null,
    emit: (event: CommandEvent) => void,
  ) {
    this.follower = follower;
    this.restorePoints = restorePoints;
    this.emit = emit;
  }

  async run(signal: AbortSignal): Promise<ExitStatus> {
    while (!signal.aborted) {
      const startMs = performance.now();
      const { hasFailed } = await this.pass(SILENT_MS_MAX);
      const tookMs = performance.now() - startMs;
      const retryMs = hasFailed ? Math.min(RETRY_MS_MAX, RETRY_FACTOR * tookMs) : 0;
      await setTimeout(Math.max(0, PASS_MS - tookMs, retryMs), null, { signal }).catch(() => {});
    }
    await this.restorePoints?.close();
    const { moment } = await this.pass(0);
    if (moment === null) return ExitStatus.Failed;
    this.emit({ type: 'ended', path: this.follower.paths.latestPath, moment });
    return ExitStatus.Ok;
  }

  /** @returns the time as of which the copy is; `null` if it is behind */
  private async pass(silentMsMax: number): Promise<{ moment: string | null; hasFailed: boolean }> {
    try {
      const outcome = await this.follower.pass();
      if (outcome.status === 'waiting') {
        this.waitingSinceMs ??= performance.now();
        if (performance.now() >= this.waitingSinceMs + silentMsMax) this.emitBehind(outcome.reason);
        return { moment: null, hasFailed: false };
      }
      const moment = new Date(outcome.wallMs).toISOString();
      const path = this.follower.paths.latestPath;
      if (outcome.status === 'advanced') this.emit({ type: 'advanced', moment });
      if (!this.isFollowing) this.emit({ type: 'following', path, moment });
      [this.isFollowing, this.reportedReason, this.waitingSinceMs] = [true, null, null];
      this.restorePoints?.saveIfDue();
      return { moment, hasFailed: false };
    } catch (error) {
      if (!isRingletError(error)) throw error;
      this.emitBehind(problemOf(error));
      return { moment: null, hasFailed: true };
    }
  }

  private emitBehind(reason: string): void {
    if (reason !== this.reportedReason) this.emit({ type: 'behind', reason });
    [this.isFollowing, this.reportedReason] = [false, reason];
  }
}

function printEvent(event: CommandEvent, output: Output): void {
  const time = new Date().toISOString();
  output.result({ time, ...event });
  const line = lineOf(event);
  if (line === null) return;
  // With `--json` too, stderr says why the command has ended.
  if (event.type === 'stopped') output.remark(`ringlet: ${line}`);
  else output.say(`${time.slice(0, 19)}Z ${line}`);
}

const copyingReasons = {
  new: '',
  second: ' again, because the backup keeps two copies and updates them in turn',
  missed: ' again, because its log no longer has the commits that the backup needs',
} as const;

/** @returns `null` for an event that happens too often for people */
function lineOf(event: CommandEvent): string | null {
  switch (event.type) {
    case 'waiting':
      return `Waiting for a cluster to be created in ${quote(event.folder)}.`;
    case 'started':
      return `Started a continuous backup of ${quote(event.folder)}.`;
    case 'copying':
      return `Copying node ${event.node}${copyingReasons[event.reason]}.`;
    case 'following':
      return `The backup is up to date. To restore it, use ${quote(event.path)}.`;
    case 'advanced':
      return null;
    case 'behind':
      return asSentence(
        `The backup is lagging, and keeps its last snapshot until it can continue: ${event.reason}`,
      );
    case 'absent':
      return asSentence(
        `Continuing without node ${event.node}, whose data is also on other nodes: ${event.reason}`,
      );
    case 'back':
      return `Node ${event.node} is included in the backup again.`;
    case 'unnoticed':
      return `Cannot register this backup in ${quote(event.folder)} (${event.reason}), so the application will not retain logs for it, and nodes may have to be copied again. Check that this process can write to the directory.`;
    case 'restored':
      return `The data directory was restored from a backup. The data from before the restore was saved in ${quote(event.path)}, which is never deleted automatically.`;
    case 'saved': {
      const removed =
        event.removed.length === 0
          ? ''
          : ` Deleted old restore points: ${event.removed.join(', ')}`;
      return `Saved and verified the restore point ${quote(event.path)}.${removed}`;
    }
    case 'unsaved':
      return `${asSentence(`Could not save a restore point in ${event.reason}`)} The backup will retry later.`;
    case 'undeleted':
      return event.reason;
    case 'stopped':
      return event.reason;
    case 'ended':
      return `Stopped. ${quote(event.path)} is a snapshot from ${event.moment}.`;
  }
}

/** After a failure the next attempt is made after this time, if the interval is longer. */
const RETRY_MS = 600_000;

type RestorePointEvent =
  | { readonly type: 'saved'; readonly path: string; readonly removed: readonly string[] }
  | { readonly type: 'unsaved'; readonly reason: string }
  /** A restore point was saved, but an old one could not be deleted. */
  | { readonly type: 'undeleted'; readonly reason: string };

interface RestorePointOptions {
  readonly keep: number;
  readonly everyMs: number;
}

/**
 * The timed folders of `ringlet backup --follow --keep`. Each is made and checked in the background,
 * while the follower goes on.
 *
 * Invariant: a folder gets its timed name when it was found sound, and only then are older ones removed.
 */
export class RestorePoints {
  private readonly follower: Follower;
  private readonly options: RestorePointOptions;
  private readonly emit: (event: RestorePointEvent) => void;
  /** The state that is being made. */
  private readonly unfinished: string;
  /** This file has the name and the content of the last state, for the next follower. */
  private readonly lastFile: string;
  private readonly ending = new AbortController();
  private work: Promise<void> | null = null;
  private retryMs = 0;

  constructor(
    follower: Follower,
    options: RestorePointOptions,
    emit: (event: RestorePointEvent) => void,
  ) {
    this.follower = follower;
    this.options = options;
    this.emit = emit;
    this.unfinished = path.join(follower.paths.copiesPath, 'new-state');
    this.lastFile = path.join(follower.paths.copiesPath, 'last-state');
  }

  /** Call this after a pass that has succeeded. */
  saveIfDue(): void {
    if (this.work !== null || this.ending.signal.aborted || performance.now() < this.retryMs)
      return;
    this.work = this.save()
      .catch((error: unknown) => this.onFailed(error))
      .finally(() => {
        this.work = null;
      });
  }

  private async save(): Promise<void> {
    const { follower, unfinished } = this;
    const { content, absentIds, paths } = follower;
    const nowMs = Date.now();
    if (!this.isDue(nowMs)) return;
    const name = newTimedName(paths.path, nowMs);
    fs.rmSync(unfinished, { recursive: true, force: true });
    if (!(await follower.saveSnapshot(unfinished, this.ending.signal))) return;
    const { problems } = await inspect(unfinished, this.ending.signal);
    const damage = problems.filter((line) => !absentIds.some((id) => line.startsWith(`${id}: `)));
    if (damage.length > 0) {
      follower.markCopiesSuspect();
      throw new Error(`the backup is corrupt and will be copied again (${damage.join('; ')})`);
    }
    const backupPath = path.join(paths.path, name);
    renameFile(unfinished, backupPath);
    syncDirectory(paths.path);
    const { removed, error } = await deleteOldBackups(backupPath, this.options.keep);
    try {
      fs.rmSync(this.lastFile, { force: true });
      createPrivateFile(this.lastFile, `${name} ${content}`);
    } catch {
      // Without this file, the only cost is one more restore point with the same content.
    }
    this.emit({ type: 'saved', path: backupPath, removed });
    if (error !== null) this.emit({ type: 'undeleted', reason: error.message });
  }

  private isDue(nowMs: number): boolean {
    // If the clock was set back, earlier states seem to be from the future.
    const last = timedNames(this.follower.paths.path).findLast((name) => timeOfName(name) <= nowMs);
    if (last === undefined) return true;
    if (timeOfName(last) > nowMs - this.options.everyMs) return false;
    try {
      return fs.readFileSync(this.lastFile, 'utf8') !== `${last} ${this.follower.content}`;
    } catch {
      // A missing or unreadable file must not prevent all further restore points.
      return true;
    }
  }

  private async onFailed(error: unknown): Promise<void> {
    this.retryMs = performance.now() + Math.min(RETRY_MS, this.options.everyMs);
    // A part of a state would keep a full disk full. If it cannot be removed, the next attempt says so.
    await fs.promises.rm(this.unfinished, { recursive: true, force: true }).catch(() => {});
    if (this.ending.signal.aborted) return;
    this.emit({
      type: 'unsaved',
      reason: `${quote(this.follower.paths.path)}: ${messageOf(error)}`,
    });
  }

  /** Gives up a state that is being made. */
  async close(): Promise<void> {
    this.ending.abort();
    await this.work;
  }
}

/** Runs `ringlet inspect`. It reads every page of each store without a pause, so in this process no pass would run. */
function inspect(folder: string, signal: AbortSignal): Promise<Pick<DirectoryReport, 'problems'>> {
  const words = [process.argv[1]!, 'inspect', folder, '--json'];
  const options = { signal, maxBuffer: Number.POSITIVE_INFINITY };
  return new Promise((resolve, reject) => {
    execFile(process.execPath, words, options, (error, stdout, stderr) => {
      try {
        resolve(JSON.parse(stdout) as DirectoryReport);
      } catch {
        reject(new Error(`verification did not finish: ${stderr.trim() || messageOf(error)}`));
      }
    });
  });
}
