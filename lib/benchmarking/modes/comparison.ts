/**
 * Measures several sessions in interleaved rounds, for `ringlet bench --compare` and `--against`.
 *
 * In each round, every target runs the same workload for a short time, so changes in the machine's
 * load affect all targets alike. Every other round reverses the order, so that the background work
 * left by one target does not always slow down the same successor.
 *
 * Invariant: the results contain only rounds that every target has completed, or only complete runs
 * if the comparison is sequential.
 */
import { showProgress } from '../../terminal/progress.ts';
import { varies } from '../options/compared-settings.ts';
import { arrivalsOf, type BenchPlan, hasCapacity } from '../plan/plan.ts';
import { type Bottleneck, Measurement, type PhaseReport } from '../run/measurement.ts';
import { failureOf, type Session } from '../run/session.ts';

export const ROUND_COUNT = 21;

/** Queues take longer rounds to reach a steady state. They decide the result with a capacity or several rates. */
const QUEUEING_ROUND_COUNT = 9;

/** A side that falls behind or overruns in this share of its rounds is measured again, without a break. */
const DOUBTFUL_SHARE = 1 / 2;

export function roundCountOf(plan: BenchPlan): number {
  const hasQueues = hasCapacity(plan) || varies(plan, 'target');
  return hasQueues ? QUEUEING_ROUND_COUNT : ROUND_COUNT;
}

/**
 * Returns true if each side runs without a break, and its rounds are consecutive periods of that run.
 * A break would empty the queues, which build up slowly near saturation. That would flatten the curve
 * of several rates, and hide the effect of random arrivals on modeled nodes or of recorded bursts. In
 * virtual time, there is no other load that rounds would have to even out.
 */
export function isSequential(plan: BenchPlan): boolean {
  if (varies(plan, 'target') || plan.requests !== null || plan.isSimulated) return true;
  return hasCapacity(plan) && plan.sides.some((side) => arrivalsOf(side) === 'poisson');
}

/**
 * Prepares each session, warms it up, and divides the plan's run evenly into rounds. It stops early
 * if the command is interrupted or a target fails.
 * @returns the measurement of each session, whose `parts` are its rounds
 */
export async function compareSessions(sessions: readonly Session[]): Promise<Measurement[]> {
  const { plan, signal } = sessions[0]!;
  const roundCount = roundCountOf(plan);
  const { operationCount, secondsMax } = plan.workload;
  const round = {
    count: Math.ceil(operationCount / roundCount),
    secondsMax: secondsMax && secondsMax / roundCount,
  };
  const totals = sessions.map(() => new Measurement());
  for (const session of sessions) {
    await session.prepare();
    if (signal.aborted || failureOf(sessions) !== null) return totals;
  }
  let doneCount = 0;
  using _progress = showProgress('compare', (roundCount + 1) * sessions.length, () => doneCount);
  for (const session of sessions) {
    // Without a warm-up period, one discarded round warms up the JIT compiler.
    if (plan.warmupSeconds > 0) await session.warmUp();
    else if (plan.requests === null && !plan.isSimulated) await session.measure(round);
    doneCount++;
  }
  if (isSequential(plan)) {
    for (const [index, session] of sessions.entries()) {
      const run = await session.measure({ partCount: roundCount });
      if (signal.aborted) break;
      totals[index] = run;
      doneCount += roundCount;
    }
    return totals;
  }
  const entries = [...sessions.entries()];
  const doubtCounts = sessions.map(() => 0);
  for (let number = 0; number < roundCount; number++) {
    const parts: Measurement[] = [];
    for (const [index, session] of number % 2 === 0 ? entries.toReversed() : entries) {
      const part = await session.measure(round);
      if (signal.aborted) return totals;
      parts[index] = part;
      if (part.backlogs.length > 0 || part.hasOverrun) doubtCounts[index]! += 1;
      doneCount++;
    }
    for (const [index, part] of parts.entries()) totals[index]!.merge(part);
  }
  for (const [index, session] of entries) {
    const { parts } = totals[index]!;
    if (doubtCounts[index]! >= DOUBTFUL_SHARE * roundCount) {
      // A round is too short to tell a backlog from a queue that is still reaching its usual length.
      const run = await session.measure({ partCount: roundCount });
      if (!signal.aborted) totals[index] = run;
    } else if (session.plan.targetPerSecond === null)
      totals[index]!.bottleneck = usualBottleneckOf(parts);
  }
  return totals;
}

function usualBottleneckOf(rounds: readonly PhaseReport[]): Bottleneck | null {
  const groups = Map.groupBy(rounds, ({ bottleneck }) => bottleneck);
  return [...groups].find(([, { length }]) => length > rounds.length / 2)?.[0] ?? null;
}
