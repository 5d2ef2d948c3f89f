/**
 * `ringlet bench --compare`: measures several settings of N, R and W in interleaved rounds.
 *
 * In each round, every setting runs the same operations for a short time, so changes in the
 * machine's load affect all settings alike. Every other round reverses the order, so that the
 * background work left by one setting does not always slow down the same successor.
 */

import { quote } from '../../core/errors.ts';
import type { Cluster, Replication } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import { showProgress } from '../../terminal/progress.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import { CoreWorkload } from '../workload/core-workload.ts';
import { type PhaseReport, runLoad, runTransactions } from './phase.ts';
import type { BenchPlan } from './plan.ts';
import { storeOf } from './store.ts';

export const ROUND_COUNT = 21;

/**
 * Returns the benchmark plan for one round of a comparison. The operation count and the time limit
 * are divided evenly among the rounds.
 */
function planRound(plan: BenchPlan): BenchPlan {
  const { operationCount, secondsMax } = plan.workload;
  const workload = {
    ...plan.workload,
    operationCount: Math.ceil(operationCount / ROUND_COUNT),
    secondsMax: secondsMax === null ? null : secondsMax / ROUND_COUNT,
  };
  return { ...plan, workload };
}

/**
 * Runs a warm-up round and then the measured rounds of all settings.
 * @param isLoaded True if the cluster already has the records from an earlier comparison.
 * @returns the reports of the measured rounds, for each setting
 * @throws {InputError} if `isLoaded` is true but a bucket is empty
 */
export async function measureInRounds(
  plan: BenchPlan,
  settings: readonly Replication[],
  cluster: Cluster,
  isLoaded: boolean,
  terminal: Terminal,
): Promise<PhaseReport[][]> {
  const round = planRound(plan);
  const { operationCount } = round.workload;
  const total = { ...plan.workload, operationCount: operationCount * (ROUND_COUNT + 1) };
  const contestants = settings.map((replication) => {
    const { n, r, w } = replication;
    const name = `${plan.workload.table} ${n},${r},${w}`;
    const store = storeOf(cluster, plan, name, replication);
    const source = new CoreWorkload(total, cluster.config.seed);
    return { name, store, source, rounds: [] as PhaseReport[] };
  });
  for (const { name, store, source } of contestants) {
    if (!isLoaded) await runLoad(plan, source, store, terminal);
    else if ((await store.scan('user', 1)) === 0) {
      throw new InputError(
        `--no-load needs records in the bucket ${quote(name)}, but it is empty. Run the same comparison once without --no-load.`,
      );
    }
  }
  let doneCount = 0;
  const runCount = (ROUND_COUNT + 1) * settings.length;
  using _progress = showProgress('compare', runCount, () => doneCount);
  for (let index = 0; index <= ROUND_COUNT; index++) {
    const order = index % 2 === 0 ? contestants : contestants.toReversed();
    for (const { store, source, rounds } of order) {
      terminal.signal.throwIfAborted();
      const report = await runTransactions(round, source, store, terminal);
      // The first round is discarded, because it only warms up the JIT compiler.
      if (index > 0) rounds.push(report);
      doneCount++;
    }
  }
  return contestants.map(({ rounds }) => rounds);
}
