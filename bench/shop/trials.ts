/**
 * Runs the trials of the shop. A trial starts with empty stores, and all sides finish a stage before
 * the next stage starts. The side that goes first changes with each trial.
 */
import { fork } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { labels } from '../cost/sides.ts';
import { SMALL_HEAP_FLAGS } from '../footprint/container.ts';
import { diskMiB } from '../footprint/usage.ts';
import { median } from '../harness/measurement.ts';
import { type RowName, type Stage, type StageResult, type StageSetup, stages } from './catalog.ts';
import { splitProfiles } from './profiles.ts';
import type { Report } from './report.ts';

export interface Side extends Omit<StageSetup, 'rows'> {
  readonly label: string;
  /** The directory for this side's CPU profiles. */
  readonly profileDir: string | undefined;
}

interface Run {
  /** The bundled program of a stage. */
  readonly program: string;
  readonly sides: readonly Side[];
  readonly selected: ReadonlySet<RowName>;
  readonly trials: number;
  readonly report: Report;
  readonly signal: AbortSignal;
  readonly onProgress: (message: string) => void;
}

const REPEATED_STAGES: readonly Stage[] = ['load', 'serve', 'counts', 'evolve', 'restore'];

/** @throws {Error} if a stage fails, or if an answer differs from that of SQLite */
export async function runTrials(run: Run): Promise<void> {
  for (let trial = 0; trial < run.trials; trial++) {
    const sides = run.sides.map((_, index) => run.sides[(index + trial) % run.sides.length]!);
    for (const stage of REPEATED_STAGES) {
      await compareStage(run, stage, sides, `Trial ${trial + 1} of ${run.trials}`);
    }
    for (const { label, sideDir } of sides) {
      for (const name of ['data', 'backup']) {
        const directory = path.join(sideDir, name);
        if (fs.existsSync(directory)) run.report.add('diskMiB', name, label, diskMiB(directory));
      }
    }
    if (trial === 0) await compareStage(run, 'contents', sides, 'Check');
    for (const { sideDir } of sides) fs.rmSync(sideDir, { recursive: true, force: true });
  }
  // The transactions of another commit may be too small for the largest invoices.
  const sides = run.sides.filter(({ label }) => label === labels.sqlite || label === labels.own);
  await compareStage(run, 'all-invoices', sides, 'Check');
}

async function compareStage(
  run: Run,
  stage: Stage,
  sides: readonly Side[],
  title: string,
): Promise<void> {
  const rows = stages[stage].filter((name) => run.selected.has(name));
  if (rows.length === 0) return;
  run.onProgress(`${title}: ${rows.join(', ')}`);
  const results = new Map<string, StageResult>();
  for (const side of sides) results.set(side.label, await runStage(run, side, rows));
  for (const [label, result] of results) {
    for (const name of rows) {
      const { answer, cpuMs } = result.rows[name]!;
      const actual = JSON.stringify(answer);
      const expected = JSON.stringify(results.get(labels.sqlite)!.rows[name]!.answer);
      if (actual !== expected) {
        throw new Error(
          `In the row ${name}, ${label} returned ${actual}, but SQLite returned ${expected}.`,
        );
      }
      if (cpuMs.length > 0) run.report.add('cpuMs', name, label, median(cpuMs));
    }
    run.report.add('peakMiB', stage, label, result.peakMiB);
  }
}

async function runStage(
  { program, signal }: Run,
  side: Side,
  rows: readonly RowName[],
): Promise<StageResult> {
  signal.throwIfAborted();
  fs.mkdirSync(side.sideDir, { recursive: true });
  const rawDir = path.join(side.sideDir, `profiles-${rows[0]}`);
  const execArgv = [
    ...(side.containerMiB > 0 ? SMALL_HEAP_FLAGS : []),
    ...(side.profileDir === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${rawDir}`]),
  ];
  const child = fork(program, [JSON.stringify({ ...side, rows })], { execArgv, signal });
  let result: StageResult | undefined;
  child.once('message', (message) => {
    result = message as StageResult;
  });
  // An interrupted child must have exited before its directory is removed.
  const status = await new Promise((resolve, reject) => {
    child.on('error', (error) => signal.aborted || reject(error));
    child.once('close', (code, signalName) => resolve(code ?? signalName));
  });
  signal.throwIfAborted();
  if (status !== 0 || result === undefined) {
    throw new Error(
      `The process that ran ${rows.join(', ')} on ${side.label} exited with ${status}.`,
    );
  }
  if (side.profileDir !== undefined) splitProfiles(rawDir, side.profileDir, result);
  return result;
}
