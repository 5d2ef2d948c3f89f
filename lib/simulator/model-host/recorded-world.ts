/**
 * Record and replay for a world. Every external action is logged with the step and time at which it
 * occurred. To fork a simulated cluster, a new world with the same options replays these actions at
 * the same instants, and so reaches the same state.
 *
 * Invariant: if the world is changed only through {@link RecordedWorld.act}, a replay has the same
 * fingerprint.
 */
import { assert } from '../../core/base/assert.ts';
import { Prng } from '../../core/base/prng.ts';
import { RingletError } from '../../core/errors.ts';
import type { DiskImage } from '../shared/disk/disk.ts';
import type { World, WorldObserver } from './world/world.ts';

/**
 * A source of automatically injected faults. Each simulated cluster, including each copy (fork) of
 * one, has its own.
 */
export interface FaultSource {
  /**
   * The observer that must be registered with the simulation, so that the fault source receives its
   * events.
   */
  readonly observer: WorldObserver;
  /**
   * Connects the fault source to its simulation. It is called once, after the simulation is
   * created.
   */
  attach(world: World): void;
  start(): void;
  /** Stops injecting faults and heals those that are active. */
  heal(): void;
}

/**
 * What a recorded action operates on: a simulation, plus the state that actions share, such as a
 * disk snapshot that a later action restores.
 */
export interface ActionTarget {
  readonly world: World;
  /** The source of random choices in actions, such as which record to corrupt. */
  readonly random: Prng;
  /**
   * The disk snapshots of this simulation. The keys are handle objects that it shares with its
   * copies (forks).
   */
  readonly images: Map<object, DiskImage>;
  /**
   * The abort controllers of this simulation's requests. The keys are handle objects that it shares
   * with its copies (forks).
   */
  readonly aborts: Map<object, AbortController>;
  readonly faults: FaultSource | null;
}

/**
 * A change that a caller makes to a simulation, such as a request or a fault. It is replayed in
 * each copy (fork) of the simulation, so it must access all state through its `target` argument.
 */
type Action<Result> = (target: ActionTarget) => Result;

/** The step and virtual time at which an action occurred. */
interface Instant {
  readonly step: number;
  readonly timeMs: number;
  /** True if the simulation had no more work due at that virtual time. */
  readonly isComplete: boolean;
}

interface LoggedAction {
  readonly instant: Instant;
  readonly action: Action<unknown>;
}

/**
 * The maximum number of recorded actions, which bounds memory use. A simulation that exceeds it
 * cannot be copied by replay (forked).
 */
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
   * @param onActed Called after each external change to the simulation.
   * @param isEndless If true, changes are not recorded, so the simulation cannot be copied by
   * replay (forked).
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
