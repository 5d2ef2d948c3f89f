/**
 * Measures the CPU cost of an embedded store at 500 and 2,000 requests/s. At these rates, thread
 * wakeups and fsyncs use more CPU time than computation does.
 *
 * Every result includes the open-loop load generator, which wakes up to 1,000 times per second. On
 * a busy machine, the generator costs 25 µs per request at 2,000 requests/s and 75 µs at 500. The
 * no-op store `nothing` shows this overhead for the current run, but it is not subtracted.
 */
import type { Measurement } from '../harness/measurement.ts';
import { IN_FLIGHT, measurePhase } from '../harness/phase.ts';
import { runAsTrial } from '../harness/trial.ts';
import { openStore, type StoreName } from './stores.ts';

const RATES = [500, 2000];

interface RatesOptions {
  readonly store: StoreName;
  readonly durability: 'full' | 'normal';
  /** The names of the operations to measure, in order. */
  readonly operations: readonly string[];
  readonly keys: number;
  /** The duration of each measured phase. */
  readonly seconds: number;
}

await runAsTrial(async ({ store, durability, operations, keys, seconds }: RatesOptions) => {
  const opened = await openStore(store, keys, durability);
  const measurements: Measurement[] = [];
  let operation = 0;
  const next = () => operation++;
  for (const name of operations) {
    const perform = async (number: number) => {
      await opened.operations[name]!(number);
    };
    // A closed loop warms up the JIT.
    await measurePhase({
      seconds: seconds / 2,
      warmUpSeconds: 0,
      inFlight: IN_FLIGHT,
      next,
      perform,
    });
    for (const perSecond of RATES) {
      const figures = await measurePhase({ seconds, perSecond, next, perform, hasWakes: true });
      const settings = { store, durability, perSecond };
      measurements.push({ name: `${name} at a rate`, settings, figures });
    }
  }
  await opened.close();
  return measurements;
});
