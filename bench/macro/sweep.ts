/**
 * Measures how many acknowledged writes per second `ringlet sim` simulates and checks, using all
 * cores.
 */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { runAsTrial } from '../harness/trial.ts';

const MAIN = fileURLToPath(new URL('../../lib/cli/main.ts', import.meta.url));

await runAsTrial(async ({ seeds }: { readonly seeds: number }) => {
  const parameters = [MAIN, 'sim', '--seeds', `${seeds}`, '--json'];
  const text = execFileSync(process.execPath, parameters, { encoding: 'utf8', maxBuffer: 2 ** 26 });
  const { acknowledgedWrites, wallSeconds } = JSON.parse(text) as Record<string, number>;
  const writesPerSecond = Math.round(acknowledgedWrites! / wallSeconds!);
  return [{ name: 'simulated seeds', settings: { seeds }, figures: { writesPerSecond } }];
});
