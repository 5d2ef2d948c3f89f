/**
 * Divides a run into the phases between its events, and measures each one. The end of a rebalancing
 * also starts a phase. An operation counts in the phase in which it completes.
 */
import type { Cluster } from '../../../index.ts';
import { round } from '../../../terminal/output.ts';
import { NodeLoad } from '../probes/node-load.ts';
import {
  type ClusterSample,
  Measurement,
  type PhaseReport,
  sampleCluster,
} from '../run/measurement.ts';
import type { Sample } from '../run/task.ts';

/** Events that start within this time share a phase. */
const SAME_PHASE_SECONDS = 0.25;

export interface TimelinePhase extends PhaseReport {
  /** The events that started the phase, `start`, or `rebalanced`. */
  readonly label: string;
  readonly atSeconds: number;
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
  readonly sample: Promise<ClusterSample>;
}

export class PhaseRecorder {
  private readonly cluster: Cluster;
  private readonly nodeCapacity: number | null;
  private readonly phases: Promise<TimelinePhase>[] = [];
  private readonly rebalancings: Promise<Rebalancing>[] = [];
  /** The current phase, or `null` after the run. */
  private current: { labels: string[]; start: Boundary; measurement: Measurement } | null;
  private rebalancingStart: Boundary | null = null;

  constructor(cluster: Cluster, nodeCapacity: number | null) {
    this.cluster = cluster;
    this.nodeCapacity = nodeCapacity;
    this.current = { labels: [], start: this.boundaryAt(0), measurement: new Measurement() };
  }

  record(sample: Sample): void {
    this.current?.measurement.record(sample);
  }

  /** Starts a phase, unless one has just started or the run has ended. */
  begin(label: string, seconds: number): Boundary {
    const start = this.boundaryAt(seconds);
    if (this.current !== null && seconds - this.current.start.seconds >= SAME_PHASE_SECONDS) {
      this.endPhase(start);
      this.current = { labels: [], start, measurement: new Measurement() };
    }
    this.current?.labels.push(label);
    return start;
  }

  /** Records that the event at `start` has started a ring change. */
  onRingChange(start: Boundary): void {
    this.rebalancingStart ??= start;
  }

  /** Checks whether a rebalancing has ended. */
  poll(seconds: number): void {
    if (this.rebalancingStart === null || this.cluster.transition() !== null) return;
    this.endRebalancing(this.begin('rebalanced', seconds), round(seconds, 1));
  }

  /** Ends the last phase, and returns all phases. */
  endRun(seconds: number): Promise<TimelinePhase[]> {
    this.endPhase(this.boundaryAt(seconds));
    this.current = null;
    return Promise.all(this.phases);
  }

  /** Returns all periods of rebalancing, including one that has not ended. */
  finish(seconds: number): Promise<Rebalancing[]> {
    this.poll(seconds);
    if (this.rebalancingStart !== null) this.endRebalancing(this.boundaryAt(seconds), null);
    return Promise.all(this.rebalancings);
  }

  private boundaryAt(seconds: number): Boundary {
    return { seconds, sample: sampleCluster(this.cluster) };
  }

  private endPhase(end: Boundary): void {
    const { labels, start, measurement } = this.current!;
    measurement.seconds = end.seconds - start.seconds;
    const report = async (): Promise<TimelinePhase> => {
      measurement.recordCluster(await start.sample, await end.sample, this.nodeCapacity);
      return {
        label: labels.join('; ') || 'start',
        atSeconds: round(start.seconds, 1),
        ...measurement.report(),
      };
    };
    this.phases.push(report());
  }

  private endRebalancing(end: Boundary, finishedSeconds: number | null): void {
    const start = this.rebalancingStart!;
    this.rebalancingStart = null;
    const report = async (): Promise<Rebalancing> => {
      const load = new NodeLoad();
      load.add((await start.sample).nodes, (await end.sample).nodes);
      return {
        startedSeconds: round(start.seconds, 1),
        finishedSeconds,
        bytesMoved: load.report(null).bytesMoved,
      };
    };
    this.rebalancings.push(report());
  }
}
