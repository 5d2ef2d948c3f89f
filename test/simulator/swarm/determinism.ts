/**
 * The determinism checker (I16). It runs a plan twice and compares the fingerprints of the two runs
 * at every step, so that a report can name the first step at which they diverged.
 */

import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import type { World } from '../../../lib/simulator/model-host/world/world.ts';
import { type RunHooks, runSeed, type SeedReport, type Violation } from './run-seed.ts';

/**
 * Runs a plan twice to check that it is deterministic. If the runs differ, the report has an `I16
 * determinism` violation with the first step at which they diverged.
 * @param onWorld Called with the world of each run before its first step.
 */
export function runSeedTwice(plan: Plan, onWorld?: (world: World) => void): SeedReport {
  const log = new StepLog(onWorld);
  const first = runSeed(plan, log.recording());
  const second = runSeed(plan, log.comparing());
  const step = log.differentStep;
  if (step === null && first.fingerprint === second.fingerprint) return first;
  const message = `two runs of the same plan diverged at step ${step ?? first.stepCount}, with the fingerprints ${first.fingerprint} and ${second.fingerprint}`;
  const violation: Violation = {
    checker: 'I16 determinism',
    message,
    step: step ?? first.stepCount,
    timeMs: log.differentMs,
    story: [],
  };
  return { ...first, violation };
}

/**
 * Records a hash of the run's history at each step, to find the first step at which a second run
 * diverges.
 */
class StepLog {
  /**
   * The first step at which the second run diverged, or `null` if it did not. `differentMs` is its
   * virtual time.
   */
  differentStep: number | null = null;
  differentMs = 0;
  private readonly digests: number[] = [];
  private world: World | null = null;
  private readonly onWorld: (world: World) => void;

  constructor(onWorld: (world: World) => void = () => {}) {
    this.onWorld = (world) => {
      this.world = world;
      onWorld(world);
    };
  }

  recording(): RunHooks {
    return {
      onWorld: this.onWorld,
      observer: { onStep: () => this.digests.push(this.digest) },
    };
  }

  comparing(): RunHooks {
    let step = 0;
    return {
      onWorld: this.onWorld,
      observer: {
        onStep: () => {
          if (this.digests[step] !== this.digest && this.differentStep === null) {
            this.differentStep = step;
            this.differentMs = this.world?.nowMs ?? 0;
          }
          step++;
        },
      },
    };
  }

  private get digest(): number {
    return this.world?.digest ?? 0;
  }
}
