/** Splits the CPU profiles of a stage's threads into one profile for each row and thread. */
import fs from 'node:fs';
import type { Profiler } from 'node:inspector';
import path from 'node:path';
import type { Period, StageResult } from './stage.ts';

/**
 * Writes `ROW.main.cpuprofile` and `ROW.worker-N.cpuprofile` to the target directory.
 * @param source The directory in which `--cpu-prof` has written the stage's profiles.
 */
export function splitProfiles(source: string, target: string, { rows }: StageResult): void {
  for (const file of fs.readdirSync(source)) {
    // Node.js names a profile CPU.DATE.TIME.PID.THREAD.SEQUENCE.cpuprofile.
    const threadId = file.split('.')[4];
    const thread = threadId === '0' ? 'main' : `worker-${threadId}`;
    const profile = JSON.parse(fs.readFileSync(path.join(source, file), 'utf8'));
    for (const [name, { periods }] of Object.entries(rows)) {
      const part = sliceProfile(profile, periods);
      if (part.samples.length === 0) continue;
      fs.writeFileSync(path.join(target, `${name}.${thread}.cpuprofile`), JSON.stringify(part));
    }
  }
}

type Profile = Profiler.Profile & { samples: number[]; timeDeltas: number[] };

/** Keeps the samples that lie in the periods, and closes the gaps between them. */
function sliceProfile(profile: Profile, periods: readonly Period[]): Profile {
  const nodes = profile.nodes.map(({ id, callFrame, children = [] }) => ({
    id,
    callFrame,
    children,
  }));
  const part: Profile = { nodes, startTime: 0, endTime: 0, samples: [], timeDeltas: [] };
  let micros = profile.startTime;
  for (const [index, delta] of profile.timeDeltas.entries()) {
    micros += delta;
    if (!periods.some(([start, end]) => start <= micros && micros <= end)) continue;
    part.samples.push(profile.samples[index]!);
    part.timeDeltas.push(delta);
    part.endTime += delta;
  }
  return part;
}
