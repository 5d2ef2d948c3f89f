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
  /** The partition and the quorum, or `null` if the request was never sent. */
  quorum: {
    partition: PartitionId;
    n: number;
    size: number;
    isStrict: boolean;
    /** The zone whose replica nodes count toward a local quorum, or `null` for any other quorum. */
    zone: string | null;
  } | null;
  /** The replica nodes of the key when the request started. It is empty for a failed call of a map. */
  replicas: readonly ActorAddress[];
  /** The node to which the client sent its last attempt. */
  coordinator: ActorAddress | null;
  /** The first node that replied to a successful read, and the number of replies in its result. */
  responder: ActorAddress | null;
  replyCount: number | null;
  traceId: number | null;
  /** The replies to a write that needed no coordinator, with their times. The last can follow `endMs`. */
  readonly replies: [node: ActorAddress, status: string, atMs: number][];
  error: { readonly code: string; readonly problem: string; readonly definite: boolean } | null;
  isCached: boolean;
  /** True for a failed call of a map, as opposed to one of the requests with which the sequencer served it. */
  isCall: boolean;
  /**
   * True if the log has dropped this request, and may drop the others of its type and its map or bucket for the
   * rest of the second. Only its key, type and times are known.
   */
  isDropped: boolean;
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
