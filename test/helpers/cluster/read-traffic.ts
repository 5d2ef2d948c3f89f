/** Recognizes the messages of reads, so that tests can measure them without naming their kinds. */
import { isClientAddress } from '../../../lib/core/base/address.ts';
import {
  kindName,
  type Message,
  MessageKind,
  type MessageKindName,
} from '../../../lib/core/protocol/messages.ts';
import type { ObservedEnvelope } from '../../../lib/simulator/model-host/world/world.ts';

const clientKinds = ['ClientGet', 'ClientScan', 'NodeRead'] as const;
const peerKinds = ['ReplicaGet', 'ReplicaScan'] as const;
const replyKinds = [...clientKinds, ...peerKinds].map((name) => `${name}Reply` as const);

function isOneOf(names: readonly MessageKindName[], { kind }: Message): boolean {
  return names.includes(kindName(kind));
}

/** Returns true for a client's request for keys or for a range. */
export function isReadRequest(message: Message): boolean {
  return isOneOf(clientKinds, message);
}

/** Returns true for a client's request for a range. */
export function isScanRequest(message: Message): boolean {
  if (message.kind === MessageKind.NodeRead) return message.range !== null;
  return isOneOf(['ClientScan'], message);
}

/** Returns the record keys that a client requests with a message, if any. */
export function requestedKeys(message: Message): readonly string[] {
  if (message.kind === MessageKind.NodeRead) return message.keys.map(({ key }) => key);
  return message.kind === MessageKind.ClientGet ? [message.key] : [];
}

export interface ReadTraffic {
  /** The requests from clients to nodes, and the replies to them. */
  readonly requests: readonly ObservedEnvelope[];
  readonly replies: readonly ObservedEnvelope[];
  /** The requests from coordinators to other nodes, and the replies to them. */
  readonly peerRequests: readonly ObservedEnvelope[];
  readonly peerReplies: readonly ObservedEnvelope[];
  /** The number of keys that clients have requested one by one from a coordinator. */
  readonly singleGetCount: number;
}

export function readTrafficOf(sent: readonly ObservedEnvelope[]): ReadTraffic {
  const replies = sent.filter(({ message }) => isOneOf(replyKinds, message));
  return {
    requests: sent.filter(({ message }) => isReadRequest(message)),
    replies: replies.filter(({ target }) => isClientAddress(target)),
    peerRequests: sent.filter(({ message }) => isOneOf(peerKinds, message)),
    peerReplies: replies.filter(({ target }) => !isClientAddress(target)),
    singleGetCount: sent.filter(({ message }) => isOneOf(['ClientGet'], message)).length,
  };
}
