/**
 * Runs the steps of the SLO search. A step is an open-loop load at one rate.
 *
 * Invariant: a step ends only when all of its operations have completed, unless it is interrupted.
 */
import { formatCount } from '../../terminal/output.ts';
import { type PhaseReport, runPhase } from '../run/phase.ts';
import type { BenchStore } from '../targets/store.ts';
import type { CoreWorkload, Operation } from '../workload/core-workload.ts';
import type { Objective } from './objective.ts';
import { StepRecorder, type Verdict } from './step-recorder.ts';

/** The settings that all steps of a search share. */
export interface StepSetup {
  readonly objectives: readonly Objective[];
  readonly seconds: number;
  /** The user's limit on operations in flight, or `null` to derive it from the rate and the SLO. */
  readonly clients: number | null;
  readonly source: CoreWorkload;
  readonly store: BenchStore;
  readonly signal: AbortSignal;
}

export interface Step
  extends Verdict,
    Pick<PhaseReport, 'operations' | 'errors' | 'errorsByCode' | 'notStarted'> {
  readonly targetPerSecond: number;
  /** The limit on operations in flight. */
  readonly clients: number;
  /** True if that limit delayed operations, and a higher limit might have changed the outcome. */
  readonly throttled: boolean;
}

/** The range of the derived limit on operations in flight. */
const CLIENTS_MIN = 1024;
const CLIENTS_MAX = 65_536;

/** The light load that probes for the end of a backlog, and the limit on the number of probes. */
const PROBE = { targetPerSecond: 200, secondsMax: 0.25, countMax: 40 } as const;

/** Runs one step, and resolves to `null` if it is interrupted. */
export async function runStep(setup: StepSetup, rate: number): Promise<Step | null> {
  const { objectives, seconds, signal } = setup;
  // By Little's law, a store with this many operations in flight takes twice as long as the SLO
  // allows. A limit of that size therefore delays operations only in a step that is already too slow.
  const limitMs = Math.max(...objectives.map((objective) => objective.limitMs));
  const clientsNeeded = Math.ceil((2 * rate * limitMs) / 1000);
  const clients = setup.clients ?? Math.min(CLIENTS_MAX, Math.max(CLIENTS_MIN, clientsNeeded));
  const recorder = new StepRecorder(objectives, rate, seconds);
  let inFlightCount = 0;
  let hasReachedLimit = false;
  const phase = {
    ...phaseOf(setup, `${formatCount(rate)} ops/s`, seconds),
    next: (): Operation => {
      inFlightCount += 1;
      hasReachedLimit ||= inFlightCount === clients;
      return setup.source.drawOperation();
    },
    observer: {
      onFinished: (_: Operation, latencyMs: number, error: unknown): void => {
        inFlightCount -= 1;
        recorder.record(latencyMs, error !== null, performance.now());
      },
    },
  };
  const run = await runPhase({ clients, targetPerSecond: rate }, phase, setup.store, setup);
  if (signal.aborted) return null;
  const { operations, errors, errorsByCode, notStarted } = run;
  return {
    targetPerSecond: rate,
    ...recorder.verdict(notStarted),
    ...{ operations, errors, errorsByCode, notStarted, clients },
    throttled: hasReachedLimit && clients < clientsNeeded,
  };
}

/** Runs a closed loop for the length of a step, to estimate the peak rate. */
export function runPeak(setup: StepSetup, clients: number): Promise<PhaseReport> {
  const phase = phaseOf(setup, 'peak', setup.seconds);
  return runPhase({ clients, targetPerSecond: null }, phase, setup.store, setup);
}

/**
 * Waits until the store has recovered from an overload. Nodes can still have queued work after the
 * last response, such as requests that timed out and writes to the remaining replicas. The function
 * probes with a light load until its errors and its latency stop falling.
 */
export async function settle(setup: StepSetup): Promise<void> {
  const phase = phaseOf(setup, 'settle', Math.min(PROBE.secondsMax, setup.seconds / 4));
  const load = { clients: CLIENTS_MIN, targetPerSecond: PROBE.targetPerSecond };
  let previous: PhaseReport | null = null;
  for (let count = 0; count < PROBE.countMax && !setup.signal.aborted; count++) {
    const probe = await runPhase(load, phase, setup.store, setup);
    if (previous !== null && probe.errors >= previous.errors && probe.mean >= previous.mean / 2) {
      return;
    }
    previous = probe;
  }
}

function phaseOf({ source }: StepSetup, label: string, secondsMax: number) {
  return {
    label,
    count: Number.POSITIVE_INFINITY,
    secondsMax,
    next: (): Operation => source.drawOperation(),
    onInserted: (operation: Operation): void => source.finishInsert(operation),
  };
}
