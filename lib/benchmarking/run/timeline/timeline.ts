/**
 * Measures one run during which REPL commands are executed and the rate changes at set times. It then removes the
 * remaining faults, and checks that the replicas converge and that no acknowledged write is lost.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { untilAborted } from '../../../core/base/until-aborted.ts';
import { isRingletError, messageOf } from '../../../core/errors.ts';
import { type EventReport, Player, reportOf } from '../../../faults/player.ts';
import { InputError } from '../../../terminal/exit.ts';
import { round } from '../../../terminal/output.ts';
import type { TimelineEvent } from '../../plan/events.ts';
import { LoadCurve } from '../../plan/load-curve.ts';
import { commandsOf, hasOwnHost } from '../../plan/plan.ts';
import { StoreError } from '../../workloads/store-error.ts';
import type { Measurement } from '../measurement.ts';
import type { Phase } from '../phase-load.ts';
import type { Session } from '../session.ts';
import { withoutUnusedFaults } from './chaos-events.ts';
import { Commands } from './commands.ts';
import { PhaseRecorder, type TimelinePhase } from './phases.ts';
import { measureConvergence, readBack, readEach } from './recovery.ts';
import { seriesRow, type TimelineResults } from './results.ts';
import { Series } from './series.ts';

/** The interval between checks for the end of a second and for the end of a rebalancing. */
const TICK_MS = 100;

/** The longest single sleep. A Node.js timer fires immediately if its delay exceeds 24 days. */
const SLEEP_SECONDS_MAX = 3600;

type Aftermath = Pick<TimelineResults, 'recovery' | 'convergence' | 'loss' | 'error'>;

/** A time at which the rate changes, and so a phase begins. The end of a ramp is no event, and has no report. */
interface RateMark {
  readonly atSeconds: number;
  readonly label: string;
  readonly report?: EventReport;
}

function rateMarksOf(events: readonly TimelineEvent[], durationSeconds: number): RateMark[] {
  const changes = events.filter(({ rate }) => rate !== undefined);
  return changes.flatMap((event, index) => {
    const { atSeconds, command, rate } = event;
    const end = { atSeconds: atSeconds + rate!.overSeconds, label: `rate ${rate!.perSecond}` };
    const hasEnd =
      end.atSeconds > atSeconds &&
      end.atSeconds < (changes[index + 1]?.atSeconds ?? durationSeconds);
    return [{ atSeconds, label: command, report: reportOf(event) }, ...(hasEnd ? [end] : [])];
  });
}

/** Adds the records that `--no-load` found to the loss check. Call it before the first write. */
export async function expectStoredRecords({ plan, target, ycsb, signal }: Session): Promise<void> {
  if (target.isLoaded !== true) return;
  await ycsb?.tracker.expect(readBack(target.ringlet!, plan, signal)).catch((error: unknown) => {
    if (!signal.aborted) throw error;
  });
}

/** One run of the plan's timeline. Call `measure`, and then `finish`. */
export class Timeline {
  /** True if a fault excuses a slow operation of a module during the run too, and not only after it. */
  isPatient: boolean;
  private readonly session: Session;
  /** Another store has no commands, so its timeline only changes the rate. */
  private readonly commands: Commands | undefined;
  private readonly reports: readonly EventReport[];
  /** The changes of the rate that are still to come, including the ends of ramps. */
  private readonly rateChanges: RateMark[];
  private readonly player: Player<TimelineEvent>;
  private readonly series: Series;
  private readonly recorder: PhaseRecorder;
  private readonly durationSeconds: number;
  phases: readonly TimelinePhase[] = [];
  private startMs = performance.now();
  /** The commands that have removed the remaining faults. */
  private readonly recovery: string[] = [];
  /** The removal of the faults, if an operation has waited for it. */
  private earlyRecovery: Promise<void> | undefined;
  private recoveredMs = Number.POSITIVE_INFINITY;

  /** @param onRow Receives the cells of each second when it ends. */
  constructor(session: Session, onRow: (cells: readonly string[]) => void = () => {}) {
    const { plan } = session;
    plan.events = withoutUnusedFaults(plan);
    const durationSeconds = plan.workload.secondsMax!;
    this.session = session;
    this.isPatient = hasOwnHost(plan);
    this.durationSeconds = durationSeconds;
    const { ringlet } = session.target;
    this.commands = ringlet && new Commands(session, ringlet);
    this.player = new Player(commandsOf(plan));
    this.rateChanges = rateMarksOf(plan.events!, durationSeconds);
    const events = [
      ...this.rateChanges.flatMap(({ report }) => report ?? []),
      ...this.player.reports,
    ];
    this.reports = events.sort((a, b) => a.atSeconds - b.atSeconds);
    this.series = new Series(durationSeconds, (point) =>
      onRow(seriesRow(point, { events, durationSeconds, isLoadVarying: plan.curve !== null })),
    );
    this.recorder = new PhaseRecorder(ringlet, plan, session.judge);
  }

  /** Runs the workload and the events together, and waits for all commands but `repair`. */
  async measure(changes: Partial<Phase> = {}): Promise<Measurement> {
    const { session, series, recorder, durationSeconds } = this;
    const { plan } = session;
    const { targetPerSecond = plan.targetPerSecond } = changes;
    const curve =
      plan.curve ?? (targetPerSecond === null ? null : new LoadCurve([[0, targetPerSecond]]));
    const offeredOf = (start: number, end: number): number | null =>
      curve && round(curve.meanRateOf(start, Math.min(end, durationSeconds)), 1);
    series.offeredOf = offeredOf;
    const ended = new AbortController();
    let playing = Promise.resolve();
    let timer: NodeJS.Timeout | undefined;
    const supervisor = session.module?.supervisor;
    if (supervisor) supervisor.excusesHang = (limitMs) => this.excusesHang(limitMs, playing);
    const running = session.measure({
      ...changes,
      curve: plan.curve,
      events: this.reports,
      onBegin: () => {
        this.startMs = performance.now();
        changes.onBegin?.();
        this.advance();
        playing = this.play(AbortSignal.any([session.signal, ended.signal]));
        timer = setInterval(() => recorder.poll(this.advance()), TICK_MS);
      },
      onFinished: (sample) => {
        const { latencyMs, errorCode, result } = sample;
        const seconds = this.advance();
        series.record(seconds, latencyMs, errorCode !== null, result?.staleMs !== undefined);
        recorder.record(sample, seconds);
        changes.onFinished?.(sample);
      },
    });
    const measurement = await running.finally(() => {
      clearInterval(timer);
      if (supervisor) supervisor.excusesHang = null;
      ended.abort();
    });
    series.finish(measurement.seconds);
    this.phases = await recorder.endRun(measurement.seconds, offeredOf, measurement.backlogs);
    // Only an interrupt rejects here, and the partial results must still be reported.
    await untilAborted(playing, session.signal).catch(() => {});
    return measurement;
  }

  /** An operation has hung only if it has had its whole time limit without faults. After the run, that requires removing them. */
  private excusesHang(limitMs: number, playing: Promise<void>): boolean {
    const commands = this.commands!;
    if (!this.isPatient && this.nowSeconds() < this.durationSeconds) return false;
    const isExcused =
      commands.hadFaultsWithin(limitMs) && performance.now() < this.recoveredMs + limitMs;
    if (isExcused && this.nowSeconds() >= this.durationSeconds) {
      this.earlyRecovery ??= playing
        .then(() => commands.removeFaults(this.recovery))
        .finally(() => {
          this.recoveredMs = performance.now();
        });
      // The error is reported after the run.
      this.earlyRecovery.catch(() => {});
    }
    return isExcused;
  }

  /** Records the changes of the rate and the seconds that have passed, and returns the time. */
  private advance(): number {
    const seconds = this.nowSeconds();
    while (this.rateChanges.length > 0 && this.rateChanges[0]!.atSeconds <= seconds) {
      const { atSeconds, label, report } = this.rateChanges.shift()!;
      this.recorder.begin(label, atSeconds);
      if (report) report.startedSeconds = report.finishedSeconds = atSeconds;
    }
    this.series.advance(seconds);
    return seconds;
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
      isLoadVarying: session.plan.curve !== null,
      hasCluster: this.commands !== undefined,
      events: this.reports,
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
    const start = this.recorder.begin(event.command, this.advance());
    if (await this.commands!.execute(event)) this.recorder.onRingChange(start);
  }

  /** After an interrupt or an error of the cluster, this returns the results of the finished steps. */
  private async recoverAndCheck(): Promise<Aftermath> {
    const { commands, session } = this;
    const { plan, ycsb, signal } = session;
    const { recovery } = this;
    let result: Aftermath = { recovery, convergence: null, loss: null, error: null };
    const startMs = performance.now();
    try {
      if (commands === undefined) {
        const { store, tracker } = ycsb!;
        return { ...result, loss: await tracker.check(readEach(store, tracker.keys, signal)) };
      }
      const { cluster } = commands;
      // These commands also run after an interrupt, so that the cluster can close normally.
      await this.earlyRecovery;
      await session.setCapacity(null);
      await commands.removeFaults(recovery);
      signal.throwIfAborted();
      // This follows the recovery, because `repair` waits for a timeout on each unreachable replica.
      await untilAborted(this.player.drain(), signal);
      const convergence = await untilAborted(measureConvergence(cluster, startMs, signal), signal);
      result = { ...result, convergence };
      // A write that is still in a hint is not lost, so an unconverged cluster cannot be judged.
      if (!convergence.isConverged || ycsb === null) return result;
      return {
        ...result,
        loss: await ycsb.tracker.check(readBack(cluster, plan, signal), plan.isVersioned),
      };
    } catch (error) {
      if (signal.aborted) return result;
      if (!isRingletError(error) && !(error instanceof InputError || error instanceof StoreError))
        throw error;
      return { ...result, error: `The checks after the run failed: ${messageOf(error)}` };
    }
  }
}
