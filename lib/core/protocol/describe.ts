/**
 * Formats protocol messages for traces. Each message becomes one short line, and equal messages
 * give equal lines, so traces can be read, searched and diffed. Values, IDs and incarnations are
 * abbreviated, and no code parses the lines.
 *
 * Nodes are named by address, using a cluster's default IDs: `a` to `z`, then `n26`, `n27` and so
 * on. Clients are `client0`, `client1` and so on. The dot `a.3f:7` is the seventh write of node a,
 * in the incarnation whose ID ends in 3f.
 */
import {
  type ActorAddress,
  CLIENT_ADDRESS_MIN,
  isClientAddress,
  type RecordKey,
  type RequestId,
} from '../base/address.ts';
import { unreachable } from '../base/assert.ts';
import { MalformedError } from '../base/bytes.ts';
import { describeNames } from '../base/item-key.ts';
import { type DottedSibling, decodeVersionSet, NO_EXPIRY } from '../clock/version-set.ts';
import {
  type ActorId,
  nodeOfActor,
  REWRITER,
  SEQUENCER,
  type VersionVector,
  type VersionVectorEntry,
} from '../clock/version-vector.ts';
import type { MembershipUpdate } from '../ring/membership.ts';
import {
  decodeMembershipState,
  decodeMembershipUpdate,
  decodeRing,
} from '../ring/membership-codec.ts';
import type { ChangeRequest } from '../ring/ring-change.ts';
import {
  type ClientGet,
  type ClientPut,
  kindName,
  type Message,
  MessageKind,
  type PageRequest,
  type RangeName,
  type RecordPage,
  type ReplicaRead,
  type ReplicaReadResult,
  type ReplicaWrite,
  type SyncKeys,
  statusOfRead,
  type VersionedWrite,
} from './messages.ts';

/** Formats a message as one line with its kind, its request ID and its contents. */
export function describe(message: Message): string {
  return `${kindName(message.kind)} ${contentOf(message)}`.trimEnd();
}

function contentOf(message: Message): string {
  switch (message.kind) {
    case MessageKind.ClientGet: {
      const { replicationFactor, readQuorum, fanout, timeoutMs, required } = message;
      const quorum = `n=${replicationFactor} r=${readQuorum}${describePrimaries(message)} ${fanout}`;
      const session = required.length === 0 ? '' : ` since ${describeVector(required)}`;
      return `${describeRequest(message)} ${quorum} ${describeMs(timeoutMs)}${session}`;
    }
    case MessageKind.ClientGetReply: {
      const { requestId, status, received, needed, record, fastest } = message;
      const counts = `${status} ${received}/${needed}`;
      return `${idOf(requestId)} ${counts} ${describeRecord(record)} fastest ${describeAddress(fastest)}`;
    }
    case MessageKind.ClientPut: {
      const { replicationFactor, writeQuorum, context, timeoutMs } = message;
      const kind = `${message.lastWriterWins ? ' lww' : ''}${message.isReplacing ? ' replacing' : ''}`;
      const flags = `${describePrimaries(message)}${kind}`;
      const quorum = `n=${replicationFactor} w=${writeQuorum}${flags}`;
      const { made: versioned } = message;
      const write =
        versioned === null
          ? `${describeExpiring(message)} after ${describeVector(context)}`
          : describeVersioned(versioned);
      return `${describeRequest(message)} ${write} ${quorum} ${describeMs(timeoutMs)}`;
    }
    case MessageKind.ClientPutReply: {
      const { requestId, status, received, needed, context, dot } = message;
      const known = dot === null ? describeVector(context) : describeDot(dot);
      return `${idOf(requestId)} ${status} ${received}/${needed} ${known}`;
    }
    case MessageKind.NodeDelay:
      return `${message.delayMs} ms`;
    case MessageKind.WithdrawRequest:
      return idOf(message.requestId);
    case MessageKind.RequestStalled: {
      const { requestId, made: versioned } = message;
      return versioned === null
        ? idOf(requestId)
        : `${idOf(requestId)} ${describeVersioned(versioned)}`;
    }
    case MessageKind.ReplicaGet:
      return `${idOf(message.requestId)} ${message.questions.map(describePartitionAndKey).join(', ')}`;
    case MessageKind.ReplicaGetReply: {
      const { requestId, status, answers: results } = message;
      const outcome = status === 'read' ? results.map(describeReadResult).join(', ') : status;
      return `${idOf(requestId)} ${outcome}`;
    }
    case MessageKind.NodeRead: {
      const { requestId, keys, range, slices } = message;
      if (slices.length > 0) return `${idOf(requestId)} ${slices.length} slices to count`;
      return `${idOf(requestId)} ${range ? describePageRequest(range) : keys.map(describePartitionAndKey).join(', ')}`;
    }
    case MessageKind.NodeReadReply:
      if (message.counts.length > 0)
        return `${idOf(message.requestId)} ${message.counts.length} counts`;
      return `${idOf(message.requestId)} ${message.rows ? `${message.records.length} records` : 'overloaded'}`;
    case MessageKind.ReplicaPut:
    case MessageKind.DirectPut:
      return `${idOf(message.requestId)} ${message.copies.map(describeReplicaWrite).join(', ')}`;
    case MessageKind.ReplicaPutReply:
    case MessageKind.DirectPutReply: {
      const { requestId, status, others } = message;
      const rest = others.map((other) => `, but copy ${other.index} ${other.status}`).join('');
      return `${idOf(requestId)} ${status}${rest}`;
    }
    case MessageKind.MemberStatus:
      return `${describeAddress(message.member)} ${message.status}`;
    case MessageKind.Ping:
    case MessageKind.PingReply:
      return idOf(message.requestId);
    case MessageKind.Survey:
      return `${idOf(message.requestId)} ${message.stage}, ${message.silent.length} silent`;
    case MessageKind.Barrier:
    case MessageKind.BarrierReply:
    case MessageKind.CoordinatorTimeout:
      return '';
    case MessageKind.BackgroundTimeout:
      return message.task;
    case MessageKind.SyncRoots: {
      const ranges = message.ranges.map(describeRange).join(' ');
      return `${idOf(message.requestId)} ${ranges}`;
    }
    case MessageKind.SyncRootsReply:
      return `${idOf(message.requestId)} ${message.states.map(({ state }) => state).join(' ')}`;
    case MessageKind.SyncLeaves:
      return `${idOf(message.requestId)} ${describeRange(message)}`;
    case MessageKind.SyncLeavesReply: {
      const { requestId, differing } = message;
      return `${idOf(requestId)} ${differing === null ? 'building' : `${countBits(differing)} differ`}`;
    }
    case MessageKind.SyncKeys: {
      const { requestId, keys, ranges } = message;
      const what = `${keys.length} keys ${describeInterval(message)}`;
      return `${idOf(requestId)} ${ranges.map(describeRange).join(' ')} ${what}`;
    }
    case MessageKind.SyncKeysReply: {
      const { requestId, through, results } = message;
      const wanted = results.flatMap((result) => result.wanted);
      const sentCount = results.reduce((sum, result) => sum + result.sentCount, 0);
      const rest = through === null ? '' : `, through ${describeKey(through)}`;
      return `${idOf(requestId)} sent ${sentCount}, wants ${wanted.length}${rest}`;
    }
    case MessageKind.TransferOfferReply:
      return `${idOf(message.requestId)} wants ${countBits(message.wanted)}`;
    case MessageKind.TransferRead: {
      const { requestId, partitions, factorMin, factorMax, after } = message;
      const ranges = partitions.map(
        (id, index) => `p${id}/${factorMin[index]}-${factorMax[index]}`,
      );
      const start = after === null ? 'from the first' : `after ${describeKey(after)}`;
      return `${idOf(requestId)} ${ranges.join(' ')} ${start}`;
    }
    case MessageKind.TransferReadReply: {
      const { requestId, statuses, epochs } = message;
      const { keys, through } = message.page;
      if (!statuses.includes('read')) return `${idOf(requestId)} ${statuses.join(' ')}`;
      const rest = through === null ? 'to the last' : `through ${describeKey(through)}`;
      return `${idOf(requestId)} ${keys.length} records, epoch ${epochs.join(' ')}, ${rest}`;
    }
    case MessageKind.TransferOffer: {
      const { requestId, partitions, keys } = message;
      return `${idOf(requestId)} p${[...new Set(partitions)].join(' p')} ${keys.length} keys`;
    }
    case MessageKind.CollectCheck:
    case MessageKind.Collect: {
      const { requestId, partition, epoch, keys } = message;
      return `${idOf(requestId)} p${partition} ${keys.length} keys, epoch ${epoch}`;
    }
    case MessageKind.CollectCheckReply: {
      const { requestId, epoch, isClear, confirmed } = message;
      const outcome = `${isClear ? 'clear' : 'not clear'}, ${countBits(confirmed)} confirmed`;
      return `${idOf(requestId)} ${outcome}, epoch ${epoch}`;
    }
    case MessageKind.CollectReply:
      return `${idOf(message.requestId)} removed ${message.removedCount}`;
    case MessageKind.RangeOwed:
      return `p${message.partition}`;
    case MessageKind.RecallEpochs:
      return idOf(message.requestId);
    case MessageKind.RecallEpochsReply:
      return `${idOf(message.requestId)} ${message.isSure ? 'sure' : 'unsure'}`;
    case MessageKind.GossipDigest:
      return `ring ${message.epoch}`;
    case MessageKind.GossipState:
      return describeUpdate(decodeMembershipUpdate(message.state));
    case MessageKind.ChangeRing: {
      const changes = message.changes.map(({ request }) => describeChange(request));
      return `${idOf(message.requestId)} ${changes.join(', ')}`;
    }
    case MessageKind.ChangeRingReply:
      return `${idOf(message.requestId)} ${message.status}, ${describeState(message.state)}`;
    case MessageKind.RingUpdate:
      return `ring ${decodeRing(message.ring).epoch}`;
    case MessageKind.RepairRange:
      return `${idOf(message.requestId)} p${message.partitions.join(' p')} ${describeMs(message.timeoutMs)}`;
    case MessageKind.RepairRangeReply: {
      const { requestId, status, comparedCount, sentCount, receivedCount, damagedKeys } = message;
      const counts = `compared ${comparedCount}, sent ${sentCount}, received ${receivedCount}`;
      const damage = damagedKeys.length === 0 ? '' : `, damaged ${damagedKeys.length}`;
      return `${idOf(requestId)} ${status}: ${counts}${damage}`;
    }
    case MessageKind.ClientScan: {
      const { requestId, wanted, replicationFactor, readQuorum, timeoutMs } = message;
      const local = message.zone === null ? '' : ` local=${message.zone}`;
      const quorum = `n=${replicationFactor} r=${readQuorum}${local}`;
      return `${idOf(requestId)} ${describePageRequest(wanted)} ${quorum} ${describeMs(timeoutMs)}`;
    }
    case MessageKind.ClientScanReply: {
      const { requestId, status, received, needed, page, count } = message;
      if (message.mustSplit) return `${idOf(requestId)} split by partition`;
      return `${idOf(requestId)} ${status} ${received}/${needed} ${describePage(page, count)}`;
    }
    case MessageKind.ReplicaScan:
      return `${idOf(message.requestId)} ${describePageRequest(message.wanted)}`;
    case MessageKind.ReplicaScanReply:
      if (message.digest !== null)
        return `${idOf(message.requestId)} counted ${message.digest.count} keys`;
      return `${idOf(message.requestId)} ${message.status} ${describePage(message.page)}`;
    case MessageKind.TracedRequest:
      return describe(message.request);
    case MessageKind.RoutedRequest:
      return `for ${describeAddress(message.client)}: ${describe(message.request)}`;
    default:
      return unreachable(message);
  }
}

function describeState(bytes: Uint8Array): string {
  const { ring, changes } = decodeMembershipState(bytes);
  return describeUpdate({ epoch: ring.epoch, changes });
}

function describeUpdate({ epoch, changes }: Pick<MembershipUpdate, 'epoch' | 'changes'>): string {
  const waiting = changes.map(({ request }) => describeChange(request)).join(', ');
  return waiting === '' ? `ring ${epoch}` : `ring ${epoch}, then ${waiting}`;
}

/** Formats a ring change, such as `join f`. */
export function describeChange(request: ChangeRequest): string {
  switch (request.type) {
    case 'join':
      return `join ${request.member.id}`;
    case 'exchange':
      return `exchange p${request.partitions[0]} p${request.partitions[1]}`;
    case 'adjust':
      return `adjust ${describeAddress(request.address)} to ${request.weight}`;
    default:
      return `${request.type} ${describeAddress(request.address)}`;
  }
}

/**
 * Formats a request's zone, primary quorum and strictness, or returns an empty string if it has none.
 */
function describePrimaries({ primaryQuorum, isStrict, zone }: ClientGet | ClientPut): string {
  if (zone !== null) return ` local=${zone}`;
  return `${primaryQuorum > 0 ? ` primaries=${primaryQuorum}` : ''}${isStrict ? ' strict' : ''}`;
}

function describeRange({ partition, replicationFactor }: RangeName): string {
  return `p${partition}/${replicationFactor}`;
}

function describeInterval({ after, through }: SyncKeys): string {
  const start = after === null ? 'from the first' : `after ${describeKey(after)}`;
  return `${start} ${through === null ? 'to the last' : `through ${describeKey(through)}`}`;
}

const contentSuffixes: Readonly<Record<PageRequest['content'], string>> = {
  values: '',
  keys: ' without values',
  count: ' as a count',
};

function describePageRequest(wanted: PageRequest): string {
  const { partitions, from, to, order, countMax, content } = wanted;
  const range = `from ${describeKey(from)} to ${describeKey(to)}`;
  const how = `${order === 'descending' ? ' downwards' : ''}${contentSuffixes[content]}`;
  return `p${partitions.join()} ${countMax} keys ${range}${how}`;
}

function describePage({ keys, through }: RecordPage, count = 0): string {
  return `${keys.length + count} keys, ${through === null ? 'the last' : `through ${describeKey(through)}`}`;
}

function countBits(bytes: Uint8Array): number {
  let count = 0;
  for (const byte of bytes) {
    for (let rest = byte; rest > 0; rest &= rest - 1) count++;
  }
  return count;
}

function describeReplicaWrite(write: ReplicaWrite): string {
  const hint = write.hintFor === null ? '' : ` for ${describeAddress(write.hintFor)}`;
  return `${describePartitionAndKey(write)} ${describeRecord(write.record)}${hint}`;
}

function describeReadResult(result: ReplicaReadResult): string {
  return `${statusOfRead(result)} ${result.isMatch ? '(same digest)' : describeRecord(result.record)}`;
}

function describePartitionAndKey({
  partition,
  key,
}: Pick<ReplicaRead, 'partition' | 'key'>): string {
  return `p${partition} ${describeKey(key)}`;
}

function describeVersioned({ dot, record }: VersionedWrite): string {
  return `made as ${describeDot(dot)}: ${describeRecord(record)}`;
}

function describeRequest(request: ClientGet | ClientPut): string {
  return `${idOf(request.requestId)} ${describePartitionAndKey(request)}`;
}

/**
 * After each restart, a sender's request IDs count up from a random multiple of this number. Traces
 * show only the remainder.
 */
const REQUEST_ID_RANGE = 2 ** 32;

function idOf(requestId: RequestId): string {
  return requestId <= 0 ? 'repair' : `#${requestId % REQUEST_ID_RANGE}`;
}

function describeMs(ms: number): string {
  return `${Math.round(ms * 1000) / 1000} ms`;
}

/** Returns the name of a node or client, such as `a` or `client0`. */
export function describeAddress(address: ActorAddress): string {
  return isClientAddress(address)
    ? `client${address - CLIENT_ADDRESS_MIN}`
    : describeNodeIndex(address);
}

function describeNodeIndex(index: number): string {
  return index < 26 ? String.fromCharCode(97 + index) : `n${index}`;
}

/**
 * Formats a record key, such as `bucket/key` or `map name/key`. Bytes outside printable ASCII are
 * percent-encoded.
 */
export function describeKey(recordKey: RecordKey): string {
  return describeNames(recordKey, printable);
}

function printable(binary: string): string {
  return binary.replace(/[^!-$&-~]/g, (character) => {
    return `%${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
  });
}

/** Formats a version vector, such as `[a.3f:7 b.10:2]`. */
export function describeVector(vector: VersionVector): string {
  return `[${vector.map(describeDot).join(' ')}]`;
}

const INCARNATION_DIGITS = 256;

/**
 * The threshold above which a dot's counter is a last-writer-wins timestamp (milliseconds times
 * 2048). No write counter gets this large.
 */
const TIMESTAMP_MIN = 2 ** 40;
const TICKS_PER_MS = 2048;
/**
 * The modulus that abbreviates a timestamp to its last digits, which are enough to distinguish
 * times within one run.
 */
const TIMESTAMP_DIGITS = 1e7;

/**
 * Formats a dot, such as `a.3f:7`. A timestamp is abbreviated to the last digits of its
 * milliseconds, as in `a.3f:~5600250+1`.
 */
export function describeDot({ actor, counter }: VersionVectorEntry): string {
  return `${describeActor(actor)}:${counter < TIMESTAMP_MIN ? counter : describeTime(counter)}`;
}

function describeActor(actor: ActorId): string {
  if (actor === SEQUENCER) return 'sequencer';
  if (actor === REWRITER) return 'rewrite';
  const incarnation = (actor % INCARNATION_DIGITS).toString(16).padStart(2, '0');
  return `${describeNodeIndex(nodeOfActor(actor))}.${incarnation}`;
}

function describeTime(timestamp: number): string {
  const ms = Math.floor(timestamp / TICKS_PER_MS) % TIMESTAMP_DIGITS;
  const tick = timestamp % TICKS_PER_MS;
  return tick === 0 ? `~${ms}` : `~${ms}+${tick}`;
}

/**
 * Formats a record as its siblings followed by its version vector, such as `{a.3f:7="milk" |
 * [a.3f:7 b.10:2]}`.
 */
export function describeRecord(record: Uint8Array | null): string {
  if (record === null) return '-';
  try {
    const { siblings, vector, lastWriterWins } = decodeVersionSet(record);
    const held = siblings.map(describeSibling).join(' ');
    return `{${lastWriterWins ? 'lww ' : ''}${held} | ${describeVector(vector)}}`;
  } catch (error) {
    if (error instanceof MalformedError) return `{malformed, ${record.length} bytes}`;
    throw error;
  }
}

function describeSibling(sibling: DottedSibling): string {
  return `${describeDot(sibling)}=${describeExpiring(sibling)}`;
}

/** Formats a value with the last digits of its expiry time, such as `"milk" until ~5600250`. */
function describeExpiring({
  value,
  expiresMs,
}: Pick<DottedSibling, 'value' | 'expiresMs'>): string {
  const expiry = expiresMs === NO_EXPIRY ? '' : ` until ~${expiresMs % TIMESTAMP_DIGITS}`;
  return `${describeValue(value)}${expiry}`;
}

/** The number of leading bytes of a value that a trace shows. */
const VALUE_SHOWN = 16;

/**
 * Formats the start of a value, as text if it is printable ASCII and otherwise in hexadecimal. The
 * total size is appended if the value is truncated.
 */
export function describeValue(value: Uint8Array | null): string {
  if (value === null) return 'tombstone';
  const start = value.subarray(0, VALUE_SHOWN);
  const rest = value.length > VALUE_SHOWN ? `…${value.length}` : '';
  const isText = start.every((byte) => byte >= 0x20 && byte < 0x7f);
  return isText ? `"${String.fromCharCode(...start)}"${rest}` : `0x${hexOf(start)}${rest}`;
}

function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}
