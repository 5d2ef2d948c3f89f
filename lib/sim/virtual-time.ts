/**
 * Lets virtual time pass while callers use promises.
 *
 * A caller that awaits a request goes on in a microtask, which the world knows nothing of. So
 * whenever a request ends the world stops, and callers get {@link CALLER_ROUNDS} rounds of
 * microtasks at that same instant of virtual time:
 *
 * 1. `await bucket.get('a')` ends at 3.2 ms. The world stops.
 * 2. The caller goes on, computes, and calls `bucket.put('b', …)`.
 * 3. The world runs on, and the put begins at 3.2 ms.
 *
 * Invariant: between two steps of the world callers have had their say about all that the first one
 * ended. So a run depends on what callers do, and not on how fast the machine is.
 */
import { checkNumber } from '../core/base/check.ts';
import { RingletError } from '../core/errors.ts';
import type { World } from './world/world.ts';

/**
 * Rounds of microtasks that callers get after a request has ended: the longest chain of promises
 * from there to their next request. A longer chain goes on a little later in virtual time, the same
 * in each run.
 */
const CALLER_ROUNDS = 64;

/**
 * Rounds after which {@link VirtualTime.settle} gives up on a promise that nothing in the cluster
 * will wake.
 */
const LAST_ROUNDS = 10_000;

/** 30 years. */
export const TIME_MS_MAX = 1e12;

const SETTLE_MS = 600_000;

/**
 * Clusters in which time is to pass, each once for every caller that waits. The cluster that was
 * opened last goes first: a workload may wait for time to pass in a fork, and its own cluster must
 * not run on meanwhile.
 */
const advancing: VirtualTime[] = [];

/** Resolves when a caller in one of them has waited long enough. */
let stopped = Promise.withResolvers<void>();
let openedCount = 0;

export class VirtualTime {
  private readonly world: World;
  private readonly onPassed: () => void;
  /** Greater than that of all clusters opened before. */
  private readonly openingNumber = ++openedCount;
  /** A request has ended since callers last had their say. */
  private hasCompletion = false;
  /** Rounds that callers have had since something was done or ended. */
  private roundCount = 0;

  /**
   * @param onPassed Called when the world has stopped, before callers go on. Must call
   * {@link restartRounds}.
   */
  constructor(world: World, onPassed: () => void) {
    this.world = world;
    this.onPassed = onPassed;
  }

  /** Something has ended that a caller awaits. */
  recordCompletion(): void {
    this.hasCompletion = true;
  }

  /** Callers get all their rounds again, because something has happened to which they may react. */
  restartRounds(): void {
    this.roundCount = 0;
  }

  /** See `SimulatedCluster.run`. */
  async run(durationMs: number): Promise<void> {
    const endMs = this.world.nowMs + checkNumber('durationMs', durationMs, 0, TIME_MS_MAX);
    const isOver = () => this.world.nowMs >= endMs && !this.isBusy;
    await this.advance(endMs, isOver, () => this.hasCompletion);
  }

  /** See `SimulatedCluster.settle`. */
  async settle<T>(promise: Promise<T>, limitMs = SETTLE_MS): Promise<T> {
    const { world } = this;
    const state = { hasEnded: false };
    const ended = promise.finally(() => {
      state.hasEnded = true;
    });
    // A rejection reaches the caller that awaits the result. If time runs out nobody does, and it
    // must not end the process.
    ended.catch(() => {});
    const endMs = world.nowMs + checkNumber('limitMs', limitMs, 0, TIME_MS_MAX);
    const isLate = () => world.nowMs >= endMs && !this.isBusy;
    const isOver = () => state.hasEnded || isLate() || world.isAtRest;
    do {
      await this.advance(endMs, isOver, () => this.hasCompletion || world.isAtRest);
      // A caller with much to compute may begin its next request only now.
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

  /** See `SimulatedCluster.runUntilQuiet`. */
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

  /** Something is left to do at the present time. */
  private get isBusy(): boolean {
    return this.world.nextEventMs <= this.world.nowMs;
  }

  /**
   * @param isOver Asked when callers have had their say: ends the wait.
   * @param isPause Asked after each step: stops the world so that callers can go on.
   */
  private async advance(
    endMs: number,
    isOver: () => boolean,
    isPause: () => boolean,
  ): Promise<void> {
    advancing.push(this);
    this.roundCount = 0;
    try {
      for (;;) {
        while (this.roundCount++ < CALLER_ROUNDS) {
          await null;
          while (advancing.some(({ openingNumber }) => openingNumber > this.openingNumber)) {
            await stopped.promise;
            this.roundCount = 0;
          }
        }
        if (isOver()) return;
        this.hasCompletion = false;
        this.world.runUntil(endMs, isPause);
        this.onPassed();
      }
    } finally {
      advancing.splice(advancing.indexOf(this), 1);
      stopped.resolve();
      stopped = Promise.withResolvers();
    }
  }
}
