/**
 * Advances virtual time for callers that use promises.
 *
 * A caller that awaits a request resumes in a microtask, which the world cannot see. The world
 * therefore pauses whenever a request completes, and callers get {@link CALLER_ROUNDS} rounds of
 * microtasks at the same virtual instant:
 *
 * 1. `await bucket.get('a')` completes at 3.2 ms, and the world pauses.
 * 2. The caller resumes, computes a value, and calls `bucket.put('b', …)`.
 * 3. The world continues, and the put starts at 3.2 ms.
 *
 * Invariant: before each step of the world, callers have reacted to everything that the previous
 * step completed. A run therefore depends on what callers do, but not on the speed of the machine.
 */
import { checkNumber } from '../../core/base/check.ts';
import { RingletError } from '../../core/errors.ts';
import type { World } from './world/world.ts';

/**
 * How many times the simulation yields to the microtask queue after a request completes, so that
 * callers can react. If a promise chain is longer, its next request starts slightly later in
 * virtual time, but still deterministically.
 */
const CALLER_ROUNDS = 128;

/**
 * How many times {@link VirtualTime.settle} yields to the microtask queue before it gives up on a
 * promise, once the cluster is idle or the time limit is reached.
 */
const LAST_ROUNDS = 10_000;

/** The maximum duration of virtual time that a call accepts, which is about 30 years. */
export const TIME_MS_MAX = 1e12;

const SETTLE_MS = 600_000;

/**
 * If nothing completes for this long, {@link VirtualTime.settle} lets callers run again, because a long promise
 * chain may not have sent its request yet. The interval then doubles, so that long sleeps stay cheap.
 */
const FIRST_SILENCE_MS = 1000;

/**
 * The clusters that are advancing time, with one entry for each waiting caller. The most recently
 * opened cluster runs first. A workload may advance a copy from `fork()`, and the original cluster
 * must stay paused meanwhile.
 */
const advancing: VirtualTime[] = [];

/** Resolves the next time that any cluster finishes advancing time for a caller. */
let stopped = Promise.withResolvers<void>();
let openedCount = 0;

export class VirtualTime {
  private readonly world: World;
  private readonly onPassed: () => void;
  /** The order in which this cluster was opened. Later clusters have higher numbers. */
  private readonly openingNumber = ++openedCount;
  /** True if a request or sleep has completed since callers last ran. */
  private hasCompletion = false;
  /**
   * How many times the simulation has yielded to the microtask queue since a caller last acted or a
   * request last completed.
   */
  private roundCount = 0;

  /**
   * @param onPassed Called each time the world pauses, before callers resume. It must call
   * {@link restartRounds}.
   */
  constructor(world: World, onPassed: () => void) {
    this.world = world;
    this.onPassed = onPassed;
  }

  /**
   * Records that a request or sleep has completed, so that the world pauses and lets its caller
   * resume.
   */
  recordCompletion(): void {
    this.hasCompletion = true;
  }

  /**
   * Resets the count of yields to the microtask queue, so that callers get their full allowance to
   * react to a new event.
   */
  restartRounds(): void {
    this.roundCount = 0;
  }

  /** Advances virtual time by `durationMs`. See `SimulatedCluster.run`. */
  async run(durationMs: number): Promise<void> {
    const endMs = this.world.nowMs + checkNumber('durationMs', durationMs, 0, TIME_MS_MAX);
    const isOver = () => this.world.nowMs >= endMs && !this.isBusy;
    await this.advance(endMs, isOver, () => this.hasCompletion);
  }

  /** Advances virtual time until the promise settles. See `SimulatedCluster.settle`. */
  async settle<T>(promise: Promise<T>, limitMs = SETTLE_MS): Promise<T> {
    const { world } = this;
    const state = { hasEnded: false };
    const ended = promise.finally(() => {
      state.hasEnded = true;
    });
    // The caller normally receives a rejection through the result. After a timeout nothing awaits
    // the promise, and an unhandled rejection would crash the process.
    ended.catch(() => {});
    const endMs = world.nowMs + checkNumber('limitMs', limitMs, 0, TIME_MS_MAX);
    const isLate = () => world.nowMs >= endMs && !this.isBusy;
    const isOver = () => state.hasEnded || isLate() || world.isAtRest;
    const isPause = () => this.hasCompletion || world.isAtRest;
    do {
      await this.advance(endMs, isOver, isPause, FIRST_SILENCE_MS);
      // A caller with a long promise chain may need more yields to the microtask queue before it
      // starts its next request.
      for (let round = 0; round < LAST_ROUNDS && !state.hasEnded; round++) {
        if (!(world.isAtRest || isLate())) break;
        await null;
      }
    } while (!isOver());
    if (state.hasEnded) return ended;
    if (world.isAtRest) {
      const problem = `settle(): the promise is still pending at ${world.nowMs} ms of virtual time, but the cluster is idle, so it is waiting for something outside the simulation`;
      const advice = "Await only this cluster's requests and sleep(), not real timers or I/O.";
      throw new RingletError('RINGLET_TIMEOUT', problem, { advice });
    }
    const problem = `settle(): the promise did not settle within ${limitMs} ms of virtual time`;
    const advice = 'Look for an endless retry loop, or increase `limitMs`.';
    throw new RingletError('RINGLET_TIMEOUT', problem, { advice });
  }

  /** Advances virtual time until the cluster is idle. See `SimulatedCluster.runUntilQuiet`. */
  async runUntilQuiet(limitMs = SETTLE_MS): Promise<void> {
    const { world } = this;
    const endMs = world.nowMs + checkNumber('limitMs', limitMs, 0, TIME_MS_MAX);
    const isOver = () => world.isAtRest || (world.nowMs >= endMs && !this.isBusy);
    await this.advance(endMs, isOver, () => this.hasCompletion || world.isAtRest);
    if (world.isAtRest) return;
    const problem = `runUntilQuiet(): the cluster did not become idle within ${limitMs} ms of virtual time`;
    const advice = 'Stop any loop that keeps sending requests or sleeping, or increase `limitMs`.';
    throw new RingletError('RINGLET_TIMEOUT', problem, { advice });
  }

  /** True if the world still has work that is due at the current virtual time. */
  private get isBusy(): boolean {
    return this.world.nextEventMs <= this.world.nowMs;
  }

  /**
   * Alternates between running callers' microtasks and running the world, up to `endMs`.
   * @param isOver Called after callers have run. It returns true to finish.
   * @param isPause Called after each step. It returns true to pause the world so that callers can
   * run.
   * @param firstSilenceMs The time without a pause after which callers run anyway.
   */
  private async advance(
    endMs: number,
    isOver: () => boolean,
    isPause: () => boolean,
    firstSilenceMs = Number.POSITIVE_INFINITY,
  ): Promise<void> {
    advancing.push(this);
    this.roundCount = 0;
    try {
      for (let silenceMs = firstSilenceMs; ; ) {
        while (this.roundCount++ < CALLER_ROUNDS) {
          await null;
          while (advancing.some(({ openingNumber }) => openingNumber > this.openingNumber)) {
            await stopped.promise;
            this.roundCount = 0;
          }
        }
        if (isOver()) return;
        this.hasCompletion = false;
        this.world.runUntil(Math.min(endMs, this.world.nowMs + silenceMs), isPause);
        silenceMs = this.hasCompletion ? firstSilenceMs : 2 * silenceMs;
        this.onPassed();
      }
    } finally {
      advancing.splice(advancing.indexOf(this), 1);
      stopped.resolve();
      stopped = Promise.withResolvers();
    }
  }
}
