/** Replays the write-ahead log of a corrupt store, and checks it for lost commits. */
import { knownDurableNumber, type OpenReport } from '../../../../lib/core/store/opening.ts';
import type { DiskSteps } from '../../wal/disk-steps.ts';
import { logSuffixes } from '../../wal/file-names.ts';
import { LogIndex } from '../../wal/log-index.ts';
import { scanLog } from '../../wal/log-scanner.ts';
import { EpochFilter, replay } from '../../wal/wal-replay.ts';
import { seedOf, WriteAheadLog } from '../../wal/write-ahead-log.ts';
import type { HighWaterMarkFile } from '../high-water-mark.ts';
import type { NodeStoreOptions } from '../node-store.ts';
import type { StorePages } from '../pages/store-pages.ts';
import type { StoreMeta } from '../store-meta.ts';
import { checkLastSession } from '../store-session.ts';

export interface LoggedCommits {
  /** The newest logged record or removal of each key. */
  readonly index: LogIndex;
  /** The report of the commits that the store may have lost, or `null` if it has all of them. */
  readonly rollback: OpenReport | null;
  /** True if a row of the tables may be outdated although the log does not supersede it. */
  readonly mayHaveStaleRows: boolean;
  /** True if it is unknown whether the last session acknowledged writes before their fsync. */
  readonly mayBeBehind: boolean;
  /** The metadata row of the new file. */
  readonly meta: StoreMeta;
}

/** @throws {RingletError} RINGLET_STORE_ROLLED_BACK if commits are lost, and the store has no peers */
export function* readLoggedCommits(
  options: NodeStoreOptions,
  pages: StorePages,
  markFile: HighWaterMarkFile,
): DiskSteps<LoggedCommits> {
  const { path, clusterId, nodeId, durability, bootId, note } = options;
  const recordedNumber = Math.max(markFile.stored?.commitNumber ?? 0, note?.commitNumber ?? 0);
  const incarnation = markFile.stored?.incarnation ?? options.createIncarnation();
  const { starts, endNumber, corruptCount } = yield* readLogBounds(options);
  const firstNumber = Math.min(...starts);
  // Without the metadata row, the log shows what was flushed: a file is reused only after its commits
  // are in the tables, and deleted only by a shutdown that has flushed them.
  // The unknown boot counts as a power loss.
  const isClean = starts.length === 0;
  const writtenNumber = isClean ? recordedNumber : firstNumber;
  const old = pages.meta ?? {
    clusterId,
    nodeId,
    incarnation,
    durability,
    isClean,
    bootId: '',
    writtenNumber,
  };

  // Torn pages differ only in recently flushed keys, which a replay of the entire log brings up to date.
  const { isTorn } = pages.file;
  const replaysAll = isTorn && firstNumber <= old.writtenNumber && old.writtenNumber <= endNumber;
  const after = replaysAll ? firstNumber : old.writtenNumber;
  const hasRecentFlushes =
    replaysAll &&
    (firstNumber < old.writtenNumber || firstNumber === 0 || starts.length === 1) &&
    pages.metaVersions().every((version) => version.writtenNumber >= firstNumber);

  const mark = markFile.markOf(old.incarnation);
  const log = new WriteAheadLog(path, clusterId, nodeId);
  const durableNumber = Math.max(old.writtenNumber, knownDurableNumber(old, mark, bootId));
  const index = new LogIndex();
  const filter = new EpochFilter(after, markFile.stored ?? note);
  const found = yield* replay(filter.apply(yield* log.read(after, durableNumber)), after, index);
  const { lastNumber } = found;
  const damagedCount = found.damagedCount + (pages.meta === null ? corruptCount : 0);
  const report = checkLastSession(options, old, mark, {
    lastNumber,
    damagedCount,
    isCorrupt: true,
  });
  return {
    index,
    rollback: report.status === 'rolled-back' ? report : null,
    mayBeBehind: pages.meta === null && !isClean,
    mayHaveStaleRows: isTorn && !hasRecentFlushes,
    // Salvage counts as a commit that is in no log, so a continuous backup copies the new file.
    meta: {
      ...old,
      incarnation,
      isClean: true,
      writtenNumber: Math.max(lastNumber, recordedNumber) + 1,
    },
  };
}

interface LogBounds {
  /** The commit that precedes the rows of each log file in use. */
  readonly starts: number[];
  endNumber: number;
  /** The number of files that may have lost their first rows. */
  corruptCount: number;
}

function* readLogBounds({ path, clusterId, nodeId }: NodeStoreOptions): DiskSteps<LogBounds> {
  const bounds: LogBounds = { starts: [], endNumber: 0, corruptCount: 0 };
  for (const suffix of logSuffixes) {
    const { segments, fileBytes } = yield* scanLog(path + suffix, seedOf(clusterId, nodeId));
    const hasLostStart = segments[0]?.first.start !== 0;
    if (fileBytes > 0 && hasLostStart) bounds.corruptCount++;
    if (segments.length === 0) continue;
    bounds.starts.push(segments[0]!.first.commitNumber - Number(hasLostStart));
    bounds.endNumber = Math.max(bounds.endNumber, segments.at(-1)!.last.commitNumber);
  }
  return bounds;
}
