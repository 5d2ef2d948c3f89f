/** Messages of nodes about the ring and about which nodes are up, and the timers of a node. */
import {
  address,
  bytes,
  collectionEpoch,
  flag,
  idOfRequest,
  listOf,
  nodeLoad,
  oneOf,
  optionalProgress,
  storeProgress,
  varint,
} from './field-types.ts';
import { type MessageOf, message } from './layout.ts';
import { MessageKind } from './message-kind.ts';

const memberState = oneOf('up', 'down');

/** The host tells a node that another one started or stopped. */
export type MemberStatus = MessageOf<typeof memberStatus>;
export const memberStatus = message('host', 'node', 'control', (from) => ({
  kind: MessageKind.MemberStatus,
  member: from.read(address),
  status: from.read(memberState),
}));

/** Asks for a sign of life, in the control lane. Answered by {@link PingReply}. */
export type Ping = MessageOf<typeof ping>;
export const ping = message('any', 'node', 'control', (from) => ({
  kind: MessageKind.Ping,
  requestId: from.read(idOfRequest),
  /** How far the asker's store has got; `null` if a client asks. */
  progress: from.read(optionalProgress),
}));

export type PingReply = MessageOf<typeof pingReply>;
export const pingReply = message('any', 'any', 'control', (from) => ({
  kind: MessageKind.PingReply,
  requestId: from.read(idOfRequest),
  load: from.read(nodeLoad),
  /** How far the store of the node that answers has got. */
  progress: from.read(storeProgress),
  /** The furthest that it ever heard the asker's store to be; `null` if it never did. */
  lastSeen: from.read(optionalProgress),
}));

/** A coordinator's own timer: looks for requests to hedge and requests past their deadline. */
export type CoordinatorTimeout = MessageOf<typeof coordinatorTimeout>;
export const coordinatorTimeout = message('itself', 'itself', 'control', () => ({
  kind: MessageKind.CoordinatorTimeout,
}));

/** Background work of a node. Each kind has a timer of its own. */
export const backgroundTasks = [
  'detect',
  'handoff',
  'sync',
  'scrub',
  'collect',
  'release',
  'transfer',
] as const;
export type BackgroundTask = (typeof backgroundTasks)[number];
const backgroundTask = oneOf(...backgroundTasks);

/** A node's own timer: one of its background tasks is due. */
export type BackgroundTimeout = MessageOf<typeof backgroundTimeout>;
export const backgroundTimeout = message('itself', 'itself', 'control', (from) => ({
  kind: MessageKind.BackgroundTimeout,
  task: from.read(backgroundTask),
}));

/** Asks another node which collections there were, after something was forgotten. Answered by {@link RecallEpochsReply}. */
export type RecallEpochs = MessageOf<typeof recallEpochs>;
export const recallEpochs = message('node', 'node', 'control', (from) => ({
  kind: MessageKind.RecallEpochs,
  requestId: from.read(idOfRequest),
}));

const collectionEpochs = listOf(collectionEpoch, 1, 1);

export type RecallEpochsReply = MessageOf<typeof recallEpochsReply>;
export const recallEpochsReply = message('node', 'node', 'control', (from) => ({
  kind: MessageKind.RecallEpochsReply,
  requestId: from.read(idOfRequest),
  /** False if the node that answers has forgotten something too. */
  hasAllEpochs: from.read(flag),
  /** By partition. */
  epochs: from.read(collectionEpochs),
}));

/** A digest of what a member knows of the ring (Dynamo §4.8.1). A member that knows something else answers with {@link GossipState}. */
export type GossipDigest = MessageOf<typeof gossipDigest>;
export const gossipDigest = message('node', 'node', 'control', (from) => ({
  kind: MessageKind.GossipDigest,
  /** The epoch of the settled ring. */
  epoch: from.read(varint),
  /** Over the changes that are not in it, and over how far each member has got. */
  sum: from.read(varint),
}));

/** All that a member knows of the ring: see `lib/core/ring/membership-codec.ts`. */
export type GossipState = MessageOf<typeof gossipState>;
export const gossipState = message('node', 'node', 'control', (from) => ({
  kind: MessageKind.GossipState,
  /** The receiver is to answer with its own state if the sender lacks something. */
  wantsReply: from.read(flag),
  state: from.read(bytes),
}));
