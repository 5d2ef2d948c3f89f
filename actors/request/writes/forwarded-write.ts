/**
 * Adopts a write that already has its dot, so that this node only has to replicate it. The write
 * comes from the sequencer, or from a coordinator that could not reach enough nodes.
 *
 * Invariant: the write keeps its dot. It is therefore idempotent, and takes effect once even if an
 * earlier attempt completes later.
 */

import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { LARGE_VALUE_BYTES } from '../../../lib/core/base/padded-bytes.ts';
import { newestSequenceNumber } from '../../../lib/core/clock/sequenced-record.ts';
import { contextOf, decodeVersionSet } from '../../../lib/core/clock/version-set.ts';
import { counterOf, SEQUENCER } from '../../../lib/core/clock/version-vector.ts';
import type { ClientPut, VersionedWrite } from '../../../lib/core/protocol/messages.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import type { CoordinateResult, Replica } from '../../replica/replica.ts';

/**
 * Stores the record of a write that the sequencer or another coordinator created.
 * @param hintFor See `Replica.coordinate`.
 */
export function adoptForwardedWrite(
  context: Context,
  replica: Replica,
  { partition, key }: ClientPut,
  { record, epoch, dot, context: seen }: VersionedWrite,
  hintFor: ActorAddress | null,
): CoordinateResult {
  // The sequencer still waits for its write, so no tombstone that replaces the write can have been
  // garbage-collected. As for any new write, the node's current GC epoch applies.
  const isSequenced = dot.actor === SEQUENCER;
  const readEpoch = isSequenced ? replica.epochOf(partition) : epoch;
  const outcome = replica.replaceOrMerge(context, partition, key, record, readEpoch, hintFor);
  const status = outcome === 'replaced' ? 'stored' : outcome;
  if (status !== 'stored' && status !== 'stale') return { status };
  if (status === 'stored') replica.onClientWrite(partition, key);
  // A large record that was stored unchanged is not read back, which would copy it.
  if (isSequenced && outcome === 'replaced' && record.length >= LARGE_VALUE_BYTES)
    return { status: 'stored', record, epoch: readEpoch, after: [dot], dot };
  // The node accepts a tombstone without storing it if it has just garbage-collected that same
  // tombstone. This happens when recovery replays a transaction that deleted the key.
  const held = replica.readWithHint(partition, key) ?? (status === 'stored' ? record : null);
  if (!(held instanceof Uint8Array)) return { status: 'unavailable' };
  // The forwarded record is rejected as stale if it predates a GC round. Only the first coordinator
  // could read a current version. The write can still continue if this node already stores it,
  // because it was replicated here before the round.
  const isKnown = counterOf(contextOf(decodeVersionSet(held)), dot.actor) >= dot.counter;
  if (status === 'stale' && !isKnown) return { status: 'unavailable' };
  // The context tells the sequencer whether the key already has a newer write.
  const after = isSequenced ? [{ actor: SEQUENCER, counter: newestSequenceNumber(held) }] : seen;
  return { status: 'stored', record: held, epoch: replica.epochOf(partition), after, dot };
}
