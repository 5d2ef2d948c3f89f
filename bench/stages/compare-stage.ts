/** Runs a stage on each side in turn, checks the answers against SQLite, and reports the figures. */
import fs from 'node:fs';
import path from 'node:path';
import { median } from '../harness/measurement.ts';
import { splitProfiles } from './profiles.ts';
import type { Metric, Report } from './report.ts';
import { runStage } from './run-stage.ts';
import { labels } from './sides.ts';
import type { StageResult, StageSetup } from './stage.ts';

export interface Side extends Omit<StageSetup, 'rows'> {
  readonly label: string;
  /** The directory for this side's CPU profiles. */
  readonly profileDir: string | undefined;
}

export interface Run<Stage extends string = string> {
  /** The bundled program of a stage. */
  readonly program: string;
  readonly sides: readonly Side[];
  /** The rows of each stage. */
  readonly stages: Readonly<Record<Stage, readonly string[]>>;
  readonly selected: ReadonlySet<string>;
  readonly trials: number;
  readonly report: Report;
  readonly signal: AbortSignal;
  readonly onProgress: (message: string) => void;
}

/** @throws {Error} if the stage fails, or if an answer differs from that of SQLite */
export async function compareStage<Stage extends string>(
  run: Run<Stage>,
  stage: Stage,
  sides: readonly Side[],
  title: string,
): Promise<void> {
  const rows = run.stages[stage].filter((name) => run.selected.has(name));
  if (rows.length === 0) return;
  run.onProgress(`${title}: ${rows.join(', ')}`);
  const results = new Map<string, StageResult>();
  for (const side of sides) results.set(side.label, await runSide(run, side, rows));
  for (const [label, result] of results) {
    for (const name of rows) {
      const { answer, cpuMs, figures = {} } = result.rows[name]!;
      const actual = JSON.stringify(answer);
      const expected = JSON.stringify(results.get(labels.sqlite)!.rows[name]!.answer);
      if (actual !== expected) {
        throw new Error(
          `In the row ${name}, ${label} returned ${actual}, but SQLite returned ${expected}.`,
        );
      }
      if (cpuMs.length > 0) run.report.add('cpuMs', name, label, median(cpuMs));
      for (const [metric, figure] of Object.entries(figures)) {
        run.report.add(metric as Metric, name, label, figure);
      }
    }
    run.report.add('peakMiB', stage, label, result.peakMiB);
  }
}

async function runSide(
  { program, signal }: Pick<Run, 'program' | 'signal'>,
  side: Side,
  rows: readonly string[],
): Promise<StageResult> {
  signal.throwIfAborted();
  fs.mkdirSync(side.sideDir, { recursive: true });
  const rawDir = path.join(side.sideDir, `profiles-${rows[0]}`);
  const setup: StageSetup = { ...side, rows };
  const result = await runStage<StageResult>(program, setup, {
    title: `${rows.join(', ')} on ${side.label}`,
    hasSmallHeap: side.containerMiB > 0,
    profileDir: side.profileDir && rawDir,
    signal,
  });
  if (side.profileDir !== undefined) splitProfiles(rawDir, side.profileDir, result);
  return result;
}
