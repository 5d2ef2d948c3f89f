/** The settings of rounds in which the cluster has a small memory budget and becomes idle quickly. */

import fs from 'node:fs';
import path from 'node:path';
import type { Command } from 'commander';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';
import type { Child } from './child.ts';
import type { Supervisor } from './supervisor.ts';

export interface BudgetOptions {
  readonly smallBudget?: boolean;
}

/** This budget is the minimum for eight nodes, and has the smallest write buffers. */
export const SMALL_BUDGET_BYTES: number = 125 * 2 ** 20;
export const SHORT_IDLE_MS = 50;
/** A random pause of up to this length ends before, during or after the work of an idle node. */
export const PAUSE_MS_MAX = 2000;
/** The wait for a truncation is limited, because a follower may still need the logs. */
const TRUNCATION_MS_MAX = 8000;

export function addBudgetFlag(command: Command): void {
  command.option(
    '--small-budget',
    'use a small memory budget and idle periods in all rounds instead of half',
  );
}

export function hasSmallBudget({ smallBudget = false }: BudgetOptions, round: number): boolean {
  return smallBudget || round % 2 === 1;
}

/**
 * Pauses a workload. Half of the pauses end when the first log has been truncated, so that they reach
 * that step on a busy machine too. The command `resume` restarts the writes.
 */
export async function leaveIdle(run: Supervisor, writer: Child): Promise<void> {
  const pauseMs = run.random.chance(0.5) ? TRUNCATION_MS_MAX : run.random.int(PAUSE_MS_MAX);
  await writer.ask('pause');
  const endMs = performance.now() + pauseMs;
  const busyBytes = logBytes(run.dataDir);
  const hasTruncated = (): boolean => logBytes(run.dataDir) < busyBytes;
  await run.until(
    () => performance.now() >= endMs || (pauseMs === TRUNCATION_MS_MAX && hasTruncated()),
    'the pause to end',
  );
  run.report.count('idle periods');
  run.report.count('idle periods that truncated a log', Number(hasTruncated()));
}

function logBytes(dataDir: string): number {
  return fs
    .readdirSync(dataDir)
    .filter((name) => logSuffixes.some((suffix) => name.endsWith(suffix)))
    .reduce((sum, name) => sum + fs.statSync(path.join(dataDir, name)).size, 0);
}
