/**
 * Measures p99.9 write latency with and without the Dynamo paper's object buffer, using the
 * experiment of `ringlet paper fig5`.
 */
import { fig5 } from '../../lib/benchmarking/paper/fig5.ts';
import type { DayScale } from '../../lib/benchmarking/paper/measure/load-day.ts';
import { runAsTrial } from '../harness/trial.ts';

const smokeScale: DayScale = { partCount: 2, partMs: 20, recordCount: 20 };

await runAsTrial(async ({ isSmoke }: { readonly isSmoke: boolean }) => {
  const { signal } = new AbortController();
  const options = { seed: 1, signal, onProgress: () => {} };
  const { result } = await fig5(options, isSmoke ? smokeScale : undefined);
  return result.rows.map(({ store, write }) => {
    return { name: 'slowest writes', settings: { store }, figures: { p999Ms: write.p999Ms } };
  });
});
