/**
 * Divides a run into the phases between its events, and measures each one. The end of a rebalancing
 * also starts a phase. An operation counts in the phase in which it was due, so a fault is charged with the
 * requests that it delays. Only the throughput counts the operations that completed during a phase.
 */
import type { Cluster } from '../../../index.ts';
import { round } from '../../../terminal/output.ts';
import { type BenchPlan, capacityOf } from '../../plan/plan.ts';
import { NodeLoad } from '../../workloads/probes/node-load.ts';
import type { Sample } from '../../workloads/task.ts';
import {
  type Backlog,
  type ClusterSample,
  Measurement,
  type PhaseReport,
  sampleCluster,
} from '../measurement.ts';
import type { Judge } from '../session.ts';
import { StepRecorder, type Verdict } from '../step-recorder.ts';

/** Events that start within this time share a phase. */
const SAME_PHASE_SECONDS = 0.25;

/** An operation that is due at the very time of an event belongs to that event's phase. */
const ROUNDING_SECONDS = 1e-6;

export interface TimelinePhase extends PhaseReport {
  /** The events that started the phase, `start`, or `rebalanced`. */
  readonly label: string;
  readonly atSeconds: number;
  /** The mean rate at which operations were due, or `null` in a closed loop. */
  readonly offeredPerSecond: number | null;
  /** The verdict on the operations that were due in the phase, if the run has an SLO. */
  readonly slo?: Verdict;
}

/** A period in which the ring was changing. Overlapping changes form one period. */
export interface Rebalancing {
  readonly startedSeconds: number;
  /** The end of the period, which can be after the run, or `null` if it did not end. */
  readonly finishedSeconds: number | null;
  /** The bytes of the records that were transferred to their new nodes. */
  readonly bytesMoved: number;
}

interface Boundary {
  readonly seconds: number;
  /** The counters of the cluster, or `null` for another store. */
  readonly sample: Promise<ClusterSample> | null;
}

interface OpenPhase {
  readonly labels: string[];
  readonly start: Boundary;
  readonly measurement: Measurement;
  readonly step: StepRecorder | null;
  /** The number of operations of each type that have succeeded during the phase. */
  readonly succeeded: Map<string, number>;
}

export class PhaseRecorder {
  private readonly cluster: Cluster | undefined;
  private readonly plan: BenchPlan;
  private readonly judge: Judge;
  private readonly phases: OpenPhase[] = [];
  private readonly rebalancings: Promise<Rebalancing>[] = [];
  private hasEnded = false;
  private rebalancingStart: Boundary | null = null;

  constructor(cluster: Cluster | undefined, plan: BenchPlan, judge: Judge) {
    this.judge = judge;
    this.cluster = cluster;
    this.plan = plan;
    this.open(this.boundaryAt(0));
  }

  record(sample: Sample, seconds: number): void {
    const { phases } = this;
    const dueSeconds = seconds - sample.latencyMs / 1000 + ROUNDING_SECONDS;
    const due = phases.findLast(({ start }) => start.seconds <= dueSeconds) ?? phases[0]!;
    due.measurement.record(sample);
    due.step?.record(sample);
    const { succeeded } = phases.at(-1)!;
    if (sample.errorCode === null)
      succeeded.set(sample.kind, (succeeded.get(sample.kind) ?? 0) + 1);
  }

  /** Starts a phase, unless one has just started or the run has ended. */
  begin(label: string, seconds: number): Boundary {
    const start = this.boundaryAt(seconds);
    if (this.hasEnded) return start;
    if (seconds - this.phases.at(-1)!.start.seconds >= SAME_PHASE_SECONDS) this.open(start);
    this.phases.at(-1)!.labels.push(label);
    return start;
  }

  private open(start: Boundary): void {
    const step = this.plan.objectives && new StepRecorder(this.plan.objectives);
    this.phases.push({
      labels: [],
      start,
      step,
      measurement: new Measurement(),
      succeeded: new Map(),
    });
  }

  /** Records that the event at `start` has started a ring change. */
  onRingChange(start: Boundary): void {
    this.rebalancingStart ??= start;
  }

  /** Checks whether a rebalancing has ended. */
  poll(seconds: number): void {
    if (this.rebalancingStart === null || this.cluster!.transition() !== null) return;
    this.endRebalancing(this.begin('rebalanced', seconds), round(seconds, 1));
  }

  /**
   * Ends the last phase, and returns all phases.
   * @param offeredOf Returns the mean rate at which operations were due between two times.
   */
  endRun(
    seconds: number,
    offeredOf: (start: number, end: number) => number | null,
    backlogs: readonly Backlog[],
  ): Promise<TimelinePhase[]> {
    this.hasEnded = true;
    const ends = [...this.phases.slice(1).map(({ start }) => start), this.boundaryAt(seconds)];
    return Promise.all(
      this.phases.map(async (phase, index) => ({
        ...(await this.reportOf(phase, ends[index]!)),
        ...backlogsBetween(backlogs, phase.start.seconds, ends[index]!.seconds),
        offeredPerSecond: offeredOf(phase.start.seconds, ends[index]!.seconds),
      })),
    );
  }

  /** Returns all periods of rebalancing, including one that has not ended. */
  finish(seconds: number): Promise<Rebalancing[]> {
    this.poll(seconds);
    if (this.rebalancingStart !== null) this.endRebalancing(this.boundaryAt(seconds), null);
    return Promise.all(this.rebalancings);
  }

  private boundaryAt(seconds: number): Boundary {
    return { seconds, sample: this.cluster ? sampleCluster(this.cluster) : null };
  }

  private async reportOf(
    { labels, start, measurement, step, succeeded }: OpenPhase,
    end: Boundary,
  ) {
    measurement.seconds = end.seconds - start.seconds;
    if (start.sample && end.sample)
      measurement.recordCluster(await start.sample, await end.sample, capacityOf(this.plan));
    const report = measurement.report();
    const rateOf = (count = 0): number => round(count / measurement.seconds || 0, 1);
    const byOperation = Object.entries(report.byOperation).map(
      ([kind, summary]) =>
        [kind, { ...summary, opsPerSecond: rateOf(succeeded.get(kind)) }] as const,
    );
    return {
      label: labels.join('; ') || 'start',
      atSeconds: round(start.seconds, 1),
      ...report,
      ...(step && { slo: this.judge.slo(step, report, this.plan.errorShareMax) }),
      opsPerSecond: rateOf([...succeeded.values()].reduce((sum, count) => sum + count, 0)),
      byOperation: Object.fromEntries(byOperation),
    };
  }

  private endRebalancing(end: Boundary, finishedSeconds: number | null): void {
    const start = this.rebalancingStart!;
    this.rebalancingStart = null;
    const report = async (): Promise<Rebalancing> => {
      const load = new NodeLoad();
      load.add((await start.sample!).nodes, (await end.sample!).nodes);
      return {
        startedSeconds: round(start.seconds, 1),
        finishedSeconds,
        bytesMoved: load.report(null).bytesMoved,
      };
    };
    this.rebalancings.push(report());
  }
}

/** Returns the intervals of the run's backlog that overlap a phase by more than the error of their ends. */
function backlogsBetween(all: readonly Backlog[], start: number, end: number) {
  const backlogs = all.filter(
    (one) => Math.min(one.endSeconds, end) - Math.max(one.atSeconds, start) >= SAME_PHASE_SECONDS,
  );
  return { backlogs, fellBehind: backlogs[0] ?? null };
}
