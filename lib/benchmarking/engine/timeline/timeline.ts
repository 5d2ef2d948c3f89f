/**
 * Measures one run during which REPL commands are executed at set times. It then removes the
 * remaining faults, and checks that the replicas converge and that no acknowledged write is lost.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { untilAborted } from '../../../core/base/until-aborted.ts';
import { isRingletError, messageOf } from '../../../core/errors.ts';
import type { Cluster } from '../../../index.ts';
import { replTargetOf } from '../../../local-cluster/repl/cluster-target.ts';
import type { ReplTarget } from '../../../local-cluster/repl/command.ts';
import { placedNodesOf, topologyOf } from '../../../local-cluster/repl/node-selection.ts';
import { createRepl, type Repl } from '../../../local-cluster/repl/repl.ts';
import { InputError } from '../../../terminal/exit.ts';
import type { Measurement } from '../run/measurement.ts';
import type { Phase } from '../run/phase.ts';
import type { Session } from '../run/session.ts';
import { storeOf } from '../targets/store.ts';
import { ClusterState, isRingChange, selectedIdsOf } from './cluster-state.ts';
import type { TimelineEvent } from './events.ts';
import { PhaseRecorder, type TimelinePhase } from './phases.ts';
import { Player } from './player.ts';
import { measureConvergence, readBack, recoveryCommandsOf } from './recovery.ts';
import { seriesRow, type TimelineResults } from './results.ts';
import { Series } from './series.ts';

/** The interval between checks for the end of a second and for the end of a rebalancing. */
const TICK_MS = 100;

/** The longest single sleep. A Node.js timer fires immediately if its delay exceeds 24 days. */
const SLEEP_SECONDS_MAX = 3600;

type Aftermath = Pick<TimelineResults, 'recovery' | 'convergence' | 'loss' | 'error'>;

/** Adds the records that `--no-load` found to the loss check. Call it before the first write. */
export async function expectStoredRecords({ plan, target, ycsb, signal }: Session): Promise<void> {
  if (target.isLoaded !== true) return;
  await ycsb?.tracker.expect(readBack(target.ringlet!, plan, signal)).catch((error: unknown) => {
    if (!signal.aborted) throw error;
  });
}

/** One run of the plan's timeline. Call `measure`, and then `finish`. */
export class Timeline {
  private readonly session: Session;
  private readonly cluster: Cluster;
  private readonly target: ReplTarget;
  private readonly repl: Repl;
  private readonly state: ClusterState;
  private readonly player: Player;
  private readonly series: Series;
  private readonly recorder: PhaseRecorder;
  private readonly durationSeconds: number;
  private phases: readonly TimelinePhase[] = [];
  private startMs = performance.now();

  /** @param onRow Receives the cells of each second when it ends. */
  constructor(session: Session, onRow: (cells: readonly string[]) => void = () => {}) {
    const { plan } = session;
    const durationSeconds = plan.workload.secondsMax!;
    this.session = session;
    this.durationSeconds = durationSeconds;
    this.cluster = session.target.ringlet!;
    this.target = replTargetOf(this.cluster, { kind: plan.api, name: plan.workload.table });
    this.repl = createRepl(this.target);
    this.state = new ClusterState(placedNodesOf(this.target));
    this.player = new Player(plan.events!);
    const events = this.player.reports;
    this.series = new Series(durationSeconds, (point) =>
      onRow(seriesRow(point, { events, durationSeconds })),
    );
    this.recorder = new PhaseRecorder(this.cluster, plan.nodeCapacity);
  }

  /** Runs the workload and the events together, and waits for all commands but `repair`. */
  async measure(changes: Partial<Phase> = {}): Promise<Measurement> {
    const { session, series, recorder } = this;
    const ended = new AbortController();
    let playing = Promise.resolve();
    let timer: NodeJS.Timeout | undefined;
    const running = session.measure({
      ...changes,
      onBegin: () => {
        this.startMs = performance.now();
        playing = this.play(AbortSignal.any([session.signal, ended.signal]));
        timer = setInterval(() => {
          series.advance(this.nowSeconds());
          recorder.poll(this.nowSeconds());
        }, TICK_MS);
      },
      onFinished: (sample, inFlightCount) => {
        const { latencyMs, errorCode, result } = sample;
        series.record(
          this.nowSeconds(),
          latencyMs,
          errorCode !== null,
          result?.staleMs !== undefined,
        );
        recorder.record(sample);
        changes.onFinished?.(sample, inFlightCount);
      },
    });
    const measurement = await running.finally(() => {
      clearInterval(timer);
      ended.abort();
    });
    series.finish(measurement.seconds);
    this.phases = await recorder.endRun(measurement.seconds);
    // Only an interrupt rejects here, and the partial results must still be reported.
    await untilAborted(playing, session.signal).catch(() => {});
    return measurement;
  }

  /** Restores the cluster, checks it, and returns the results. */
  async finish(): Promise<TimelineResults> {
    const { session, recorder, durationSeconds, phases } = this;
    if (session.ycsb !== null) session.ycsb.store = session.target.store;
    const timer = setInterval(() => recorder.poll(this.nowSeconds()), TICK_MS);
    const aftermath = await this.recoverAndCheck().finally(() => clearInterval(timer));
    const rebalancing = await recorder.finish(this.nowSeconds());
    return {
      durationSeconds,
      series: this.series.points,
      events: this.player.reports,
      phases,
      rebalancing,
      ...aftermath,
    };
  }

  private nowSeconds(): number {
    return (performance.now() - this.startMs) / 1000;
  }

  private play(signal: AbortSignal): Promise<void> {
    return this.player.play({
      nowSeconds: () => this.nowSeconds(),
      hasEnded: () => signal.aborted,
      sleep: (seconds) =>
        sleep(Math.min(seconds, SLEEP_SECONDS_MAX) * 1000, undefined, { signal }).catch(() => {}),
      execute: (event) => this.execute(event),
    });
  }

  private async execute(event: TimelineEvent): Promise<void> {
    const { cluster, repl, state, recorder } = this;
    const ids = selectedIdsOf(event, topologyOf(this.target));
    const start = recorder.begin(event.command, this.nowSeconds());
    await repl.execute(event.command);
    state.apply(event, ids);
    if (event.name === 'commit' || (isRingChange(event) && !state.isPlanOpen))
      recorder.onRingChange(start);
    if (event.name !== 'quorum') return;
    const { plan, ycsb } = this.session;
    const quorums = { local: cluster.config.replication.local === true, ...repl.quorums };
    ycsb!.store = storeOf(cluster, plan, plan.workload.table, quorums);
  }

  /** After an interrupt or an error of the cluster, this returns the results of the finished steps. */
  private async recoverAndCheck(): Promise<Aftermath> {
    const { cluster, session } = this;
    const { plan, ycsb, signal } = session;
    const recovery: string[] = [];
    let result: Aftermath = { recovery, convergence: null, loss: null, error: null };
    const startMs = performance.now();
    try {
      // These commands also run after an interrupt, so that the cluster can close normally.
      await session.setCapacity(null);
      for (const command of recoveryCommandsOf(cluster, this.state)) {
        await this.repl.execute(command);
        recovery.push(command);
      }
      signal.throwIfAborted();
      // This follows the recovery, because `repair` waits for a timeout on each unreachable replica.
      await untilAborted(this.player.drain(), signal);
      const convergence = await untilAborted(measureConvergence(cluster, startMs, signal), signal);
      result = { ...result, convergence };
      // A write that is still in a hint is not lost, so an unconverged cluster cannot be judged.
      if (!convergence.isConverged || ycsb === null) return result;
      return { ...result, loss: await ycsb.tracker.check(readBack(cluster, plan, signal)) };
    } catch (error) {
      if (signal.aborted) return result;
      if (!isRingletError(error) && !(error instanceof InputError)) throw error;
      return { ...result, error: `The checks after the run failed: ${messageOf(error)}` };
    }
  }
}
