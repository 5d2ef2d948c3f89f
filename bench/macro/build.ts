/**
 * Builds the package for the trials that measure it. The TypeScript sources start more slowly,
 * because Node.js must strip their types.
 */
import { execFileSync } from 'node:child_process';
import { runAsTrial } from '../harness/trial.ts';

await runAsTrial(async () => {
  const cwd = new URL('../../', import.meta.url);
  execFileSync('npm', ['run', 'build'], { cwd, stdio: ['ignore', 'ignore', 'inherit'] });
  return [];
});
