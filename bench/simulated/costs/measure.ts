/** Measures the costs of a checkout in a new process, whose V8 options make allocations repeatable. */
import path from 'node:path';
import { runProgram } from '../../harness/run-program.ts';
import { createRoot } from '../../stages/comparison.ts';
import type { Costs } from './baseline.ts';

const V8_OPTIONS = [
  // Optimized code allocates far less, so each function must be optimized at the same call in every run, and early.
  '--single-threaded',
  '--no-maglev',
  '--invocation-count-for-turbofan=300',
  // Garbage is collected between the samples, and not during them (`allocations.ts`).
  '--expose-gc',
  '--no-incremental-marking',
  '--initial-old-space-size=1024',
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
];

export async function measureCosts(checkout: string, signal: AbortSignal): Promise<Costs> {
  const program = path.join(import.meta.dirname, 'trial-process.ts');
  const preload = `--import=${import.meta.resolve('./lockstep.ts')}`;
  const env = { NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} ${preload}` };
  const options = { execArgv: V8_OPTIONS, env, signal };
  const args = [path.resolve(checkout), createRoot('costs')];
  const { status, stdout, stderr } = await runProgram(program, args, options);
  if (status !== 0)
    throw new Error(`The measurement of ${checkout} exited with ${status}:\n${stderr}`);
  return JSON.parse(stdout);
}
