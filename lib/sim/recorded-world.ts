/**
 * A world with a record of everything that was done to it from outside, and when. That is how a
 * simulated cluster is forked: a new world with the same options has the same done to it at the
 * same instants, and so comes to the same state.
 *
 * Invariant: as long as the world is changed only through {@link RecordedWorld.act}, a replay has
 * the same fingerprint.
 */
import { assert } from '../core/base/assert.ts';
import { Prng } from '../core/base/prng.ts';
import { RingletError } from '../core/errors.ts';
import type { DiskImage } from './disk/disk.ts';
import type { World, WorldObserver } from './world/world.ts';

/** Faults that come by themselves. Each world, and so each fork, has a source of its own. */
export interface FaultSource {
  /** Must be given to the world. */
  readonly observer: WorldObserver;
  /** Called once, when the world has been made. */
  attach(world: World): void;
  start(): void;
  /** Ends all its faults. */
  heal(): void;
}

/**
 * A world, and what earlier actions have left for later ones, such as an image of a disk that is
 * put back later.
 */
export interface ActionTarget {
  readonly world: World;
  /** Decides what is random in an action, such as which record is damaged. */
  readonly random: Prng;
  /** Images of disks. The keys are the same objects in all worlds. */
  readonly images: Map<object, DiskImage>;
  /** Controllers that abort requests. The keys are the same objects in all worlds. */
  readonly aborts: Map<object, AbortController>;
  readonly faults: FaultSource | null;
}

/**
 * A change to a world. It is called again for each fork, so it must take everything that belongs to
 * the world from its target.
 */
type Action<Result> = (target: ActionTarget) => Result;

/** Where in a run an action came: after a step, and at a time. */
interface Instant {
  readonly step: number;
  readonly timeMs: number;
  /** The world had nothing left to do at that time. */
  readonly isComplete: boolean;
}

interface LoggedAction {
  readonly instant: Instant;
  readonly action: Action<unknown>;
}

/** More actions take too much memory: then the world cannot be forked. */
const ENTRY_COUNT_MAX = 1_000_000;

/**
 * A {@link World} with a log of every change made to it from outside. Replaying the log into a new
 * world is how a simulated cluster is forked.
 */
export class RecordedWorld {
  /** The world, and the state that earlier actions left for later ones. */
  readonly target: ActionTarget;
  private readonly onActed: () => void;
  private readonly entryCountMax: number;
  private readonly entries: LoggedAction[] = [];
  private actionCount = 0;

  /**
   * @param onActed Called after each action.
   * @param isEndless Actions are not recorded, and the world cannot be forked.
   */
  constructor(world: World, faults: FaultSource | null, onActed: () => void, isEndless = false) {
    this.entryCountMax = isEndless ? 0 : ENTRY_COUNT_MAX;
    this.onActed = onActed;
    const random = new Prng(world.config.seed).split('by hand');
    this.target = { world, random, images: new Map(), aborts: new Map(), faults };
  }

  /** The world that is being recorded. */
  get world(): World {
    return this.target.world;
  }

  /**
   * Applies an action to the world and records it. An action that throws must not change anything.
   */
  act<Result>(action: Action<Result>): Result {
    const instant = this.instant;
    const result = action(this.target);
    this.actionCount++;
    if (this.entries.length < this.entryCountMax) this.entries.push({ instant, action });
    this.onActed();
    return result;
  }

  /**
   * Replays all recorded actions into a new world, up to the current virtual time.
   *
   * @throws {RingletError} RINGLET_OVERLOADED if there were more actions than can be recorded
   */
  replayInto(other: RecordedWorld): void {
    if (this.actionCount > this.entries.length) {
      const problem = `fork(): the cluster has received ${this.actionCount} calls, but at most ${this.entryCountMax} can be replayed`;
      throw new RingletError('RINGLET_OVERLOADED', problem, { advice: 'Fork earlier in the run.' });
    }
    for (const { instant, action } of this.entries) {
      other.advance(instant);
      other.act(action);
    }
    other.advance(this.instant);
    const isEqual = other.world.fingerprint === this.world.fingerprint;
    assert(
      isEqual,
      'a fork has the same fingerprint as its origin, unless `cluster.world` was changed directly',
    );
  }

  private get instant(): Instant {
    const { stepCount, nowMs, nextEventMs } = this.world;
    return { step: stepCount, timeMs: nowMs, isComplete: nextEventMs > nowMs };
  }

  private advance({ step, timeMs, isComplete }: Instant): void {
    const { world } = this;
    if (isComplete) world.runUntil(timeMs);
    else world.runUntil(timeMs, () => world.stepCount >= step);
    assert(world.stepCount === step && world.nowMs === timeMs, 'a replay comes by every instant');
  }
}
