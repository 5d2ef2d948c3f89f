/** Plans and sessions of the benchmark engine, on stores with a known behavior. */
import type { BenchArguments } from '../../../lib/benchmarking/options/arguments.ts';
import { createPlan } from '../../../lib/benchmarking/plan/plan.ts';
import { Session } from '../../../lib/benchmarking/run/session.ts';
import type { BenchStore } from '../../../lib/benchmarking/targets/store.ts';
import { phaseJudge } from '../../../lib/benchmarking/verdicts/judge-phase.ts';
import { loadWorkloadModules } from '../../../lib/benchmarking/workloads/module/load.ts';
import { createOutput } from '../../../lib/terminal/output.ts';

export function planOf(given: Partial<BenchArguments>) {
  const defaults = { properties: [], property: [], load: true, durability: 'memory' } as const;
  return createPlan({ ...defaults, ...given }, loadWorkloadModules, createOutput(true));
}

/** Returns a store on which every operation succeeds when `wait` resolves. */
export function storeOf(wait: () => Promise<unknown> = async () => {}): BenchStore {
  return {
    read: () => wait().then(() => new Uint8Array()),
    insert: wait,
    update: wait,
    delete: wait,
    readModifyWrite: () => wait().then(() => true),
    scan: () => wait().then(() => 1),
  };
}

export async function sessionOf(
  given: Partial<BenchArguments>,
  store = storeOf(),
  signal = new AbortController().signal,
) {
  const side = { label: 'test', durability: 'none', replicas: '1', isInProcess: true };
  return new Session(
    await planOf(given),
    { ...side, store, close: async () => {} },
    1,
    signal,
    phaseJudge,
  );
}

/** Measures one run, without a load phase or a warm-up. */
export async function runOf(...args: Parameters<typeof sessionOf>) {
  return (await (await sessionOf(...args)).measure()).report();
}
