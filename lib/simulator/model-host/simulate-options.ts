/** The options of `simulate()`, and the failures that it reports. */
import type { Bucket } from '../../buckets/bucket.ts';
import type { BucketOptions } from '../../buckets/options.ts';
import type { Prng } from '../../core/base/prng.ts';
import type { FaultKind } from './plan/plan.ts';
import type { SimulatedCluster, SimulatedClusterOptions } from './simulated-cluster.ts';

/** One simulated user in a workload. By default, each session has its own client. */
export interface SimulatedSession {
  /** The number of this session, starting at 0. */
  readonly index: number;
  /** The seeded random number generator for this session. Use it instead of `Math.random()`. */
  readonly random: Prng;
  /** Opens a bucket as `cluster.bucket` does. Its requests go through this session's client. */
  bucket<T = Uint8Array>(name: string, options?: BucketOptions<T>): Bucket<T>;
  /** Returns a promise that resolves after this many milliseconds of virtual time. */
  sleep(durationMs: number): Promise<void>;
}

/** The second argument of a workload: the seed, a random number generator and the sessions. */
export interface SimulateScope {
  /** The seed of this run. */
  readonly seed: number;
  /** The seeded random number generator for choices that do not belong to a session. */
  readonly random: Prng;
  /** The simulated users. The `sessions` option sets how many there are. */
  readonly sessions: readonly SimulatedSession[];
}

/**
 * Options for {@link simulate}. If you omit `threads`, `scheduler` or `syncMs`, each seed picks its
 * own random value.
 */
export interface SimulateOptions<Result = void> extends Omit<SimulatedClusterOptions, 'seed'> {
  /** The number of consecutive seeds to run. */
  readonly seeds: number;
  /** The first seed to run. @default 0 */
  readonly from?: number | undefined;
  /** The number of simulated users that the workload receives in `scope.sessions`. @default 3 */
  readonly sessions?: number | undefined;
  /**
   * The kinds of faults to inject in every run. Pass `[]` for none.
   *
   * @default a random subset for each seed
   */
  readonly faults?: readonly FaultKind[] | undefined;
  /**
   * The number of faults injected per second of virtual time.
   *
   * @default 1 to 32, depending on the seed
   */
  readonly faultsPerSecond?: number | undefined;
  /**
   * Injects only these of a seed's faults, which are numbered from 1. Faults of single messages, such as loss,
   * have no numbers. {@link ShrunkFailure.options} sets this option.
   *
   * @default all faults
   */
  readonly faultNumbers?: readonly number[] | undefined;
  /**
   * What to shrink after the first failure, which runs the workload and the check up to 100 more times. `all`
   * also lowers the number of sessions, so the workload must work with any number.
   *
   * @default 'faults'
   */
  readonly shrink?: 'faults' | 'all' | 'none' | undefined;
  /**
   * Whether to also check Ringlet's own guarantees, for example that no acknowledged write is lost
   * and that no overwritten value reappears.
   *
   * @default true
   */
  readonly oracle?: boolean | undefined;
  /** Whether to stop after the first seed that fails. @default true */
  readonly stopAtFirst?: boolean | undefined;
  /**
   * The timeout for each phase of a run (the workload, the recovery after it, and the check), in
   * milliseconds of virtual time.
   *
   * @default 600000
   */
  readonly limitMs?: number | undefined;
  /**
   * Called after each seed with its failure, or with `null` if it passed. The return value is
   * awaited, so a web page can use it to render progress.
   */
  readonly onSeed?: ((seed: number, failure: SimulateFailure | null) => unknown) | undefined;
  /**
   * Runs your application's requests while faults are injected. Its return value is passed to
   * `check`.
   *
   * Requests can fail because of the faults, so catch their errors. If the workload throws, the
   * seed fails.
   */
  readonly workload: (cluster: SimulatedCluster, scope: SimulateScope) => Promise<Result> | Result;
  /**
   * Verifies the final state, and throws if it is wrong. It runs after all faults have ended and
   * the replicas have converged.
   */
  readonly check?:
    | ((cluster: SimulatedCluster, result: Result) => Promise<void> | void)
    | undefined;
}

/** Describes a seed that failed. Pass it to {@link describeFailure} to print it. */
export interface SimulateFailure {
  /** The seed that failed. To rerun only this seed, set `from` to it and `seeds` to 1. */
  readonly seed: number;
  /**
   * The phase in which the run failed.
   *
   * - `workload` or `check`: that callback threw an error or timed out.
   * - `rest`: the replicas did not converge in time.
   * - `node`: a node stopped without an injected fault, which is a bug in Ringlet.
   * - `oracle`: one of Ringlet's guarantees was violated, which is a bug in Ringlet.
   */
  readonly phase: 'workload' | 'rest' | 'check' | 'node' | 'oracle';
  /** The simulation step at which the run failed. */
  readonly step: number;
  /** The virtual time at which the run failed, in milliseconds since its start. */
  readonly timeMs: number;
  /** The error that was thrown, or an error that describes the violated guarantee. */
  readonly error: unknown;
  /**
   * The timeline of reads and writes of the affected key, one event per line. It is empty unless
   * `phase` is `oracle`.
   */
  readonly story: readonly string[];
  /** A hash of everything that happened in the run. Identical runs have the same fingerprint. */
  readonly fingerprint: string;
  /**
   * True if a second run of the seed had the same fingerprint. False means that the workload or the
   * check is not deterministic: it depends on something other than the seed.
   */
  readonly isReproducible: boolean;
  /** The smallest run that fails in the same way. Only the first failure has it, and only if it is reproducible. */
  readonly shrunk?: ShrunkFailure;
}

/** A failure with the fewest faults and sessions. */
export interface ShrunkFailure {
  /** The options that repeat it, together with your own. */
  readonly options: {
    readonly from: number;
    readonly seeds: 1;
    readonly sessions: number;
    readonly faults: readonly FaultKind[];
    readonly faultNumbers: readonly number[];
  };
  /** The lines of its story: the faults in order, the requests that failed, and the problem. */
  readonly story: readonly string[];
}
