/**
 * Takes over a write from a coordinator that could not reach enough nodes.
 *
 * Invariant: the write keeps the dot that its first coordinator gave it. So it takes effect once,
 * also if that coordinator gets on with it later.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { contextOf, decodeVersionSet } from '../../../lib/core/clock/version-set.ts';
import { counterOf } from '../../../lib/core/clock/version-vector.ts';
import type { ClientPut, MadeWrite } from '../../../lib/core/protocol/messages.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import type { CoordinateResult, Replica } from '../../replica/replica.ts';

/** Stores the record of a write that was made elsewhere. @param hintFor as for `Replica.coordinate` */
export function adoptForwardedWrite(
  context: Context,
  replica: Replica,
  { partition, key }: ClientPut,
  { record, epoch, dot, context: after }: MadeWrite,
  hintFor: ActorAddress | null,
): CoordinateResult {
  const status = replica.merge(context, partition, key, record, epoch, hintFor);
  if (status !== 'stored' && status !== 'stale') return { status };
  const held = replica.readWithHint(partition, key);
  if (!(held instanceof Uint8Array)) return { status: 'unavailable' };
  // A record from before a collection can only be read anew by the node that sent it. But the first
  // coordinator's own copy may have come before the collection.
  const isKnown = counterOf(contextOf(decodeVersionSet(held)), dot.actor) >= dot.counter;
  if (status === 'stale' && !isKnown) return { status: 'unavailable' };
  return { status: 'stored', record: held, epoch: replica.epochOf(partition), after, dot };
}
