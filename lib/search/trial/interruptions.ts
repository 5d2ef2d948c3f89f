/** Finds the periods in which a fault was active, and the executions that the kill or pause of an instance has interrupted. */
import { type Fault, undoOf, victimsOf } from '../../faults/fault.ts';
import { formatSeconds } from '../../simulator/internal.ts';
import type { Execution, ModuleCall } from './call-log.ts';
import {
  callerOf,
  hasWritten,
  isEnclosing,
  isWrite,
  type Observation,
  withPosition,
} from './call-patterns.ts';

/** An event of the timeline, at the time when it took effect. */
export interface PlayedEvent {
  readonly atSeconds: number;
  /** The time in the timeline. It is earlier than `atSeconds` if the fault has waited for a call. */
  readonly dueSeconds?: number;
  readonly command: string;
  /** It is absent for an event that is not a fault, such as a change of the rate. */
  readonly fault?: Fault | undefined;
}

export interface FaultPeriod {
  readonly fault: Fault;
  readonly command: string;
  /** The instance or node, or `null` for a fault of the network. */
  readonly victim: string | null;
  /** These are Unix times. The end is infinite if the fault was never removed. */
  readonly startMs: number;
  readonly endMs: number;
  /** True if no event has ended the fault, and the instance ran again once the faults were removed after the run. */
  readonly outlastsRun: boolean;
}

export interface Interruption extends Observation {
  readonly period: FaultPeriod;
  /** The calls that were in flight. */
  readonly during: readonly ModuleCall[];
  /** 2 if the execution had completed a write, 1 if it has any other write, and otherwise 0. */
  readonly weight: number;
}

/** A fault strikes before such a call is sent, or after it has finished and before the instance sees its result. */
interface TriggeringCall {
  readonly call: ModuleCall;
  readonly when: 'before' | 'after';
}

/** Times that are computed from seconds have rounding errors. */
const TOLERANCE_MS = 0.01;

/** Returns the Unix time at which the process of an execution was killed, which is infinite if it never was. */
export function killedMsOf(
  { instance, startMs }: Execution,
  timeline: readonly PlayedEvent[],
  runStartMs: number,
): number {
  const kill = timeline.find(
    ({ atSeconds, fault }) =>
      endsProcess(fault) &&
      victimsOf(fault!).some((victim) => victim === instance) &&
      runStartMs + 1000 * atSeconds >= startMs - TOLERANCE_MS,
  );
  return runStartMs + 1000 * (kill?.atSeconds ?? Number.POSITIVE_INFINITY);
}

/** A restart first kills an instance that is still running. */
function endsProcess(fault: Fault | undefined): boolean {
  return fault?.type === 'kill' || fault?.type === 'restart';
}

export function periodsOf(
  timeline: readonly PlayedEvent[],
  calls: readonly ModuleCall[],
  runStartMs: number,
): FaultPeriod[] {
  return timeline.flatMap(({ atSeconds, command, fault }, index) => {
    const undo = fault && undoOf(fault);
    if (!fault || !undo) return [];
    const victims = victimsOf(fault);
    return (victims.length === 0 ? [null] : victims).map((victim) => {
      const end = timeline.slice(index + 1).find(({ fault: later }) => {
        const isKilled = fault.type === 'freeze' && endsProcess(later);
        if (later === undefined || (later.type !== undo.type && !isKilled)) return false;
        return victim === null || victimsOf(later).includes(victim);
      });
      const startMs = runStartMs + 1000 * atSeconds;
      // The end of a run removes the remaining faults without an event, so the instance's next activity shows it.
      const isStop = fault.type === 'freeze' || fault.type === 'kill';
      const resumedMs = calls
        .flatMap((call) => (isStop && call.instance === victim ? [call.startMs, call.endMs] : []))
        .reduce(
          (first, ms) => (ms > startMs + TOLERANCE_MS ? Math.min(first, ms) : first),
          Number.POSITIVE_INFINITY,
        );
      const endMs = end === undefined ? resumedMs : runStartMs + 1000 * end.atSeconds;
      const outlastsRun = end === undefined && Number.isFinite(endMs);
      return { fault, command, victim, startMs, endMs, outlastsRun };
    });
  });
}

export function interruptionsOf(
  calls: readonly ModuleCall[],
  periods: readonly FaultPeriod[],
  runStartMs: number,
): Interruption[] {
  const executions = [...Map.groupBy(calls, (call) => call.operation ?? call).values()];
  const stops = periods.filter(({ fault }) => fault.type === 'kill' || fault.type === 'freeze');
  const triggers = new Map(stops.map((period) => [period, triggerOf(period, calls, stops)]));
  return executions.flatMap((own) => {
    const [first] = own as [ModuleCall];
    const endMs = (first.operation ?? first).endMs;
    const hits = stops.filter(
      ({ victim, startMs }) =>
        victim !== null &&
        victim === first.instance &&
        first.startMs <= startMs + TOLERANCE_MS &&
        endMs > startMs + TOLERANCE_MS,
    );
    // An execution never ends after a kill, but later faults concern another process.
    const killIndex = hits.findIndex(({ fault }) => fault.type === 'kill');
    return hits
      .slice(0, killIndex === -1 ? undefined : killIndex + 1)
      .map((period) => interruptionOf(own, period, triggers.get(period)!, runStartMs));
  });
}

/** Returns the call for which a fault has waited, or `null` if there is none or the records fit several. */
function triggerOf(
  { fault, victim, startMs: struckMs }: FaultPeriod,
  calls: readonly ModuleCall[],
  stops: readonly FaultPeriod[],
): TriggeringCall | null {
  if (!('trigger' in fault) || fault.trigger === undefined) return null;
  const { when } = fault.trigger;
  const killedMs = stops.findLast(
    (one) => one.victim === victim && one.fault.type === 'kill' && one.startMs < struckMs,
  )?.startMs;
  const fromMs = (when === 'before' ? struckMs - TOLERANCE_MS : killedMs) ?? 0;
  const [call, other] = calls.filter(
    (one) =>
      one.instance === victim &&
      !isEnclosing(one) &&
      one.startMs > fromMs &&
      one.startMs <= struckMs + TOLERANCE_MS &&
      one.endMs > struckMs + TOLERANCE_MS,
  );
  return call === undefined || other !== undefined ? null : { call, when };
}

function interruptionOf(
  own: readonly ModuleCall[],
  period: FaultPeriod,
  trigger: TriggeringCall | null,
  runStartMs: number,
): Interruption {
  const atMs = period.startMs + TOLERANCE_MS;
  const steps = own.filter((call) => !isEnclosing(call));
  const during = own.filter(({ startMs, endMs }) => startMs <= atMs && endMs > atMs);
  const [unsent, finished] = (['before', 'after'] as const).map((when) =>
    steps.find((call) => trigger?.when === when && trigger.call === call),
  );
  const done = steps.filter((call) => call.endMs <= atMs || call === finished);
  // The last write matters most, even if reads have followed it.
  const previous = [...new Set([done.findLast(hasWritten), done.at(-1)])].filter(
    (call) => call !== undefined,
  );
  const current = steps.findLast(
    (call) => during.includes(call) && call !== unsent && call !== finished,
  );
  const next = steps.find(({ startMs }) => startMs > atMs);
  const isKill = period.fault.type === 'kill';
  const caller = callerOf({ ...own[0]!, instance: null });
  const until = !isKill && period.outlastsRun ? ' until the faults were removed after the run' : '';
  const length =
    Number.isFinite(period.endMs) && !period.outlastsRun
      ? ` for ${formatSeconds(period.endMs - period.startMs)}`
      : '';
  const start = `${period.victim} was ${isKill ? 'killed' : `paused${length}`} at ${formatSeconds(period.startMs - runStartMs)}${until}`;
  const following = unsent ?? (current === undefined ? next : undefined);
  const after =
    previous.length === 0 ? '' : `after ${previous.map(withPosition).join(' and then ')}`;
  const place =
    following !== undefined
      ? `${after ? `between two calls of ${caller}: ${after}, and` : `in ${caller},`} before ${withPosition(following)}`
      : current !== undefined
        ? `during the call ${withPosition(current)} of ${caller}${after && `, ${after}`}`
        : `in ${caller}, ${after || `during ${withPosition(own[0]!)}`}, and before any further call`;
  const isInDoubt = current !== undefined && isWrite(current);
  const consequence = isKill
    ? ` The rest of ${caller} never ran${isInDoubt ? ', and the write in flight may have been applied' : ''}.`
    : '';
  return {
    ...{ period, during, atMs: period.startMs, text: `${start}, ${place}.${consequence}` },
    calls: [...new Set([...previous, current, following, own[0]])].filter(
      (call) => call !== undefined,
    ),
    weight: done.some(hasWritten) ? 2 : Number(own.some(isWrite)),
  };
}
