/** Identifies the execution of an operation that has ended a run, because it threw an error or hung. */
import { quote } from '../../core/errors.ts';
import { formatSeconds } from '../../simulator/internal.ts';
import type { Execution, ModuleCall } from './call-log.ts';
import { callerOf, withPosition } from './call-patterns.ts';

export interface OperationLog {
  /** They are ordered by their start. */
  readonly operations: readonly Execution[];
  /** The Unix time at which the run has failed. */
  readonly nowMs: number;
}

/** A problem quotes an error if it contains this much of its message. */
const QUOTE_LENGTH = 60;

/** Timers have a resolution of a millisecond. */
const TIMER_ERROR_MS = 1;

export function quotes(problem: string, message: string | null | undefined): boolean {
  return !!message && problem.includes(message.replace(/\s+/g, ' ').trim().slice(0, QUOTE_LENGTH));
}

export function isOfOperation(problem: string): boolean {
  return problem.startsWith('operation "');
}

/** Returns the execution that the problem concerns, or `null` if there is none or it was not recorded. */
export function failedOperationOf(
  problem: string,
  { operations, nowMs }: OperationLog,
  killedMsOf: (execution: Execution) => number,
): Execution | null {
  const named = (verb: string): Execution[] =>
    operations.filter(({ name }) => problem.startsWith(`operation ${quote(name)} ${verb}`));
  // The first unexpected error ends the run. The problem describes a thrown value that has no message in its own way.
  const [thrower] = named('failed')
    .filter(({ isErrorUnexpected }) => isErrorUnexpected)
    .sort((a, b) => a.endMs - b.endMs)
    .filter(({ error }) => !error || quotes(problem, error) || problem.includes(': it threw '));
  // The time limit applies to the oldest operation. Later ones can be in flight without being hung.
  const limitMs = Number(/ did not finish within (\d+) ms/.exec(problem)?.[1]);
  const hung = named('did not finish').find(
    (one) =>
      !Number.isFinite(Math.min(one.endMs, killedMsOf(one))) &&
      nowMs - one.startMs >= limitMs - TIMER_ERROR_MS,
  );
  return thrower ?? hung ?? null;
}

/** Returns the sentences that say which execution has failed, when, and after which call. */
export function describeFailedOperation(
  operation: Execution | null,
  calls: readonly ModuleCall[],
  runStartMs: number,
): string {
  if (operation === null) return 'The execution of the operation that failed was not recorded.';
  const { instance, startMs, endMs } = operation;
  const end = Number.isFinite(endMs)
    ? `threw the error at ${formatSeconds(endMs - runStartMs)}`
    : 'hung';
  const last = calls.findLast((call) => call.operation === operation);
  const detail =
    last === undefined
      ? 'No call of the cluster was recorded for it'
      : `Its last call was ${withPosition(last)}${Number.isFinite(last.endMs) ? '' : ', which was still in flight'}`;
  return `The operation ${callerOf({ operation, instance })} started at ${formatSeconds(startMs - runStartMs)} and ${end}. ${detail}.`;
}
