/**
 * A workload on one target. Every mode of the benchmark prepares a session for each side, and then
 * measures it one or more times: once, in rounds, at several rates, or during a timeline.
 */
import type { EventLoopUtilization } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';
import { Prng } from '../../core/base/prng.ts';
import { asSentence, messageOf } from '../../core/errors.ts';
import { plural } from '../../terminal/output.ts';
import { type BenchPlan, capacityOf, hasOwnHost } from '../plan/plan.ts';
import { operationKinds, type WorkloadSettings } from '../plan/ycsb/settings.ts';
import type { Target } from '../targets/target.ts';
import { WriteTracker } from '../workloads/consistency/write-tracker.ts';
import { simulation } from '../workloads/current-simulation.ts';
import { moduleOf, type RunningWorkload } from '../workloads/module/load.ts';
import { setNodeCapacity } from '../workloads/probes/node-load.ts';
import type { Task } from '../workloads/task.ts';
import { CoreWorkload } from '../workloads/ycsb/core-workload.ts';
import { type ClusterSample, Measurement, type PhaseReport, sampleCluster } from './measurement.ts';
import { runPhase } from './phase.ts';
import type { Phase } from './phase-load.ts';
import { Replay } from './replay.ts';
import type { StepRecorder, Verdict } from './step-recorder.ts';
import { WorkSampler } from './work-sampler.ts';
import { YcsbTasks } from './ycsb-tasks.ts';

/** The number of periods into which a run is divided to measure its noise. */
export const PART_COUNT = 10;

/** The operations in flight may use this share of the heap. Each is assumed to need this much besides its value. */
const IN_FLIGHT_MEMORY = { heapShare: 1 / 4, bytesEach: 4096 } as const;

/** An operation on another store is late after Ringlet's default request timeout. */
const OTHER_TIMEOUT_MS = 5000;

/** An open loop samples its load this many times, to find the bottleneck of the time in which it fell behind. */
const SAMPLING = { count: 64, msMin: 200 } as const;

/** The heap that a simulation assumes, so that its results do not depend on the machine. */
const SIMULATED_HEAP_BYTES = 2 ** 32;

/** The counters of the benchmark's own thread, and of a cluster, at a time of a phase. */
interface LoadSample {
  readonly atMs: number;
  readonly thread: EventLoopUtilization;
  readonly cluster: ClusterSample | undefined;
}

/** The record of a measured phase, which the run hands to the verdicts. */
export interface Evidence {
  readonly phase: Phase;
  readonly target: Target;
  readonly measurement: Measurement;
  /** The samples in the order of their times, from the start to the end of the phase. */
  readonly samples: readonly LoadSample[];
}

/** The verdicts that a run needs while it continues. Its caller supplies them, because they are a later stage. */
export interface Judge {
  /** Adds the verdicts on a phase to its measurement. */
  phase(evidence: Evidence): void;
  slo(recorder: StepRecorder, run: PhaseReport, errorShareMax: number | null): Verdict;
}

/** Returns the number of operations in flight that an open loop has memory for. */
function inFlightCountMaxOf({ workload, requests }: BenchPlan): number {
  const heapBytes = simulation ? SIMULATED_HEAP_BYTES : getHeapStatistics().heap_size_limit;
  const valueBytes = requests?.file.meanSize || workload.fieldCount * workload.fieldLengthMax;
  return Math.ceil(
    (IN_FLIGHT_MEMORY.heapShare * heapBytes) / (IN_FLIGHT_MEMORY.bytesEach + valueBytes),
  );
}

/**
 * Returns a session for each target. All of them stop if one target fails.
 * @param seed The seed of the workload, which is the same for all targets.
 */
export function createSessions(
  plan: BenchPlan,
  targets: readonly Target[],
  seed: number,
  signal: AbortSignal,
  judge: Judge,
): Session[] {
  const stopped = AbortSignal.any([signal, ...targets.flatMap(({ failed }) => failed ?? [])]);
  return targets.map((target) => new Session(target.plan ?? plan, target, seed, stopped, judge));
}

/** Returns a sentence that says which target stopped or did not load its records, or `null`. */
export function failureOf(sessions: readonly Session[]): string | null {
  for (const { target, load } of sessions) {
    const { label, failed } = target;
    if (failed?.aborted) return asSentence(`${label} failed: ${messageOf(failed.reason)}`);
    if (load === null || load.errors === 0) continue;
    const codes = Object.keys(load.errorsByCode).join(', ');
    return `${label} failed to load ${plural(load.errors, 'record')} (${codes}). Try fewer or smaller records, or fewer --clients.`;
  }
  return null;
}

export class Session {
  readonly plan: BenchPlan;
  readonly target: Target;
  readonly signal: AbortSignal;
  /** The number of clients in a closed loop. */
  readonly clients: number;
  /** The limit on operations in flight in an open loop. */
  readonly inFlightCountMax: number;
  /** The tasks of a YCSB workload or of recorded requests, or `null` for a workload module. */
  readonly ycsb: YcsbTasks | null = null;
  load: PhaseReport | null = null;
  warmup: PhaseReport | null = null;
  /** All operations after the warm-up, which decide whether the results are valid. */
  measured: Measurement = new Measurement();
  private readonly seed: number;
  readonly judge: Judge;
  private readonly arrivalRandom: Prng | null;
  private readonly replay: Replay | null = null;
  module: RunningWorkload | null = null;
  private nodeCapacity: number | null = null;

  constructor(plan: BenchPlan, target: Target, seed: number, signal: AbortSignal, judge: Judge) {
    this.judge = judge;
    this.plan = plan;
    this.target = target;
    this.seed = seed;
    this.signal = signal;
    this.arrivalRandom = plan.arrivals === 'poisson' ? new Prng(seed).split('arrivals') : null;
    const { clientsPerNode, workload } = plan;
    this.clients =
      clientsPerNode && target.cluster ? clientsPerNode * target.cluster.nodes : plan.clients;
    this.inFlightCountMax = plan.limitsInFlight ? plan.clients : inFlightCountMaxOf(plan);
    if (plan.module !== null) return;
    this.replay = plan.requests && new Replay(plan.requests, seed);
    // A timeline ends with a loss check, which needs the history of every loaded record.
    const keptCount = plan.requests?.file.keyCount ?? (plan.events ? workload.insertCount : 0);
    const tracker = new WriteTracker(keptCount);
    this.ycsb = new YcsbTasks(
      this.replay ?? new CoreWorkload(workload, seed),
      target.store,
      tracker,
    );
  }

  /** Loads the records or runs the module's setup. The target rate and the capacity do not apply. */
  async prepare(): Promise<void> {
    const { plan, target, seed, signal, ycsb } = this;
    const { isLoaded = false } = target;
    const count = plan.workload.insertCount;
    if (ycsb === null) {
      this.module = await moduleOf(plan).start(target.ringlet!, {
        seed,
        records: count,
        isLoaded,
        hasTrials: plan.executions === null,
        signal,
      });
    } else if (!isLoaded && count > 0) {
      const phase = {
        label: 'load',
        clients: plan.clients,
        targetPerSecond: null,
        count,
        secondsMax: null,
      };
      this.load = (await runPhase(phase, () => ycsb.nextLoad(signal), signal)).report();
    }
  }

  /** Runs the workload for the plan's warm-up period, to warm up the JIT compiler and the caches. */
  async warmUp(): Promise<void> {
    const secondsMax = this.plan.warmupSeconds;
    if (secondsMax === 0 || this.signal.aborted) return;
    const phase = { label: 'warm-up', count: Number.POSITIVE_INFINITY, secondsMax };
    this.warmup = (await this.measure(phase)).report();
    this.measured = new Measurement();
  }

  /**
   * Runs the workload, continuing its sequence of operations.
   * @param changes The differences from the load and the length of the plan.
   */
  async measure(changes: Partial<Phase> = {}): Promise<Measurement> {
    const { plan, target, replay, signal, arrivalRandom } = this;
    const { operationCount: count, secondsMax } = plan.workload;
    const { targetPerSecond = plan.targetPerSecond } = changes;
    const phase: Phase = {
      label: 'run',
      clients: targetPerSecond === null ? this.clients : this.inFlightCountMax,
      targetPerSecond,
      arrivalRandom,
      burstCount: plan.arrivals === 'bursts' ? this.clients : 1,
      count,
      secondsMax,
      timeoutMs: target.ringlet?.config.requestTimeoutMs ?? OTHER_TIMEOUT_MS,
      isRemote: !target.isInProcess,
      ...(await replay?.beginPhase(changes.secondsMax ?? secondsMax!)),
      ...changes,
    };
    const tasks = this.ycsb ?? this.module!;
    const { ringlet } = target;
    await this.setCapacity(capacityOf(plan));
    const startMs = performance.now();
    const sample = async (): Promise<LoadSample> => ({
      atMs: performance.now() - startMs,
      thread: performance.eventLoopUtilization(),
      cluster: ringlet && (await sampleCluster(ringlet)),
    });
    const samples = [await sample()];
    const sampler = ringlet && !hasOwnHost(plan) ? new WorkSampler() : undefined;
    const nextTask = (nowMs: number) => sampler?.select(tasks.next(), nowMs) ?? tasks.next();
    const seconds = phase.secondsMax ?? phase.count / (targetPerSecond ?? 1);
    const timer =
      targetPerSecond === null
        ? undefined
        : setInterval(
            () =>
              void sample().then(
                (one) => samples.push(one),
                () => {},
              ),
            Math.max(SAMPLING.msMin, Math.min(2 ** 30, (1000 * seconds) / SAMPLING.count)),
          );
    const measurement = await runPhase(phase, nextTask, signal).finally(() => clearInterval(timer));
    const last = await sample();
    if (ringlet) measurement.recordCluster(samples[0]!.cluster!, last.cluster!, capacityOf(plan));
    this.judge.phase({ phase, target, measurement, samples: [...samples, last] });
    this.measured.merge(measurement);
    return measurement;
  }

  /** Returns a source of the tasks of one type, whose random choices do not depend on the other types. */
  serialTasksOf(kind: string): () => Task {
    const { plan, target, module, ycsb } = this;
    const random = new Prng(this.seed).split('serial').split(kind);
    let index = 0;
    if (ycsb === null) return () => module!.taskOf(kind, random.split(`${index++}`));
    const proportions = Object.fromEntries(
      operationKinds.map((one) => [one, Number(one === kind)]),
    ) as WorkloadSettings['proportions'];
    const source = new CoreWorkload({ ...plan.workload, proportions }, random.uint32());
    const tasks = new YcsbTasks(source, target.store, ycsb.tracker);
    return () => tasks.next();
  }

  /** Sets the capacity of the nodes. The next measurement restores that of the plan. */
  async setCapacity(opsPerSecond: number | null): Promise<void> {
    const { ringlet } = this.target;
    if (ringlet === undefined || opsPerSecond === this.nodeCapacity) return;
    this.nodeCapacity = opsPerSecond;
    await setNodeCapacity(ringlet, opsPerSecond, this.plan.nodeCapacity !== null);
  }

  /** Runs the check of a workload module, and returns the problem that it found, or `null`. */
  async verify(): Promise<string | null> {
    await this.setCapacity(null);
    return this.signal.aborted ? null : ((await this.module?.verify()) ?? null);
  }

  /** Stops a workload module, and closes the file of recorded requests. The target stays open. */
  async close(): Promise<void> {
    this.replay?.close();
    await this.setCapacity(null).finally(() => this.module?.close());
  }
}
