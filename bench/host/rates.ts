/**
 * Measures the CPU cost of an embedded store at 500 and 2,000 requests/s. At these rates, thread
 * wakeups and fsyncs use more CPU time than computation does.
 *
 * Every result includes the open-loop load generator, which wakes up to 1,000 times per second. On
 * a busy machine, the generator costs 25 µs per request at 2,000 requests/s and 75 µs at 500. The
 * no-op store `nothing` shows this overhead for the current run, but it is not subtracted.
 */
import type { Measurement } from '../harness/measurement.ts';
import { measurePhase, performAll } from '../harness/phase.ts';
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
  for (const name of operations) {
    const perform = async (number: number) => {
      await opened.operations[name]!(number);
    };
    await performFor(seconds / 2, () => operation++, perform);
    for (const perSecond of RATES) {
      const next = () => operation++;
      const figures = await measurePhase({ seconds, perSecond, next, perform, hasWakes: true });
      const settings = { store, durability, perSecond };
      measurements.push({ name: `${name} at a rate`, settings, figures });
    }
  }
  await opened.close();
  return measurements;
});

/** Warms up the JIT by performing operations as fast as possible for the given time. */
async function performFor(
  seconds: number,
  next: () => number,
  perform: (operation: number) => Promise<void>,
): Promise<void> {
  const endMs = performance.now() + seconds * 1000;
  await performAll(() => (performance.now() < endMs ? next() : null), perform);
}
