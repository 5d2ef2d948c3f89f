/**
 * Coordinator failover for writes: adopts a write that the client forwarded from a coordinator that
 * could not reach enough nodes.
 *
 * Invariant: the write keeps the dot from its first coordinator. It is therefore idempotent, and
 * takes effect once even if that coordinator completes it later.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { contextOf, decodeVersionSet } from '../../../lib/core/clock/version-set.ts';
import { counterOf } from '../../../lib/core/clock/version-vector.ts';
import type { ClientPut, VersionedWrite } from '../../../lib/core/protocol/messages.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import type { CoordinateResult, Replica } from '../../replica/replica.ts';

/**
 * Stores the record of a write that another coordinator created.
 * @param hintFor See `Replica.coordinate`.
 */
export function adoptForwardedWrite(
  context: Context,
  replica: Replica,
  { partition, key }: ClientPut,
  { record, epoch, dot, context: after }: VersionedWrite,
  hintFor: ActorAddress | null,
): CoordinateResult {
  const status = replica.merge(context, partition, key, record, epoch, hintFor);
  if (status !== 'stored' && status !== 'stale') return { status };
  const held = replica.readWithHint(partition, key);
  if (!(held instanceof Uint8Array)) return { status: 'unavailable' };
  // The forwarded record is rejected as stale if it predates a GC round. Only the first coordinator
  // could read a current version. The write can still continue if this node already stores it,
  // because it was replicated here before the round.
  const isKnown = counterOf(contextOf(decodeVersionSet(held)), dot.actor) >= dot.counter;
  if (status === 'stale' && !isKnown) return { status: 'unavailable' };
  return { status: 'stored', record: held, epoch: replica.epochOf(partition), after, dot };
}
