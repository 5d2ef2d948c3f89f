/** Measures the CPU usage and thread wakeups of an idle cluster that contains data. */
import { setTimeout } from 'node:timers/promises';
import { round } from '../../lib/terminal/output.ts';
import type { Measurement } from '../harness/measurement.ts';
import { startMeter } from '../harness/meter.ts';
import { runAsTrial } from '../harness/trial.ts';
import { countWakeups } from '../harness/wakes.ts';
import { openStore } from './stores.ts';

interface RestOptions {
  readonly keys: number;
  /** The duration of the measured phase. */
  readonly seconds: number;
  /**
   * The time to wait before measuring, so that anti-entropy and Node.js garbage collection can
   * finish.
   */
  readonly settleSeconds: number;
}

await runAsTrial(async ({ keys, seconds, settleSeconds }: RestOptions) => {
  const { close } = await openStore('cluster', keys, 'full');
  await setTimeout(settleSeconds * 1000);
  const wakes = countWakeups();
  const meter = startMeter();
  await setTimeout(seconds * 1000);
  const reading = meter();
  const figures: Measurement['figures'] = {
    corePercent: round((reading.cpuSeconds / reading.seconds) * 100, 2),
    ...wakes(),
    othersShare: reading.othersShare,
  };
  await close();
  return [{ name: 'at rest', settings: { keys }, figures }];
});
