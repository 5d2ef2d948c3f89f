/** The control messages of nodes: failure detection, gossip, the rejoin check and timers. */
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

/** The runtime's notification to a node that another node has started or stopped. */
export type MemberStatus = MessageOf<typeof memberStatus>;
export const memberStatus = message('host', 'node', 'control', (from) => ({
  kind: MessageKind.MemberStatus,
  member: from.read(address),
  status: from.read(memberState),
}));

/** A node's report to clients and peers that it currently keeps requests waiting. */
export type NodeDelay = MessageOf<typeof nodeDelay>;
export const nodeDelay = message('node', 'any', 'control', (from) => ({
  kind: MessageKind.NodeDelay,
  /** The expected wait in milliseconds, or 0 if the node has recovered. */
  delayMs: from.read(varint),
}));

/** A health probe, which travels in the control lane. The reply is {@link PingReply}. */
export type Ping = MessageOf<typeof ping>;
export const ping = message('any', 'node', 'control', (from) => ({
  kind: MessageKind.Ping,
  requestId: from.read(idOfRequest),
  /** The incarnation and last commit of the sender's store, or `null` from a client or in a survey. */
  progress: from.read(optionalProgress),
}));

export type PingReply = MessageOf<typeof pingReply>;
export const pingReply = message('any', 'any', 'control', (from) => ({
  kind: MessageKind.PingReply,
  requestId: from.read(idOfRequest),
  load: from.read(nodeLoad),
  /** The incarnation and last commit of the replying node's store. */
  progress: from.read(storeProgress),
  /**
   * What the replying node last heard about the requester's store: its incarnation and commit
   * number, or `null`. The requester compares this with its store to detect lost commits.
   */
  heard: from.read(optionalProgress),
}));

const surveyStage = oneOf('probe', 'verify', 'result');
const addresses = listOf(address, 1, 2);

/**
 * One stage of a reachability survey (see `actors/replica/reachability-survey.ts`). In the stage `probe`,
 * the reply is {@link PingReply}.
 */
export type Survey = MessageOf<typeof survey>;
export const survey = message('node', 'node', 'control', (from) => ({
  kind: MessageKind.Survey,
  requestId: from.read(idOfRequest),
  stage: from.read(surveyStage),
  /** The members that have not replied to the sender, in address order. */
  silent: from.read(addresses),
}));

/**
 * Checks whether an earlier request was lost. Unlike a {@link Ping}, it travels in the data lane, so
 * it cannot overtake that request. See `actors/replica/loss-detector.ts`.
 */
export type Barrier = MessageOf<typeof barrier>;
export const barrier = message('node', 'node', 'data', (from) => ({
  kind: MessageKind.Barrier,
  /** The time on the sender's monotonic clock, which the reply echoes. */
  sentMs: from.read(varint),
}));

export type BarrierReply = MessageOf<typeof barrierReply>;
export const barrierReply = message('node', 'node', 'data', (from) => ({
  kind: MessageKind.BarrierReply,
  sentMs: from.read(varint),
}));

/**
 * The timer message that makes a coordinator check for requests to hedge and requests past their
 * deadline.
 */
export type CoordinatorTimeout = MessageOf<typeof coordinatorTimeout>;
export const coordinatorTimeout = message('itself', 'itself', 'control', () => ({
  kind: MessageKind.CoordinatorTimeout,
}));

/**
 * The background tasks of a node, each of which has its own timer. `sync` is anti-entropy, and
 * `collect` is tombstone GC.
 */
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

/** The timer message that signals that one of a node's background tasks is due. */
export type BackgroundTimeout = MessageOf<typeof backgroundTimeout>;
export const backgroundTimeout = message('itself', 'itself', 'control', (from) => ({
  kind: MessageKind.BackgroundTimeout,
  task: from.read(backgroundTask),
}));

/**
 * A request for another node's tombstone GC epochs, which a node sends after it has lost data. The
 * reply is {@link RecallEpochsReply}.
 */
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
  /** False if the replying node has also lost data, so its epochs may be outdated. */
  isSure: from.read(flag),
  /** The tombstone GC epoch of each partition, indexed by partition. Trailing zeros are omitted. */
  epochs: from.read(collectionEpochs),
}));

/**
 * A gossip digest of a member's membership state (Dynamo §4.8.1). A receiver whose state differs
 * replies with {@link GossipState}.
 */
export type GossipDigest = MessageOf<typeof gossipDigest>;
export const gossipDigest = message('node', 'node', 'control', (from) => ({
  kind: MessageKind.GossipDigest,
  /** The epoch of the ring that is in effect at the sender, without pending changes. */
  epoch: from.read(varint),
  /**
   * A checksum of the pending ring changes and of the stage that each member has reached in them.
   */
  sum: from.read(varint),
}));

/** A member's `MembershipUpdate`, encoded by `lib/core/ring/membership-codec.ts`. */
export type GossipState = MessageOf<typeof gossipState>;
export const gossipState = message('node', 'node', 'control', (from) => ({
  kind: MessageKind.GossipState,
  /**
   * True if the receiver should reply with its own state when it knows something that the sender
   * does not.
   */
  wantsAnswer: from.read(flag),
  state: from.read(bytes),
}));
