/**
 * The state that the workloads and checkers of a run share, and a helper that advances virtual time
 * until a condition holds.
 */

import type { RecordKey } from '../../../core/base/address.ts';
import type { ItemLocation } from '../../../maps/contract/format/item.ts';
import type { FaultModel } from '../faults/fault-model.ts';
import type { LocatedKey } from '../plan/buckets.ts';
import type { Plan } from '../plan/plan.ts';
import type { World } from '../world/world.ts';
import type { Oracle } from './oracle.ts';

/** The objects that all workloads and checkers of a simulation run share. */
export interface SharedRun {
  readonly world: World;
  readonly plan: Plan;
  readonly keys: readonly LocatedKey[];
  readonly oracle: Oracle;
  /** The latest acknowledged write of each map item. */
  readonly acknowledgedItems: Map<RecordKey, ItemLocation & { readonly sequenceNumber: number }>;
  readonly model: FaultModel;
  /** Reports an invariant violation. The first violation ends the run. */
  readonly report: (checker: string, message: string) => void;
  /**
   * Increments the coverage counter `id` if `condition` is true, to show that the simulation
   * reaches a rare state.
   */
  readonly sometimes: (id: string, condition: boolean) => void;
  /** Returns true if a rare branch should be taken now. */
  readonly buggify: (site: string) => boolean;
  /** Returns true once a violation has been reported or the caller has asked to stop the run. */
  readonly isOver: () => boolean;
}

/**
 * The shared state of a run, plus the operations of the fault injector (the nemesis) that the
 * invariant checkers need.
 */
export interface CheckedRun extends SharedRun {
  /**
   * Restarts nodes that stopped after all faults were healed. A node stops this late if an fsync
   * starts before the faults are healed and fails afterward.
   * @returns `false` if every node was already running
   */
  readonly restartStopped: () => boolean;
  /**
   * Drives pending membership changes forward, as an administrator would.
   * @returns `true` once no change is in progress
   */
  readonly advanceRing: () => boolean;
}

/** The interval at which {@link waitFor} polls its condition, in milliseconds of virtual time. */
const POLL_MS = 50;

/**
 * Advances virtual time until `condition` holds.
 * @returns `false` if `durationMs` elapses or the run ends first
 */
export function waitFor(
  { world, isOver }: Pick<SharedRun, 'world' | 'isOver'>,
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
