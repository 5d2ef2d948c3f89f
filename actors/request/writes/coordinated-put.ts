/** The state of one write on its coordinator. */
import type {
  ActorAddress,
  PartitionId,
  RecordKey,
  RequestId,
} from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import type { VersionVector, VersionVectorEntry } from '../../../lib/core/clock/version-vector.ts';
import type { StoreProgress } from '../../../lib/core/protocol/messages.ts';
import type { MembershipView } from '../../../lib/core/ring/membership.ts';
import type { Linked } from '../../../lib/core/runtime/request-list.ts';
import { addFallbackSlot, type PutCore } from './put-core.ts';

/**
 * A write in flight. After the response to the client, it remains for a short time while replicas
 * are outstanding. The client's message is not kept, because its value is a view into a much larger
 * buffer.
 */
export interface CoordinatedPut extends Linked<CoordinatedPut> {
  readonly id: RequestId;
  readonly client: ActorAddress;
  readonly clientRequestId: RequestId;
  readonly partition: PartitionId;
  readonly key: RecordKey;
  readonly replicationFactor: number;
  readonly isStrict: boolean;
  readonly owners: readonly ActorAddress[];
  /** The view of the ring from which the replica nodes were chosen. */
  readonly view: MembershipView;
  /**
   * The fallback nodes, in the order in which they were contacted. If this node is not a replica
   * node, it comes first.
   */
  readonly fallbacks: ActorAddress[];
  readonly core: PutCore;
  /**
   * The causal context to return to the writer, which is empty if siblings remain that the writer
   * has not seen.
   */
  readonly after: VersionVector;
  readonly dot: VersionVectorEntry;
  /** This store's incarnation and the number of the commit that contains the write. */
  readonly progress: StoreProgress;
  readonly startedMs: number;
  /**
   * The client's deadline, or, after the response, the time until which the write waits for
   * outstanding replicas.
   */
  deadlineMs: number;
  state: 'unanswered' | 'answered' | 'ended';
  /** The commit with the coordinator's own replica, which must be durable before the response leaves. */
  readonly ownCommit: number;
  /**
   * When the write next turns to fallback nodes, which stand in for replica nodes that have not
   * acknowledged it. `handOffDelayMs` is the current delay between such attempts.
   */
  handOffMs: number;
  handOffDelayMs: number;
  /**
   * True if a node has been unresponsive for long enough that the write has tried fallback nodes.
   */
  hasUnresponsive: boolean;
  /** True if the client was notified that too few nodes respond. */
  isStalled: boolean;
  /** True if a node has rejected the record because its disk is full. */
  sawFullDisk: boolean;
  /**
   * When the record is next resent to nodes that have not replied, and the current resend delay.
   */
  resendMs: number;
  resendDelayMs: number;
  /** The nodes to which the record was resent in a later GC epoch, with one entry per resend. */
  resent: readonly ActorAddress[];
}

/**
 * Adds a fallback node that stands in for `owners[owner]`. Returns the fallback's index in the
 * quorum tally.
 */
export function addFallbackFor(
  { isStrict, owners, fallbacks, core }: CoordinatedPut,
  fallback: ActorAddress,
  owner: number,
): number {
  assert(!isStrict, 'a strict write uses no fallback node');
  assert(owner >= 0 && owner < owners.length, 'a fallback node stands in for a replica node');
  assert(
    !owners.includes(fallback) && !fallbacks.includes(fallback),
    'a node counts only once toward a write quorum',
  );
  fallbacks.push(fallback);
  return addFallbackSlot(core, owner);
}
