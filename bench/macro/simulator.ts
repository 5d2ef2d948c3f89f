/**
 * Measures how many messages per second the simulator delivers on one core, using
 * `bench/micro/world.bench.ts`.
 */
import { runAsTrial } from '../harness/trial.ts';

await runAsTrial(async ({ isSmoke }: { readonly isSmoke: boolean }) => {
  // The microbenchmark harness reads `--smoke` from the process's arguments.
  if (isSmoke) process.argv.push('--smoke');
  const { messageNanos } = await import('../micro/world.bench.ts');
  const messagesPerSecond = Math.round(1e9 / messageNanos!);
  return [{ name: 'simulator', settings: {}, figures: { messagesPerSecond } }];
});
