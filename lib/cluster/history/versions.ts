/** Compares the versions of one key's recorded requests, to find the writes that a read or a later write has missed. */
import type { LoggedRequest } from '../../client/logged-request.ts';
import { VALUE_BYTES_MAX } from '../../client/request-log.ts';
import { equalBytes } from '../../core/base/bytes.ts';
import type { DottedSibling } from '../../core/clock/version-set.ts';
import { counterOf, type VersionVector } from '../../core/clock/version-vector.ts';

type Request = Pick<LoggedRequest, 'startMs' | 'endMs' | 'vector' | 'siblings'>;

/** True if a vector includes a write whose dot is known. */
export function includes(vector: VersionVector, { siblings }: Pick<Request, 'siblings'>): boolean {
  const [dot] = siblings ?? [];
  return dot !== undefined && dot.counter > 0 && counterOf(vector, dot.actor) >= dot.counter;
}

export function isAcknowledged({ type, error }: LoggedRequest): boolean {
  return type === 'write' && error === null;
}

/** True if a request has read or written this version. */
export function has({ siblings }: Request, { actor, counter }: DottedSibling): boolean {
  return siblings?.some((one) => one.actor === actor && one.counter === counter) === true;
}

/**
 * True if a version has the value of a write whose outcome, and therefore whose dot, is unknown. An equal value
 * proves nothing if its version existed before, or belongs to an acknowledged write.
 */
export function isValueOfFailed(
  write: LoggedRequest,
  version: DottedSibling,
  requests: readonly LoggedRequest[],
): boolean {
  const own = write.siblings?.[0]?.value;
  if (write.type !== 'write' || write.error?.definite !== false || own === undefined) return false;
  const value = version.value?.subarray(0, VALUE_BYTES_MAX) ?? null;
  const isEqual = value === null || own === null ? value === own : equalBytes(own, value);
  const isKnown = (one: LoggedRequest): boolean =>
    (isAcknowledged(one) || one.endMs < write.startMs) && has(one, version);
  return isEqual && !requests.some(isKnown);
}

/** Returns the values that were neither deleted nor expired at a time. */
export function liveSiblingsOf(
  { siblings }: Pick<Request, 'siblings'>,
  atMs: number,
): NonNullable<Request['siblings']> {
  return (siblings ?? []).filter(({ value, expiresMs }) => value !== null && expiresMs > atMs);
}

/**
 * Returns the latest write that was acknowledged before a read started, and that the read's result does not
 * reflect. Nodes eventually remove the traces of deleted and replaced values, so a vector alone cannot decide that.
 */
export function missedWriteOf<Write extends LoggedRequest>(
  read: Request,
  requests: readonly Write[],
): Write | undefined {
  if (read.siblings === null) return undefined;
  const values = liveSiblingsOf(read, read.endMs);
  const reflected: Write[] = [];
  for (const write of requests.toReversed()) {
    if (write.type === 'read' || write.error?.definite === true || write.siblings === null)
      continue;
    const isRemoval = liveSiblingsOf(write, read.endMs).length === 0;
    const isReflected =
      includes(read.vector, write) ||
      (isRemoval && !values.some((one) => counterOf(write.vector, one.actor) >= one.counter)) ||
      reflected.some((later) => includes(later.vector, write));
    if (isReflected) reflected.push(write);
    else if (isAcknowledged(write) && write.siblings[0]!.counter > 0 && write.endMs < read.startMs)
      return write;
  }
  return undefined;
}

/** True if Ringlet guarantees that a read sees a write, because their strict quorums overlap. */
export function mustSee({ quorum: r }: LoggedRequest, { quorum: w }: LoggedRequest): boolean {
  const areStrict = [r, w].every((quorum) => quorum?.isStrict && quorum.zone === null);
  return areStrict && r!.n === w!.n && r!.size + w!.size > r!.n;
}

/**
 * Returns the write to which last-writer-wins has lost an acknowledged one. That write must not have seen it,
 * and must be concurrent or based on an outdated read. A plain overwrite loses nothing.
 * @param wasUnaware Says whether the records show that a later write's coordinator had not received the first one.
 */
export function winnerOver<Write extends LoggedRequest>(
  lost: Write,
  requests: readonly Write[],
  wasUnaware: (later: Write) => boolean,
): Write | undefined {
  if (!isAcknowledged(lost) || !lost.lastWriterWins) return undefined;
  const compare = ({ siblings: a }: Write, { siblings: b }: Write): number =>
    a![0]!.counter - b![0]!.counter || a![0]!.actor - b![0]!.actor;
  const later = requests.filter((one) => isAcknowledged(one) && compare(one, lost) > 0);
  if (later.some(({ seen }) => includes(seen, lost))) return undefined;
  const [next] = later.sort(compare);
  const isConcurrent =
    next && (next.startMs < lost.endMs || next.seen.length > 0 || wasUnaware(next));
  return isConcurrent ? next : undefined;
}
