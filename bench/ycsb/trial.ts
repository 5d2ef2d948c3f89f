/** The process of one step of the benchmark. It saves each run as soon as that run has ended. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { copyDurably } from '../harness/copy-durably.ts';
import { runAsTrial } from '../harness/trial.ts';
import type { PartName } from './catalog.ts';
import { compareLarge, compareStores, loadLargeMap } from './comparison.ts';
import { measureFaults } from './faults.ts';
import { type Header, type Outcome, runFileOf } from './runs.ts';
import { measureScaling } from './scaling.ts';

export interface TrialOptions {
  readonly step: PartName | 'load';
  readonly header: Header;
  /** The directory of the results. */
  readonly directory: string;
  /** The data directory of the large map. */
  readonly dataDir: string;
  /** The numbers of the runs. Only the step `large` has more than one. */
  readonly runs: readonly number[];
}

async function* measure({
  step,
  header: { settings },
  dataDir,
  runs,
}: TrialOptions): AsyncGenerator<Outcome> {
  if (step === 'load') await loadLargeMap(settings, dataDir);
  else if (step === 'ycsb') yield compareStores(settings);
  else if (step === 'scaling') yield measureScaling(settings);
  else {
    const copy = path.join(os.tmpdir(), 'map');
    copyDurably(dataDir, copy);
    if (step === 'large') yield* compareLarge(settings, copy, runs.length);
    else yield measureFaults(settings, copy);
  }
}

await runAsTrial(async (options: TrialOptions) => {
  const { header, directory, runs } = options;
  let index = 0;
  for await (const outcome of measure(options)) {
    const file = runFileOf(directory, header.part, runs[index++]!);
    fs.writeFileSync(file, JSON.stringify({ ...header, ...outcome }));
  }
  return [];
});
