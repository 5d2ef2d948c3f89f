/**
 * Runs the trials of the shop. A trial starts with empty stores, and all sides finish a stage before
 * the next stage starts. The side that goes first changes with each trial.
 */
import fs from 'node:fs';
import path from 'node:path';
import { diskMiB } from '../footprint/usage.ts';
import { sidesOfRound } from '../stages/alternate.ts';
import { compareStage, type Run } from '../stages/compare-stage.ts';
import { labels } from '../stages/sides.ts';
import type { Stage } from './catalog.ts';

const REPEATED_STAGES: readonly Stage[] = [
  'load',
  'cold-get',
  'cold-customer-page',
  'cold-newest-page',
  'cold-revenue',
  'serve',
  'counts',
  'evolve',
  'restore',
];

/** @throws {Error} if a stage fails, or if an answer differs from that of SQLite */
export async function runTrials(run: Run<Stage>): Promise<void> {
  for (let trial = 0; trial < run.trials; trial++) {
    const sides = sidesOfRound(run.sides, trial);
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
