/**
 * Runs a workload module once in virtual time, and judges the run instead of measuring it.
 *
 * Invariant: a trial is the run of `ringlet bench --simulated` with the same options. Recording it adds no
 * message and takes no virtual time.
 */
import { RequestHistory, RequestLog } from '../../../workers/internal.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import { runBenchmark } from '../../benchmarking/benchmark.ts';
import type { BenchArguments } from '../../benchmarking/options/arguments.ts';
import type { TimelineEvent } from '../../benchmarking/plan/events.ts';
import { commandsOf } from '../../benchmarking/plan/plan.ts';
import { PART_COUNT, type Session } from '../../benchmarking/run/session.ts';
import { Timeline } from '../../benchmarking/run/timeline/timeline.ts';
import { failuresOf } from '../../benchmarking/verdicts/timeline-checks.ts';
import { simulation } from '../../benchmarking/workloads/current-simulation.ts';
import { hostedClusters } from '../../benchmarking/workloads/hosted-clusters.ts';
import {
  forbidOpening,
  openCluster,
} from '../../benchmarking/workloads/instances/cluster-opening.ts';
import { observeCalls } from '../../benchmarking/workloads/module/calls.ts';
import { moduleOf } from '../../benchmarking/workloads/module/load.ts';
import { isOfRecovery } from '../../benchmarking/workloads/module/recovery.ts';
import { OperationError } from '../../benchmarking/workloads/module/supervisor.ts';
import { messageOf } from '../../core/errors.ts';
import type { Fault } from '../../faults/fault.ts';
import { describeKey, type Story, type TimedEvent } from '../../simulator/internal.ts';
import { ExitStatus, InputError } from '../../terminal/exit.ts';
import type { Output } from '../../terminal/output.ts';
import { CallLog } from './call-log.ts';
import { brokenGuaranteeOf, observeCluster } from './guarantees.ts';
import { type Problem, wordsIn } from './same-failure.ts';
import { storyOf } from './trial-story.ts';

export interface Trial {
  readonly given: BenchArguments;
  /** True to record the module's calls, and to tell the story if the run fails. */
  readonly tellsStory: boolean;
}

export interface TrialOutcome {
  readonly problem: Problem | null;
  /** The timeline, with the faults that chaos has drawn in its place. */
  readonly events: readonly {
    readonly atSeconds: number;
    readonly command: string;
    readonly fault?: Fault | undefined;
  }[];
  readonly seconds: number;
  /** The time at which the run has ended, which is earlier if the module has thrown an error. */
  readonly endSeconds: number;
  readonly operations: number;
  /** The number of operations that failed with a `RingletError`. */
  readonly errors: number;
  /** False if neither the operations nor the instances have used the cluster. */
  readonly hasRequests: boolean;
  /** True if the module has loaded something whose state stays in the thread, such as a native addon. */
  readonly isBoundToThread: boolean;
  /** True if the module has `start`. */
  readonly hasInstances: boolean;
  /** True if the module has opened a connection. */
  readonly hasSockets: boolean;
  readonly fingerprint: string;
  readonly story: Story | null;
}

const HISTORY_LIMITS = { perKeyMax: 200, countMax: 200_000 } as const;

const silent: Output = { isJson: true, say() {}, remark() {}, result() {} };

/** @throws {InputError} if the options, the timeline or the module are invalid */
export async function runTrial({ given, tellsStory }: Trial): Promise<TrialOutcome> {
  let outcome: TrialOutcome | undefined;
  const terminal = { output: silent, signal: new AbortController().signal, open: openCluster };
  forbidOpening();
  await runBenchmark(given, terminal, async ({ sessions }) => {
    outcome = await judge(sessions[0]!, tellsStory);
    return ExitStatus.Ok;
  }).catch((error: unknown) => {
    // A module that has failed reports its error again when it is closed.
    if (!outcome?.problem) throw error;
  });
  return outcome!;
}

async function judge(session: Session, tellsStory: boolean): Promise<TrialOutcome> {
  const { plan } = session;
  const cluster = session.target.ringlet!;
  const history = new RequestHistory(HISTORY_LIMITS);
  const options = { isTraced: false, perSecondMax: Number.POSITIVE_INFINITY };
  let requestCount = 0;
  const reads = observeCluster(
    cluster,
    new RequestLog(hostTime, options, (one) => {
      requestCount += 1;
      history.add(one);
    }),
  );
  const events: TimedEvent[] = [];
  cluster.events.follow((event) => events.push(event));
  const log = new CallLog(moduleOf(plan).source);
  const io = simulation!.io!;
  let [startMs, operations, errors] = [log.nowMs, 0, 0];
  let [hasBegun, hasRequests] = [false, false];
  let problem: Problem | null;
  try {
    if (tellsStory) observeCalls(log.observe, log.observeOperation);
    if (tellsStory) io.observer = log.observeRequest;
    await session.prepare();
    requestCount = 0;
    const timeline = new Timeline(session);
    timeline.isPatient = true;
    await timeline.measure({
      partCount: PART_COUNT,
      onBegin: () => {
        [hasBegun, startMs] = [true, log.nowMs];
      },
      onFinished({ errorCode }) {
        operations += 1;
        if (errorCode !== null) errors += 1;
      },
    });
    hasRequests = requestCount + session.module!.callCount() > 0;
    const results = await timeline.finish();
    observeCalls(null);
    io.observer = null;
    const failed = results.events.find(({ error }) => error !== null);
    if (failed)
      throw new InputError(
        `The event "${failed.atSeconds}s ${failed.command}" failed: ${failed.error}`,
      );
    const message = await session.verify();
    // Without an fsync for each write, a power loss may destroy acknowledged ones.
    const isLossy =
      cluster.config.durability !== 'full' &&
      plan.events!.some(({ name }) => name === 'power-loss');
    const broken =
      failuresOf({ ...results, events: [] })[0] ??
      (await brokenGuaranteeOf(cluster, history, events, isLossy ? null : reads));
    problem = broken
      ? { kind: 'guarantee', message: broken }
      : message
        ? {
            kind: isOfRecovery(message) ? 'recovery' : 'verify',
            message,
            keyWords: keyWordsIn(message, history),
          }
        : null;
  } catch (error) {
    if (error instanceof InputError && !(error instanceof OperationError)) throw error;
    const message = messageOf(error).replace(`Workload ${plan.module!.name}: `, '');
    problem = { kind: error instanceof OperationError ? 'error' : 'guarantee', message };
  } finally {
    observeCalls(null);
  }
  const timeline = hasBegun ? struckEventsOf(session, startMs, log.nowMs) : [];
  const { instances } = plan.module!;
  const evidence = { cluster, startMs, timeline, events, calls: log.calls, history, instances };
  return {
    ...{ problem, seconds: plan.workload.secondsMax!, operations, errors },
    events: plan.events!.flatMap(({ atSeconds, command, fault, chaos }) =>
      chaos ? [] : { atSeconds, command, fault },
    ),
    endSeconds: Math.min(plan.workload.secondsMax!, (log.nowMs - startMs) / 1000),
    hasRequests,
    isBoundToThread: moduleOf(plan).source.isBoundToThread,
    hasInstances: plan.module!.instances.length > 0,
    hasSockets: io.network.isUsed,
    fingerprint: simulation!.fingerprint,
    story: tellsStory && problem ? storyOf(evidence, log, problem.message) : null,
  };
}

/** Returns the events that have occurred. The fault of a process has the time at which it struck, if it did. */
function struckEventsOf(
  { plan, target }: Session,
  startMs: number,
  endMs: number,
): TimelineEvent[] {
  const cluster = target.ringlet!;
  const struckMs = hostedClusters.get(cluster)?.struckMs;
  return commandsOf(plan)
    .flatMap((event) => {
      const atMs = event.fault && struckMs?.get(event.fault);
      if (atMs !== undefined)
        return { ...event, atSeconds: (atMs - startMs) / 1000, dueSeconds: event.atSeconds };
      const isWaiting = event.fault !== undefined && 'trigger' in event.fault;
      return isWaiting || startMs + 1000 * event.atSeconds > endMs ? [] : event;
    })
    .sort((a, b) => a.atSeconds - b.atSeconds);
}

function keyWordsIn(message: string, history: RequestHistory): string[] {
  const known = new Set([...history.byKey.keys()].flatMap((key) => wordsIn(describeKey(key))));
  return wordsIn(message).filter((word) => known.has(word));
}
