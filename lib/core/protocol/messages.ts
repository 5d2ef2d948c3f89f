/**
 * The protocol: all messages that actors exchange, and a table with the sender, receiver and reply
 * of each kind.
 *
 * To add a kind, give it a number in `message-kind.ts`, and define its type and factory in the
 * appropriate file of messages. The table, the codecs and the {@link Message} type are derived from
 * those.
 *
 * Invariants:
 * 1. A message is plain data that its factory creates. It is never modified after `send`.
 * 2. All fields are always present. An absent value is `null` or an empty array.
 * 3. A reply that acknowledges a write is sent in the turn that stored the write, so it leaves only
 *    after the commit.
 */
import type { ActorAddress } from '../base/address.ts';
import * as client from './client-messages.ts';
import * as direct from './direct-messages.ts';
import type { MessageCodec, MessageFactory, MessageOf, MessageRoute } from './layout.ts';
import * as maintenance from './maintenance-messages.ts';
import { MessageKind, type MessageKindName } from './message-kind.ts';
import * as node from './node-messages.ts';
import * as read from './read-messages.ts';
import * as replica from './replica-messages.ts';

export * from './client-messages.ts';
export * from './direct-messages.ts';
export {
  type CollectionEpoch,
  type CountDigest,
  type CountedSlice,
  emptyPage,
  type LossReport,
  type PageOf,
  type PageRequest,
  type RecordPage,
  type SliceCount,
  type StoreProgress,
} from './field-types.ts';
export * from './maintenance-messages.ts';
export * from './message-kind.ts';
export * from './node-messages.ts';
export * from './read-messages.ts';
export * from './replica-messages.ts';

const exported = { ...client, ...node, ...replica, ...direct, ...read, ...maintenance };

export type Message = MessageOf<(typeof exported)[keyof typeof exported]>;

/** One row of the message table. */
export interface MessageTraits extends MessageRoute {
  readonly name: MessageKindName;
  /** The kind of the reply to this message, or `null` if it has none. */
  readonly reply: MessageKindName | null;
}

/** The name, route and reply of each message kind. */
export const messageTraits = {} as Record<MessageKind, MessageTraits>;

/** The codec of each message kind, indexed by kind number. */
export const messageCodecs: MessageCodec<Message>[] = [];

const factories = Object.values(exported).filter(
  (value) => typeof value === 'function' && 'codec' in value,
);
for (const { codec, route } of factories as unknown as MessageFactory<Message>[]) {
  const name = nameOf(codec.kind);
  const reply = `${name}Reply`;
  messageCodecs[codec.kind] = codec;
  messageTraits[codec.kind] = {
    ...route,
    name,
    reply: reply in MessageKind ? (reply as MessageKindName) : null,
  };
}

function nameOf(kind: MessageKind): MessageKindName {
  const names = Object.keys(MessageKind) as MessageKindName[];
  return names.find((name) => MessageKind[name] === kind)!;
}

/** Returns the name of a message kind, such as `ReplicaPut`. */
export function kindName(kind: MessageKind): MessageKindName {
  return messageTraits[kind].name;
}

/** Returns true if a {@link TracedRequest} can wrap this message. */
export function isTraceable(message: Message): message is client.TracedRequest['request'] {
  const { kind } = message;
  return (
    kind === MessageKind.ClientGet ||
    kind === MessageKind.ClientPut ||
    kind === MessageKind.ClientScan
  );
}

/** Unwraps traced and routed requests, and returns the client's original request. */
export function requestIn(message: client.RoutedRequest): client.TracedRequest['request'];
export function requestIn(message: Message): Message;
export function requestIn(message: Message): Message {
  const { kind } = message;
  const isWrapped = kind === MessageKind.TracedRequest || kind === MessageKind.RoutedRequest;
  return isWrapped ? requestIn(message.request) : message;
}

/**
 * Returns the address that the reply goes to: the sender, or the original client of a forwarded
 * request.
 */
export function requesterOf(source: ActorAddress, message: Message): ActorAddress {
  return message.kind === MessageKind.RoutedRequest ? message.client : source;
}
