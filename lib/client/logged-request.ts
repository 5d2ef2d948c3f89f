/** An entry of the request log (`request-log.ts`). */
import type { ActorAddress, PartitionId, RecordKey } from '../core/base/address.ts';
import type { DottedSibling } from '../core/clock/version-set.ts';
import type { VersionVector } from '../core/clock/version-vector.ts';

/** A finished request. It is plain data, because client processes send it to their host. */
export interface LoggedRequest {
  readonly key: RecordKey;
  readonly type: 'read' | 'write';
  /** Unix times in milliseconds. No two events of one log have the same time. */
  startMs: number;
  endMs: number;
  readonly location: string | null;
  /** The call that the request is a part of, such as `set`, if it is not a call of its own. */
  readonly caller: string | null;
  /** The replicas and the size of their quorum, or `null` if the request was never sent. */
  quorum: {
    partition: PartitionId;
    n: number;
    size: number;
    isStrict: boolean;
    isLocal: boolean;
  } | null;
  coordinator: ActorAddress | null;
  traceId: number | null;
  /** The replies to a write that needed no coordinator. The last of them can follow `endMs`. */
  readonly replies: [node: ActorAddress, status: string][];
  error: { readonly code: string; readonly problem: string; readonly definite: boolean } | null;
  isCached: boolean;
  /** True for a failed call of a map, as opposed to one of the requests with which the sequencer served it. */
  isCall: boolean;
  /**
   * The values that were read or written, shortened to `VALUE_BYTES_MAX`. A write whose dot is unknown has
   * the counter 0. It is `null` if a read failed, or came from the sequencer's cache.
   */
  siblings: readonly DottedSibling[] | null;
  /** The writes that a read's result includes, or that a write's result is known to replace. */
  vector: VersionVector;
  /** The writes that a writer had seen. */
  seen: VersionVector;
  lastWriterWins: boolean;
}
