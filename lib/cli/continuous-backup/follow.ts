/**
 * The command `ringlet backup --follow` (continuous backup by log shipping). Each second, it runs
 * one pass, which copies the cluster's new commits to the backup, and prints the resulting events.
 */

import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import {
  checkName,
  FatalBackupError,
  Follower,
  type FollowerEvent,
  listWithoutSystemEntries,
  RESTORE_MARKER,
  UNFINISHED_FILE,
} from '../../../workers/internal.ts';
import { asSentence, codeOf, isRingletError, problemOf, quote } from '../../core/errors.ts';
import { surveyDataDirectory } from '../../terminal/data-directory-survey.ts';
import { ExitStatus, InputError } from '../../terminal/exit.ts';
import type { Output } from '../../terminal/output.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import { type RestorePointEvent, RestorePoints } from './restore-points.ts';

/**
 * The interval between the starts of two backup passes. A pass copies the cluster's new commits to
 * the backup, and fsyncs one file for each node if there are any.
 */
const PASS_MS = 1000;

/**
 * The backoff after a failed backup pass, as a multiple of that pass's duration. The backoff scales
 * with the duration because a retry may have to copy a node's whole store again.
 */
const RETRY_FACTOR = 10;
const RETRY_MS_MAX = 300_000;

/**
 * How long a continuous backup may be unable to advance before the command reports that it is
 * lagging. Most delays end sooner and are not worth reporting.
 */
const SILENT_MS_MAX = 4000;

const EVERY_MS = 3_600_000;

type CommandEvent =
  | FollowerEvent
  | RestorePointEvent
  /** The data directory does not contain a cluster yet. */
  | { readonly type: 'waiting'; readonly folder: string }
  | { readonly type: 'started'; readonly folder: string; readonly path: string }
  /**
   * The backup is up to date, for the first time or after lagging. `moment` is the time of its
   * snapshot.
   */
  | { readonly type: 'following'; readonly path: string; readonly moment: string }
  | { readonly type: 'advanced'; readonly moment: string }
  | { readonly type: 'behind'; readonly reason: string }
  | { readonly type: 'stopped'; readonly reason: string }
  | { readonly type: 'ended'; readonly path: string; readonly moment: string };

interface FollowOptions {
  /** The number of restore points to retain. If it is `undefined`, none are saved. */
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
  const folder = surveyDataDirectory(dataDir).path;
  // A failing backup is retried by copying the same node's store again, so a `copying` event that
  // repeats the previous event is not printed.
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
    return isCreating || names.includes(UNFINISHED_FILE) || names.includes(RESTORE_MARKER);
  } catch (error) {
    // Only a missing directory is worth waiting for. Other errors are reported later, when the
    // command reads the directory's metadata.
    return codeOf(error) === 'ENOENT';
  }
}

class PassLoop {
  private readonly follower: Follower;
  private readonly restorePoints: RestorePoints | null;
  private readonly emit: (event: CommandEvent) => void;
  /** True if the last status reported to the user was that the backup is up to date. */
  private isFollowing = false;
  /** The last reason reported to the user for a lagging backup. */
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

  /**
   * Runs one backup pass, which copies the cluster's new commits to the backup. The returned
   * `moment` is the time of the backup's snapshot, or `null` if the backup is lagging.
   */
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
  // The reason why the command stopped goes to stderr, even with `--json`.
  if (event.type === 'stopped') output.remark(`ringlet: ${line}`);
  else output.say(`${time.slice(0, 19)}Z ${line}`);
}

const copyingReasons = {
  new: '',
  second: ' again, because the backup keeps two copies and updates them in turn',
  missed: ' again, because its log no longer has the commits that the backup needs',
} as const;

/**
 * Returns the human-readable line for an event, or `null` if the event is too frequent to print.
 */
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
    case 'salvaged':
      return `The data directory may have lost records to corruption. Check it with \`ringlet inspect\`. The earlier data was saved in ${quote(event.path)}, which is never deleted automatically.`;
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
