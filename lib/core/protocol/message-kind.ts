/** The numbers and names of all message kinds. */

/**
 * The number that identifies each message kind on the wire. A number is never reused for another
 * kind.
 */
export const MessageKind = {
  ClientGet: 1,
  ClientGetReply: 2,
  ClientPut: 3,
  ClientPutReply: 4,
  ReplicaGet: 5,
  ReplicaGetReply: 6,
  ReplicaPut: 7,
  ReplicaPutReply: 8,
  MemberStatus: 9,
  Ping: 10,
  PingReply: 11,
  CoordinatorTimeout: 12,
  BackgroundTimeout: 13,
  SyncRoots: 14,
  SyncRootsReply: 15,
  SyncLeaves: 16,
  SyncLeavesReply: 17,
  SyncKeys: 18,
  SyncKeysReply: 19,
  CollectCheck: 20,
  CollectCheckReply: 21,
  Collect: 22,
  CollectReply: 23,
  RepairRange: 24,
  RepairRangeReply: 25,
  RangeOwed: 26,
  RecallEpochs: 27,
  RecallEpochsReply: 28,
  GossipDigest: 29,
  GossipState: 30,
  ChangeRing: 31,
  ChangeRingReply: 32,
  RingUpdate: 33,
  TransferOffer: 34,
  TransferOfferReply: 35,
  TransferRead: 36,
  TransferReadReply: 37,
  ClientScan: 40,
  ClientScanReply: 41,
  ReplicaScan: 42,
  ReplicaScanReply: 43,
  TracedRequest: 44,
  RequestStalled: 45,
  RoutedRequest: 46,
  DirectPut: 47,
  DirectPutReply: 48,
  Barrier: 49,
  BarrierReply: 50,
  NodeDelay: 51,
  WithdrawRequest: 52,
  NodeRead: 55,
  NodeReadReply: 56,
  Survey: 57,
} as const;
export type MessageKind = (typeof MessageKind)[keyof typeof MessageKind];

/**
 * The name of a type of message between nodes, such as `'ReplicaPut'`, for use in network fault
 * rules and filters. The main kinds are `ReplicaGet`, `ReplicaPut` and `ReplicaScan`, whose responses
 * end in `Reply`. Your editor suggests all names, and `cluster.network.observe()` shows the ones that a
 * request sends.
 */
export type MessageKindName = keyof typeof MessageKind;

/** Returns the kind number for a name, or `undefined` if the name is unknown. */
export function kindOfName(name: string): MessageKind | undefined {
  return Object.hasOwn(MessageKind, name) ? MessageKind[name as MessageKindName] : undefined;
}
