/**
 * Measures cold startup in a new process with an empty data directory: the time until
 * `Cluster.open` resolves, and until the first `set` completes.
 */
import { runAsTrial } from '../harness/trial.ts';
import { importPackage } from './package.ts';

interface OpenTrialOptions {
  readonly nodes: number;
  /** True to measure the built package, false for the sources. */
  readonly isBuilt: boolean;
}

await runAsTrial(async ({ nodes, isBuilt }: OpenTrialOptions) => {
  const { Cluster } = await importPackage(isBuilt);
  const startMs = performance.now();
  // The timeouts are long, so that a slow startup is measured instead of failing.
  const cluster = await Cluster.open({
    nodes,
    requestTimeoutMs: 60_000,
    controlTimeoutMs: 120_000,
  });
  const openMs = Math.round(performance.now() - startMs);
  await cluster.map('bench').set('key', 'value');
  const firstSetMs = Math.round(performance.now() - startMs);
  await cluster.close();
  return [{ name: 'open', settings: { nodes }, figures: { openMs, firstSetMs } }];
});
