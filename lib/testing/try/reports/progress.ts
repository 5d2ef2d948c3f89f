/** Reports the progress of the runs on stderr, in lines that also suit the log of a CI job. */
import path from 'node:path';
import { type Output, plural } from '../../../terminal/output.ts';
import type { Run, RunPlan } from '../run.ts';
import { FAULT_FREE, type RunListener } from '../suite-runner.ts';

/** The interval between the lines that say that a run is still in progress. */
const INTERVAL_MS = 30_000;

export class Progress implements RunListener {
  runCount = 0;
  private readonly output: Output;
  private readonly directory: string;
  /**
   * The lines about the runs without faults. They are held back until those runs are known to be
   * usable, because invalid input must produce only its error message.
   */
  private held: string[] | null;

  constructor(output: Output, directory: string) {
    this.output = output;
    this.directory = directory;
    this.held = [`Logs: ${directory}`];
  }

  onStart({ name, files }: RunPlan): (run: Run | null) => void {
    const scope = files === null ? '' : ` in ${plural(files.length, 'file')}`;
    const label = `Run ${++this.runCount}, ${name.startsWith(FAULT_FREE) ? 'without' : 'with'} faults${scope}`;
    const log = path.join(this.directory, `${name}.log`);
    const startMs = performance.now();
    const timer = setInterval(() => {
      const seconds = Math.round((performance.now() - startMs) / 1000);
      this.output.remark(`${label}: still running after ${seconds} s. Its output is in ${log}`);
    }, INTERVAL_MS);
    return (run) => {
      clearInterval(timer);
      if (run === null) return;
      const failures =
        run.failed.length > 0 ? `${plural(run.failed.length, 'test')} failed` : run.outcome;
      const requests = plural(run.met.requestCount, 'request');
      const line = `${label}: ${(run.durationMs / 1000).toFixed(1)} s, ${requests}, ${failures}`;
      if (this.held === null) this.output.remark(line);
      else this.held.push(line);
    };
  }

  /** Prints the lines that were held back. */
  release(): void {
    for (const line of this.held ?? []) this.output.remark(line);
    this.held = null;
  }
}
