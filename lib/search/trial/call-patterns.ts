/**
 * Finds the patterns in a module's calls that most often explain a wrong result: a retry after an unknown
 * outcome, a write that is based on an outdated read, a callback or job that runs again, an item that expires
 * while its writer still works, and a timestamp from a skewed clock.
 */
import { formatSeconds } from '../../simulator/internal.ts';
import type { Execution, ModuleCall } from './call-log.ts';

export interface Observation {
  readonly atMs: number;
  readonly text: string;
  readonly calls: readonly ModuleCall[];
}

interface Context {
  readonly startMs: number;
  /** Returns the time at which the value that a call has written expires. */
  expiryOf(call: ModuleCall): number;
  /** Returns the time at which the process of an execution was killed, which is infinite if it never was. */
  killedMsOf(execution: Execution): number;
}

const READS = ['get', 'entry', 'has'];
const WRITES = [
  'set',
  'put',
  'add',
  'update',
  'delete',
  'transaction',
  'enqueue',
  'setMany',
  'batch',
];

const LOST_UPDATE_ADVICE: Partial<Record<ModuleCall['target']['kind'], string>> = {
  map: 'A transaction or update() would have seen that write.',
  bucket: 'A bucket cannot prevent that between processes, even with update(), so use a map.',
  redis: 'An atomic command, a script or WATCH would have seen that write.',
  table: 'A ConditionExpression would have seen that write.',
};

/** True for a call that contains other calls: a run of a job's handler, or a request of a process to itself. */
export const isEnclosing = ({ method }: ModuleCall): boolean =>
  method === 'attempt' || method === 'request';

export const isWrite = ({ method }: ModuleCall): boolean => WRITES.includes(method);
export const hasWritten = (call: ModuleCall): boolean =>
  isWrite(call) &&
  (call.error?.isUnknown ??
    call.result !== (call.method === 'add' && call.target.kind === 'redis' ? 'null' : 'false'));
const at = ({ position }: ModuleCall): string => position && ` at ${position}`;

/** Returns a phrase such as `deposit #12`, or `deposit #12 on app-1`. */
export function callerOf({
  operation,
  instance,
}: Pick<ModuleCall, 'operation' | 'instance'>): string {
  return `${operation?.label ?? 'background work'}${instance === null ? '' : ` on ${instance}`}`;
}

export function withPosition(call: ModuleCall): string {
  return `${call.text}${at(call)}`;
}

export function patternsOf(calls: readonly ModuleCall[], context: Context): Observation[] {
  const byOperation = Map.groupBy(calls, ({ operation }) => operation);
  const bySubject = Map.groupBy(calls, ({ subject }) => subject);
  return calls.flatMap((call) => {
    if (call.method === 'attempt')
      return repeatedJob(call, bySubject.get(call.subject)!, context) ?? [];
    if (call.operation === null || !isWrite(call)) return [];
    const [own, all] = [byOperation.get(call.operation)!, bySubject.get(call.subject)!];
    const previous = own.findLast(
      (one) => one.subject === call.subject && one.endRank < call.startRank,
    );
    const others = all.filter((one) => one.operation !== call.operation && hasWritten(one));
    return (
      retry(call, own) ??
      rerun(call) ??
      lostUpdate(call, previous, others) ??
      expiry(call, own, others, context) ??
      skewedTimestamp(call) ??
      []
    );
  });
}

function retry(call: ModuleCall, own: readonly ModuleCall[]): Observation | null {
  const first = own.findLast(
    (one) =>
      one.subject === call.subject &&
      one.method === call.method &&
      one.endRank < call.startRank &&
      one.error?.isUnknown,
  );
  if (first === undefined || !hasWritten(call)) return null;
  const text = `${callerOf(call)} repeated ${call.text}${at(call)} after an attempt whose outcome was unknown. Both attempts can have been applied, which is safe only if the write is idempotent.`;
  return { atMs: call.startMs, text, calls: [first, call] };
}

function rerun(call: ModuleCall): Observation | null {
  if (call.callbackCount < 2) return null;
  const text = `${callerOf(call)} called ${call.text}${at(call)}, which ran its callback ${call.callbackCount} times. That happens after a conflict, so the callback must have no side effects.`;
  return { atMs: call.startMs, text, calls: [call] };
}

function repeatedJob(
  call: ModuleCall,
  all: readonly ModuleCall[],
  context: Context,
): Observation | null {
  const earlier = all.findLast((one) => one.method === 'attempt' && one.startRank < call.startRank);
  if (earlier === undefined) return null;
  const text = `The job ${call.subject} ran as ${callerOf(earlier)}, and again as ${callerOf(call)}.${killBetween(earlier.operation!, call.operation!, context)} A job can run more than once, so its handler must be idempotent.`;
  return { atMs: call.startMs, text, calls: [earlier, call] };
}

/** Returns a sentence if the instance of a job's attempt was killed before it had acknowledged the job. */
function killBetween(
  first: Execution,
  second: Execution,
  { startMs, killedMsOf }: Context,
): string {
  const killedMs = killedMsOf(first);
  // The queue counts a further attempt only if it has stored no acknowledgment. A new job with the same ID starts at 1.
  const isRetry = second.attempt! > first.attempt!;
  if (!isRetry || first.error !== null || killedMs > second.startMs) return '';
  const state = Number.isFinite(first.endMs)
    ? `after the handler had returned at ${formatSeconds(first.endMs - startMs)}`
    : 'while the handler was running';
  return ` ${first.instance} was killed at ${formatSeconds(killedMs - startMs)}, ${state}, and before the queue had stored its acknowledgment.`;
}

function skewedTimestamp(call: ModuleCall): Observation | null {
  const { skewMs } = call;
  if (skewMs === 0) return null;
  const text = `${callerOf(call)} stored a time from its own clock with ${withPosition(call)}, while that clock was ${formatSeconds(Math.abs(skewMs))} ${skewMs > 0 ? 'ahead' : 'behind'}. The timestamps of different machines do not order their writes.`;
  return { atMs: call.startMs, text, calls: [call] };
}

function lostUpdate(
  call: ModuleCall,
  read: ModuleCall | undefined,
  others: readonly ModuleCall[],
): Observation | null {
  const isUnconditional =
    call.method === 'set' && !call.text.includes('ifVersion') && call.result !== "'QUEUED'";
  if (!isUnconditional || !hasWritten(call) || !READS.includes(read?.method ?? '') || read!.error)
    return null;
  const other = others.findLast(({ endRank }) => endRank > read!.endRank && endRank < call.endRank);
  if (other === undefined) return null;
  // A write that overlaps the read or the overwrite can have been applied on either side of it.
  const isCertain =
    other.error === null && read!.endRank < other.startRank && other.startRank < call.startRank;
  const text = `${callerOf(call)} read ${call.subject}${at(read!)} and overwrote it${at(call)}, but ${callerOf(other)} ${isCertain ? 'wrote' : 'can have written'} it in between. ${LOST_UPDATE_ADVICE[call.target.kind]}`;
  return { atMs: call.startMs, text, calls: [read!, other, call] };
}

function expiry(
  call: ModuleCall,
  own: readonly ModuleCall[],
  others: readonly ModuleCall[],
  { startMs, expiryOf }: Context,
): Observation | null {
  // An execution that never ends was killed or has hung, so only its calls show how long it worked.
  const { endMs: finishedMs } = call.operation!;
  const last = own.at(-1)!;
  const endMs = [finishedMs, last.endMs, last.startMs].find(Number.isFinite)!;
  const expiresMs = hasWritten(call) ? expiryOf(call) : Number.POSITIVE_INFINITY;
  const next = others.find(
    (one) => one.method === call.method && one.endMs >= expiresMs && one.startMs < endMs,
  );
  if (next === undefined || expiresMs >= endMs) return null;
  const text = `${callerOf(call)} wrote ${call.subject}${at(call)} with a TTL, which expired at ${formatSeconds(expiresMs - startMs)}, before that operation had finished. Then ${callerOf(next)} wrote it too. If it is a lease, both held it at once.`;
  return { atMs: next.endMs, text, calls: [call, next, last] };
}
