/** A run as its parts see it, and the means by which they let its time pass. */
import type { FaultModel } from '../faults/fault-model.ts';
import type { LocatedKey } from '../plan/buckets.ts';
import type { Plan } from '../plan/plan.ts';
import type { World } from '../world/world.ts';
import type { Oracle } from './oracle.ts';

/** The objects that all parts of a run share. */
export interface SharedRun {
  readonly world: World;
  readonly plan: Plan;
  readonly keys: readonly LocatedKey[];
  readonly oracle: Oracle;
  readonly model: FaultModel;
  /** Reports a broken invariant. The first report ends the run. */
  readonly report: (checker: string, message: string) => void;
  /** Counts how often a rare state was reached: see `lib/sim/swarm/sometimes.ts`. */
  readonly sometimes: (id: string, condition: boolean) => void;
  /** True once something was reported, or the caller wants the run to stop. */
  readonly isOver: () => boolean;
}

/** A run as the invariants see it. */
export interface CheckedRun extends SharedRun {
  /**
   * Restarts nodes that stopped after all faults had ended, as one does whose sync began before and
   * failed after. @returns `false` if every node was running
   */
  readonly restartStopped: () => boolean;
  /** Does an administrator's part in ring changes. @returns `true` once no change is under way */
  readonly advanceRing: () => boolean;
}

/** Virtual milliseconds between two tests of a condition that a run waits for. */
const POLL_MS = 50;

/**
 * Lets time pass until a condition holds.
 *
 * @returns `false` if it does not hold within `durationMs`
 */
export function waitFor(
  { world, isOver }: SharedRun,
  durationMs: number,
  condition: () => boolean,
): boolean {
  const endMs = world.nowMs + durationMs;
  while (!condition()) {
    if (world.nowMs >= endMs || isOver()) return false;
    world.runUntil(Math.min(endMs, world.nowMs + POLL_MS), isOver);
  }
  return true;
}
