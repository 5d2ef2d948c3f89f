/**
 * Every message that actors exchange, and a table of all kinds: who sends it, who receives it, and
 * which kind answers it.
 *
 * To add a kind, give it a number in `message-kind.ts`, and a type and a factory in the file that it belongs to. The table, the codec and the
 * type {@link Message} take it from there.
 *
 * Invariants:
 * 1. A message is plain data, made by its factory, never changed after `send`.
 * 2. All fields are always present; absent is `null` or an empty array.
 * 3. A reply that promises durability is sent in the turn that stored what it promises, so it leaves after the commit.
 */
import type { ActorAddress } from '../base/address.ts';
import * as client from './client-messages.ts';
import type { MessageCodec, MessageFactory, MessageOf, MessageRoute } from './layout.ts';
import * as maintenance from './maintenance-messages.ts';
import { MessageKind, type SentKindName } from './message-kind.ts';
import * as node from './node-messages.ts';
import * as replica from './replica-messages.ts';

export * from './client-messages.ts';
export {
  type CollectionEpoch,
  emptyPage,
  type PageOf,
  type PageRequest,
  type RecordPage,
  type StoreProgress,
} from './field-types.ts';
export * from './maintenance-messages.ts';
export * from './message-kind.ts';
export * from './node-messages.ts';
export * from './replica-messages.ts';

const exported = { ...client, ...node, ...replica, ...maintenance };

export type Message = MessageOf<(typeof exported)[keyof typeof exported]>;

/** One row of the message table. */
export interface MessageTraits extends MessageRoute {
  readonly name: SentKindName;
  /** The kind that answers it. */
  readonly reply: SentKindName | null;
}

/** The table, by kind. */
export const messageTraits = {} as Record<MessageKind, MessageTraits>;

/** How each kind is read and written, by its number. */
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
    reply: reply in MessageKind ? (reply as SentKindName) : null,
  };
}

function nameOf(kind: MessageKind): SentKindName {
  const names = Object.keys(MessageKind) as SentKindName[];
  return names.find((name) => MessageKind[name] === kind)!;
}

/** The name of a kind, for people. */
export function kindName(kind: MessageKind): SentKindName {
  return messageTraits[kind].name;
}

/** True for a request that can be part of a {@link TracedRequest}. */
export function isTraceable(message: Message): message is client.TracedRequest['request'] {
  const { kind } = message;
  return (
    kind === MessageKind.ClientGet ||
    kind === MessageKind.ClientPut ||
    kind === MessageKind.ClientScan
  );
}

/** The client's own request, without the messages that wrap it. */
export function requestIn(message: Message): Message {
  const { kind } = message;
  const isWrapped = kind === MessageKind.TracedRequest || kind === MessageKind.RoutedRequest;
  return isWrapped ? requestIn(message.request) : message;
}

/** The address that gets the answer: the sender, or the client whose request the sender has passed on. */
export function requesterOf(source: ActorAddress, message: Message): ActorAddress {
  return message.kind === MessageKind.RoutedRequest ? message.client : source;
}
