/** A write under way at its coordinator. */
import type {
  ActorAddress,
  PartitionId,
  RecordKey,
  RequestId,
} from '../../../lib/core/base/address.ts';
import type { VersionVector, VersionVectorEntry } from '../../../lib/core/clock/version-vector.ts';
import type { StoreProgress } from '../../../lib/core/protocol/messages.ts';
import type { MembershipView } from '../../../lib/core/ring/membership.ts';
import type { Linked } from '../../../lib/core/runtime/request-list.ts';
import { addFallbackSlot, type PutCore } from './put-core.ts';

/**
 * It outlives its answer for a while if copies are still under way. The client's message is not kept,
 * because its value is a view of a much larger buffer.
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
  /** The ring that gave the owners. */
  readonly view: MembershipView;
  /**
   * The fallbacks that were asked, in the order of their slots. If this node is no owner, it is the
   * first.
   */
  readonly fallbacks: ActorAddress[];
  readonly core: PutCore;
  /** The context after the write; empty if siblings remain that its writer has not seen. */
  readonly after: VersionVector;
  readonly dot: VersionVectorEntry;
  /** This node's store with the commit that has the write. */
  readonly progress: StoreProgress;
  readonly startedMs: number;
  /**
   * When the client must have its answer. After the answer: when the write no longer waits for
   * copies.
   */
  deadlineMs: number;
  state: 'unanswered' | 'answered' | 'ended';
  /**
   * When copies that are not safe by then go to fallbacks too, and how long after that to the next
   * fallbacks.
   */
  handOffMs: number;
  handOffDelayMs: number;
  /** A node has been silent for so long that a fallback was asked. */
  hasUnresponsive: boolean;
  /** The client was told that too few nodes answer. */
  isStalled: boolean;
  /** When copies that were not answered are sent again, and how long after that once more. */
  resendMs: number;
  resendDelayMs: number;
  /** Nodes that were sent the record again in a later collection epoch, once for each time. */
  resent: readonly ActorAddress[];
}

/** From now on a fallback stands in for an owner. @returns the fallback's slot */
export function addFallbackFor(
  { fallbacks, core }: CoordinatedPut,
  fallback: ActorAddress,
  owner: number,
): number {
  fallbacks.push(fallback);
  return addFallbackSlot(core, owner);
}
