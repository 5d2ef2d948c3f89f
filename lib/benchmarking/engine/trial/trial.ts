/**
 * Runs a workload module once in virtual time, and judges the run instead of measuring it.
 *
 * Invariant: a trial is the run of `ringlet bench --simulated` with the same options. Recording it adds no
 * message and takes no virtual time.
 */
import {
  hostOf,
  RequestHistory,
  RequestLog,
  type ThreadHost,
} from '../../../../workers/internal.ts';
import { hostTime } from '../../../../workers/system/host-time.ts';
import { messageOf } from '../../../core/errors.ts';
import type { Fault } from '../../../scenarios/fault.ts';
import type { Story, TimedEvent } from '../../../sim/internal.ts';
import { ExitStatus, InputError } from '../../../terminal/exit.ts';
import type { Output } from '../../../terminal/output.ts';
import type { BenchArguments } from '../arguments.ts';
import { runBenchmark } from '../benchmark.ts';
import { observeCalls } from '../module/calls.ts';
import { OperationError } from '../module/supervisor.ts';
import { commandsOf } from '../plan.ts';
import { PART_COUNT, type Session } from '../run/session.ts';
import { simulation } from '../simulation/current.ts';
import { failuresOf } from '../timeline/results.ts';
import { Timeline } from '../timeline/timeline.ts';
import { CallLog } from './call-log.ts';
import { brokenGuaranteeOf, checkReadsOf } from './guarantees.ts';
import { storyOf } from './trial-story.ts';

export interface Trial {
  readonly given: BenchArguments;
  /** True to record the module's calls, and to tell the story if the run fails. */
  readonly tellsStory: boolean;
}

export interface Problem {
  /** `verify` has failed, the module has thrown an error or hung, or Ringlet has broken a guarantee. */
  readonly kind: 'verify' | 'error' | 'guarantee';
  readonly message: string;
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
  readonly operations: number;
  /** The number of operations that failed with a `RingletError`. */
  readonly errors: number;
  readonly fingerprint: string;
  readonly story: Story | null;
}

const HISTORY_LIMITS = { perKeyMax: 200, countMax: 200_000 } as const;

const silent: Output = { isJson: true, say() {}, remark() {}, result() {} };

/** @throws {InputError} if the options, the timeline or the module are invalid */
export async function runTrial({ given, tellsStory }: Trial): Promise<TrialOutcome> {
  let outcome: TrialOutcome | undefined;
  const terminal = { output: silent, signal: new AbortController().signal };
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
  (hostOf(cluster) as ThreadHost).clients.record(
    new RequestLog(hostTime, options, (one) => history.add(one)),
  );
  const reads = checkReadsOf(cluster);
  const events: TimedEvent[] = [];
  cluster.events.follow((event) => events.push(event));
  const log = new CallLog(plan.module!.source);
  let [startMs, operations, errors] = [log.nowMs, 0, 0];
  let problem: Problem | null;
  try {
    if (tellsStory) observeCalls(log.observe);
    await session.prepare();
    const timeline = new Timeline(session);
    await timeline.measure({
      partCount: PART_COUNT,
      onBegin: () => {
        startMs = log.nowMs;
      },
      onFinished({ errorCode }) {
        operations += 1;
        if (errorCode !== null) errors += 1;
      },
    });
    const results = await timeline.finish();
    observeCalls(null);
    const failed = results.events.find(({ error }) => error !== null);
    if (failed)
      throw new InputError(
        `The event "${failed.atSeconds}s ${failed.command}" failed: ${failed.error}`,
      );
    const message = await session.verify();
    const broken =
      failuresOf({ ...results, events: [] })[0] ??
      (await brokenGuaranteeOf(cluster, history, events, reads));
    problem = broken
      ? { kind: 'guarantee', message: broken }
      : message
        ? { kind: 'verify', message }
        : null;
  } catch (error) {
    if (error instanceof InputError && !(error instanceof OperationError)) throw error;
    const message = messageOf(error).replace(`Workload ${plan.module!.name}: `, '');
    problem = { kind: error instanceof OperationError ? 'error' : 'guarantee', message };
  } finally {
    observeCalls(null);
  }
  const timeline = commandsOf(plan).filter(
    ({ atSeconds }) => startMs + 1000 * atSeconds <= log.nowMs,
  );
  const evidence = { cluster, startMs, timeline, events, calls: log.calls, history };
  return {
    ...{ problem, seconds: plan.workload.secondsMax!, operations, errors },
    events: plan.events!.flatMap(({ atSeconds, command, fault, chaos }) =>
      chaos ? [] : { atSeconds, command, fault },
    ),
    fingerprint: simulation!.fingerprint,
    story: tellsStory && problem ? storyOf(evidence, problem.message) : null,
  };
}
