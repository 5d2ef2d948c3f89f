/**
 * The timeline mode of `ringlet bench`, which runs REPL commands at set times during the measured
 * run, prints each second, and finally checks that no acknowledged write is lost.
 */
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { untilAborted } from '../../core/base/until-aborted.ts';
import { resolveReplication } from '../../core/config/replication.ts';
import { isRingletError, messageOf } from '../../core/errors.ts';
import type { Cluster } from '../../index.ts';
import { replTargetOf } from '../../repl/cluster-target.ts';
import type { ReplTarget } from '../../repl/command.ts';
import { placedNodesOf, topologyOf } from '../../repl/node-selection.ts';
import { createRepl, type Repl } from '../../repl/repl.ts';
import { ExitStatus, InputError } from '../../terminal/exit.ts';
import { clusterLine, clusterOptionsOf } from '../../terminal/options.ts';
import type { Output } from '../../terminal/output.ts';
import { type Terminal, withCluster } from '../../terminal/with-cluster.ts';
import { LossCheck } from '../consistency/write-tracker.ts';
import { type BenchArguments, type BenchPlan, quorumsOf, settingsOf } from '../plan.ts';
import { writeReportFile } from '../report/file.ts';
import { noticesOf } from '../report/notices.ts';
import { announce, describeCpu, hasFailedEntirely, printPhases } from '../report/summary.ts';
import { type PhaseReport, runLoad, runTransactions, runWarmup } from '../run/phase.ts';
import { type BenchStore, storeOf } from '../targets/store.ts';
import { CoreWorkload } from '../workload/core-workload.ts';
import { ClusterState, selectedIdsOf } from './cluster-state.ts';
import type { TimelineEvent } from './events.ts';
import { Player } from './player.ts';
import { measureConvergence, readBack, recoveryCommandsOf } from './recovery.ts';
import { drawTimelineReport } from './report.ts';
import {
  hasPassed,
  outcomesOf,
  problemsOf,
  SERIES_HEAD,
  seriesRow,
  type TimelineResults,
} from './results.ts';
import { Series } from './series.ts';
import { checkEvents, checkTimes } from './validation.ts';

/** The interval at which a second is checked for its end while no operation completes. */
const TICK_MS = 100;

/** The longest single sleep. A Node.js timer fires immediately if its delay exceeds 24 days. */
const SLEEP_SECONDS_MAX = 3600;

/** The widths of the numeric columns. They are fixed, because rows are printed as they happen. */
const COLUMN_WIDTHS = [6, 9, 7, 7, 8, 7];

/** The parts of one run on a cluster. */
interface Session {
  readonly plan: BenchPlan;
  readonly cluster: Cluster;
  readonly terminal: Terminal;
  readonly target: ReplTarget;
  readonly repl: Repl;
  readonly state: ClusterState;
  readonly player: Player;
  readonly series: Series;
  readonly lossCheck: LossCheck;
}

type Aftermath = Omit<TimelineResults, 'durationSeconds' | 'series' | 'events'>;

export function runTimeline(
  plan: BenchPlan,
  events: readonly TimelineEvent[],
  given: BenchArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  const { output, signal } = terminal;
  const durationSeconds = plan.workload.secondsMax!;
  checkTimes(events, durationSeconds);
  return withCluster(clusterOptionsOf(given), terminal, async (cluster) => {
    const { config } = cluster;
    const target = replTargetOf(cluster, { kind: plan.api, name: plan.workload.table });
    await checkEvents(events, target, config.durability);
    const player = new Player(events);
    const series = new Series(durationSeconds, (point) =>
      printRow(seriesRow(point, { events: player.reports, durationSeconds }), output),
    );
    const lossCheck = new LossCheck();
    const [repl, state] = [createRepl(target), new ClusterState(placedNodesOf(target))];
    const session = { plan, cluster, terminal, target, repl, state, player, series, lossCheck };
    const store = lossCheck.track(storeWithQuorums(session));
    const source = new CoreWorkload(plan.workload, config.seed);

    announce(plan, clusterLine(config, quorumsOf(plan, config.replication)), output);
    if (!given.load) {
      await lossCheck.expect(readBack(cluster, plan, signal)).catch((error: unknown) => {
        if (!signal.aborted) throw error;
      });
    }
    const load = given.load ? await runLoad(plan, source, store, terminal) : null;
    const warmup = signal.aborted ? null : await runWarmup(plan, source, store, terminal);
    const run = signal.aborted ? null : await runWithEvents(session, source, store);
    printPhases(load, run, output);
    const cpu = run === null ? null : describeCpu(plan, run);
    output.say();
    if (cpu !== null) output.say(`CPU time     ${cpu}`);

    const aftermath = await recoverAndCheck(session);
    const results = {
      durationSeconds,
      series: series.points,
      events: player.reports,
      ...aftermath,
    };
    const notices = noticesOf(run, plan.warmupSeconds, signal.aborted);
    const problems = [...problemsOf(results, signal.aborted), ...notices.map((n) => n.message)];
    for (const [name, text] of outcomesOf(results)) output.say(`${name.padEnd(12)} ${text}`);
    for (const problem of problems) output.say(`\n${problem}`);
    const settings = settingsOf(plan, config);
    output.result({
      ...run,
      load,
      warmup,
      notices,
      workload: plan.name,
      settings,
      timeline: results,
    });
    if (run !== null && given.out !== undefined) {
      writeReportFile(given.out, drawTimelineReport({ plan, config, run, results, problems }));
      output.say(`\nreport  ${resolve(given.out)}`);
    }
    const hasFailed = (load?.errors ?? 0) > 0 || (run !== null && hasFailedEntirely(run));
    return hasPassed(results) && !hasFailed ? ExitStatus.Ok : ExitStatus.Failed;
  });
}

/** Returns a store in which each operation uses the quorums of the latest `quorum` event. */
function storeWithQuorums({ cluster, plan, repl }: Session): BenchStore {
  let { quorums } = repl;
  let store = storeOf(cluster, plan);
  const current = (): BenchStore => {
    if (quorums !== repl.quorums) {
      quorums = repl.quorums;
      const replication = resolveReplication(
        quorums,
        cluster.config.replication,
        cluster.ring().members,
      );
      store = storeOf(cluster, plan, plan.workload.table, replication);
    }
    return store;
  };
  return {
    read: (key) => current().read(key),
    insert: (key, value) => current().insert(key, value),
    update: (key, value) => current().update(key, value),
    readModifyWrite: (key, value) => current().readModifyWrite(key, value),
    scan: (startKey, limit) => current().scan(startKey, limit),
  };
}

/** Runs the measured phase and the events together, and waits for all commands but `repair`. */
async function runWithEvents(
  { plan, terminal, target, repl, state, player, series }: Session,
  source: CoreWorkload,
  store: BenchStore,
): Promise<PhaseReport> {
  const { output, signal } = terminal;
  printRow(SERIES_HEAD, output);
  const ended = new AbortController();
  const stopped = AbortSignal.any([signal, ended.signal]);
  const startMs = performance.now();
  const nowSeconds = () => (performance.now() - startMs) / 1000;
  const playing = player.play({
    nowSeconds,
    hasEnded: () => stopped.aborted,
    sleep: (seconds) =>
      sleep(Math.min(seconds, SLEEP_SECONDS_MAX) * 1000, undefined, { signal: stopped }).catch(
        () => {},
      ),
    async execute(event) {
      const ids = selectedIdsOf(event, topologyOf(target));
      await repl.execute(event.command);
      state.apply(event, ids);
    },
  });
  const timer = setInterval(() => series.advance(nowSeconds()), TICK_MS);
  const run = await runTransactions(plan, source, store, terminal, {
    onFinished: (_, latencyMs, error) => series.record(nowSeconds(), latencyMs, error !== null),
  }).finally(() => {
    clearInterval(timer);
    ended.abort();
  });
  series.finish(nowSeconds());
  output.say();
  // Only an interrupt rejects here, and the partial results must still be reported.
  await untilAborted(playing, signal).catch(() => {});
  return run;
}

function printRow(cells: readonly string[], output: Output): void {
  const padded = cells.map((cell, column) => cell.padStart(COLUMN_WIDTHS[column] ?? 0));
  output.say(padded.join('  ').trimEnd());
}

/**
 * Removes the remaining faults, measures convergence and reads the records back. After an interrupt
 * or an error of the cluster, it returns the results of the steps that have finished.
 */
async function recoverAndCheck(session: Session): Promise<Aftermath> {
  const { plan, cluster, repl, state, player, lossCheck } = session;
  const { signal } = session.terminal;
  const recovery: string[] = [];
  let result: Aftermath = { recovery, convergence: null, loss: null, error: null };
  const startMs = performance.now();
  try {
    // These commands also run after an interrupt, so that the cluster can close normally.
    for (const command of recoveryCommandsOf(cluster, state)) {
      await repl.execute(command);
      recovery.push(command);
    }
    signal.throwIfAborted();
    // This follows the recovery, because `repair` waits for a timeout on each unreachable replica.
    await untilAborted(player.drain(), signal);
    const convergence = await untilAborted(measureConvergence(cluster, startMs, signal), signal);
    result = { ...result, convergence };
    // A write that is still in a hint is not lost, so an unconverged cluster cannot be judged.
    if (!convergence.isConverged) return result;
    return { ...result, loss: await lossCheck.check(readBack(cluster, plan, signal)) };
  } catch (error) {
    if (signal.aborted) return result;
    if (!isRingletError(error) && !(error instanceof InputError)) throw error;
    return { ...result, error: `The checks after the run failed: ${messageOf(error)}` };
  }
}
