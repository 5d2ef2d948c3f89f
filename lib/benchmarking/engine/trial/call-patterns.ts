/**
 * Finds the patterns in a module's calls that most often explain a wrong result: a retry after an unknown
 * outcome, a write that is based on an outdated read, a callback that runs again, and an item that expires while its writer still works.
 */
import { formatSeconds } from '../../../sim/internal.ts';
import type { ModuleCall } from './call-log.ts';

export interface Observation {
  readonly atMs: number;
  readonly text: string;
  readonly calls: readonly ModuleCall[];
}

interface Context {
  readonly startMs: number;
  /** Returns the time at which the value that a call has written expires. */
  expiryOf(call: ModuleCall): number;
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

const isWrite = ({ method }: ModuleCall): boolean => WRITES.includes(method);
const hasWritten = (call: ModuleCall): boolean =>
  isWrite(call) && (call.error?.isUnknown ?? call.result !== 'false');
const at = ({ position }: ModuleCall): string => position && ` at ${position}`;

export function patternsOf(calls: readonly ModuleCall[], context: Context): Observation[] {
  const byOperation = Map.groupBy(calls, ({ operation }) => operation);
  const bySubject = Map.groupBy(calls, ({ subject }) => subject);
  return calls.flatMap((call) => {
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
  const text = `${call.operation} repeated ${call.text}${at(call)} after an attempt whose outcome was unknown. Both attempts can have been applied, which is safe only if the write is idempotent.`;
  return { atMs: call.startMs, text, calls: [first, call] };
}

function rerun(call: ModuleCall): Observation | null {
  if (call.callbackCount < 2) return null;
  const text = `${call.operation} called ${call.text}${at(call)}, which ran its callback ${call.callbackCount} times. That happens after a conflict, so the callback must have no side effects.`;
  return { atMs: call.startMs, text, calls: [call] };
}

function lostUpdate(
  call: ModuleCall,
  read: ModuleCall | undefined,
  others: readonly ModuleCall[],
): Observation | null {
  const isUnconditional = call.method === 'set' && !call.text.includes('ifVersion');
  if (!isUnconditional || !hasWritten(call) || !READS.includes(read?.method ?? '') || read!.error)
    return null;
  const other = others.findLast(
    ({ startRank, endRank }) => endRank > read!.endRank && startRank < call.startRank,
  );
  if (other === undefined) return null;
  const advice =
    call.target.kind === 'map'
      ? 'A transaction or update() would have seen that write.'
      : 'A bucket cannot prevent that between processes, even with update(), so use a map.';
  const text = `${call.operation} read ${call.subject}${at(read!)} and overwrote it${at(call)}, but ${other.operation ?? 'background work'} wrote it in between. ${advice}`;
  return { atMs: call.startMs, text, calls: [read!, other, call] };
}

function expiry(
  call: ModuleCall,
  own: readonly ModuleCall[],
  others: readonly ModuleCall[],
  { startMs, expiryOf }: Context,
): Observation | null {
  const { endMs } = own.at(-1)!;
  const expiresMs = hasWritten(call) ? expiryOf(call) : Number.POSITIVE_INFINITY;
  const next = others.find(
    (one) => one.method === call.method && one.endMs >= expiresMs && one.startMs < endMs,
  );
  if (next === undefined || expiresMs >= endMs) return null;
  const text = `${call.operation} wrote ${call.subject}${at(call)} with a TTL, which expired at ${formatSeconds(expiresMs - startMs)}, before that operation had finished. Then ${next.operation ?? 'background work'} wrote it too. If it is a lease, both held it at once.`;
  return { atMs: next.endMs, text, calls: [call, next, own.at(-1)!] };
}
