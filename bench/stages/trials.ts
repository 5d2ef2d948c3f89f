/** Runs the trials of a benchmark whose first stage loads each side's store into the directory `loaded`. */
import fs from 'node:fs';
import path from 'node:path';
import { diskMiB } from '../footprint/usage.ts';
import { sidesOfRound } from './alternate.ts';
import { compareStage, type Run } from './compare-stage.ts';

/** A trial starts with empty stores, and all sides finish a stage before the next stage starts. */
export async function runTrials<Stage extends string>(run: Run<Stage>): Promise<void> {
  for (let trial = 0; trial < run.trials; trial++) {
    const sides = sidesOfRound(run.sides, trial);
    for (const stage of Object.keys(run.stages) as Stage[]) {
      await compareStage(run, stage, sides, `Trial ${trial + 1} of ${run.trials}`);
    }
    for (const { label, sideDir } of sides) {
      run.report.add('diskMiB', 'load', label, diskMiB(path.join(sideDir, 'loaded')));
      fs.rmSync(sideDir, { recursive: true });
    }
  }
}
