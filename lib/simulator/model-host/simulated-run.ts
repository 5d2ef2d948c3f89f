/** One run of `simulate`: the workload under faults, the recovery, and the check. */
import { runIsolated } from '../../core/base/async-context.ts';
import { checkBoolean, checkInteger, checkNumber } from '../../core/base/check.ts';
import { Prng } from '../../core/base/prng.ts';
import { resolveConfig } from '../../core/config/resolve-config.ts';
import type { LinkSettings } from '../../core/network/rules.ts';
import type { StoryRow } from '../shared/story.ts';
import { drawPlan } from './plan/draw-plan.ts';
import type { FaultKind, Plan } from './plan/plan.ts';
import { RandomFaults } from './random-faults.ts';
import { RequestChecker } from './request-checker.ts';
import type { SimulatedSession, SimulateFailure, SimulateOptions } from './simulate-options.ts';
import { SimulatedCluster, type SimulatedClusterOptions } from './simulated-cluster.ts';
import { schedulerOf } from './world/planned-scheduler.ts';

/** The default link settings. They add a little latency, so that requests overlap. */
const defaultLinks: Partial<LinkSettings> = Object.freeze({
  latencyMs: 0.5,
  jitterMs: 1,
  jitterDistribution: 'exponential',
});

const SESSION_COUNT_MAX = 1024;
const LIMIT_MS_MAX = 1e12;

/** The reason why a run failed. */
interface Finding {
  readonly phase: SimulateFailure['phase'];
  readonly error: unknown;
  readonly step?: number;
  readonly timeMs?: number;
  readonly story?: readonly string[];
}

/** Runs the user's workload and check for one seed. */
export class SeedRun<Result> {
  readonly cluster: SimulatedCluster;
  readonly plan: Plan;
  /** The numbers of the faults that were injected, and their descriptions. */
  readonly faultNumbers = new Set<number>();
  readonly faultRows: StoryRow[] = [];
  private readonly options: SimulateOptions<Result>;
  private readonly seed: number;
  private readonly limitMs: number;
  readonly sessions: readonly SimulatedSession[];
  private readonly requestChecker: RequestChecker | null;
  private faults: RandomFaults | null = null;
  /**
   * Describes the first time that a node opened another node's store or wrongly rejected its own.
   */
  private wrongOpen: string | null = null;

  constructor(options: SimulateOptions<Result>, seed: number) {
    const { sessions = 3, oracle = true, limitMs = 600_000 } = options;
    checkInteger('sessions', sessions, 1, SESSION_COUNT_MAX);
    this.limitMs = checkNumber('limitMs', limitMs, 1, LIMIT_MS_MAX);
    this.options = options;
    this.seed = seed;
    this.requestChecker = checkBoolean('oracle', oracle) ? new RequestChecker() : null;
    const plan = planOf(options, seed);
    this.plan = plan;
    const { clients = sessions } = options;
    this.cluster = SimulatedCluster.openWith(
      { ...clusterOptionsOf(options, plan), clients },
      { watch: this.requestChecker, createFaults: () => this.createFaults(plan) },
    );
    const random = new Prng(seed).split('workload');
    this.sessions = Array.from({ length: sessions }, (_, index) => ({
      ...this.cluster.client(index % clients),
      index,
      random: random.split(`session ${index}`),
      sleep: (durationMs) => this.cluster.sleep(durationMs),
    }));
  }

  /** The number of faults of each kind that were injected. */
  get faultCounts(): ReadonlyMap<FaultKind, number> {
    return this.faults?.counts ?? new Map();
  }

  /**
   * Creates the fault source for a simulated cluster. The first call is for the run itself. Later
   * calls are for copies that the workload makes with `fork()`, whose faults are neither counted
   * nor checked.
   */
  private createFaults(plan: Plan): RandomFaults {
    const { links = defaultLinks, faultNumbers } = this.options;
    const isFork = this.faults !== null;
    const requestChecker = isFork ? null : this.requestChecker;
    const faults = new RandomFaults({
      plan,
      links,
      isSelected: (number) => {
        const isSelected = faultNumbers?.includes(number) ?? true;
        if (isSelected && !isFork) this.faultNumbers.add(number);
        return isSelected;
      },
      log: (line) => {
        if (!isFork)
          this.faultRows.push({ atMs: this.cluster.nowMs, text: line.replace('nemesis: ', '') });
      },
      onWorld: (world, model) => requestChecker?.attach(world, model),
      onModelExceeded: (partition) => requestChecker?.onModelExceeded(partition),
      onRollback: () => requestChecker?.onRollback(),
      onWrongOpen: (message) => {
        if (!isFork) this.wrongOpen ??= message;
      },
    });
    this.faults ??= faults;
    return faults;
  }

  async execute(): Promise<SimulateFailure | null> {
    const finding = this.findingOf(await this.play());
    if (finding === null) return null;
    const { step: stepNow, nowMs, fingerprint } = this.cluster;
    const { phase, error, step = stepNow, timeMs = nowMs, story = [] } = finding;
    const { seed } = this;
    return { seed, phase, step, timeMs, error, story, fingerprint, isReproducible: true };
  }

  private async play(): Promise<Finding | null> {
    const { cluster, seed, sessions, limitMs } = this;
    const { workload, check } = this.options;
    const random = new Prng(seed).split('workload');
    let phase: Finding['phase'] = 'workload';
    try {
      cluster.startFaults();
      const result = await this.settle(() => workload(cluster, { seed, random, sessions }));
      phase = 'rest';
      cluster.healFaults();
      await cluster.runUntilQuiet(limitMs);
      await cluster.repair();
      phase = 'check';
      await this.settle(() => check?.(cluster, result));
      await cluster.runUntilQuiet(limitMs);
      this.requestChecker?.checkAtRest();
      return null;
    } catch (error) {
      return { phase, error };
    }
  }

  private settle<T>(act: () => Promise<T> | T): Promise<T> {
    return this.cluster.settle(
      runIsolated(async () => act()),
      this.limitMs,
    );
  }

  /**
   * Chooses the failure to report. A bug in Ringlet takes precedence, because it may have caused
   * the error in the workload or check.
   */
  private findingOf(finding: Finding | null): Finding | null {
    const { requestChecker, wrongOpen } = this;
    const [violation] = requestChecker?.violations ?? [];
    if (violation !== undefined) {
      const { checker, message, ...where } = violation;
      return { phase: 'oracle', error: new Error(`${checker}: ${message}`), ...where };
    }
    const [failure] = this.cluster.failures;
    if (failure !== undefined) return { phase: 'node', error: failure.error };
    if (wrongOpen !== null) return { phase: 'oracle', error: new Error(wrongOpen) };
    return finding;
  }
}

/** Generates the plan of a seed, in which the user's cluster options override the random ones. */
function planOf<Result>(options: SimulateOptions<Result>, seed: number): Plan {
  const { nodes, replication, durability, syncMs, faults, faultsPerSecond } = options;
  const config = resolveConfig(
    {
      ...(nodes !== undefined && { nodes }),
      zones: options.zones,
      ...(replication !== undefined && { replication }),
      ...(durability !== undefined && { durability }),
    },
    { coreCount: 1, randomSeed: 0 },
  );
  return drawPlan(seed, {
    ...config.replication,
    nodes: config.nodes.length,
    zones: typeof options.zones === 'object' ? options.zones.length : (options.zones ?? 0),
    durability: config.durability === 'full' ? 'full' : 'normal',
    resize: false,
    isWithinModel: true,
    ...(syncMs !== undefined && { syncMs }),
    ...(faults !== undefined && { faults }),
    ...(faultsPerSecond !== undefined && { faultsPerSecond }),
  });
}

/** Returns the options for the simulated cluster, which exclude those that only `simulate` uses. */
function clusterOptionsOf<Result>(
  options: SimulateOptions<Result>,
  plan: Plan,
): SimulatedClusterOptions {
  const {
    seeds: _seeds,
    from: _from,
    stopAtFirst: _stopAtFirst,
    onSeed: _onSeed,
    ...run
  } = options;
  const { sessions: _sessions, oracle: _oracle, limitMs: _limitMs, ...rest } = run;
  const {
    faults: _faults,
    faultsPerSecond: _faultsPerSecond,
    faultNumbers: _faultNumbers,
    shrink: _shrink,
    ...own
  } = rest;
  const { workload: _workload, check: _check, ...cluster } = own;
  const { seed, threads, syncMs } = plan;
  return { threads, syncMs, scheduler: schedulerOf(plan), ...cluster, seed };
}
