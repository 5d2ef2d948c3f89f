/**
 * The heartbeat messages, which nodes exchange even when the cluster is idle: health probes, gossip
 * digests and anti-entropy comparisons of hash tree roots (Dynamo §4.7, §4.8). A simulation that
 * sends only these messages is idle. Traces omit them by default. Barriers and surveys also count as
 * heartbeats, because they continue as long as a peer is unreachable.
 */
import { MessageKind } from './messages.ts';

const heartbeats: ReadonlySet<MessageKind> = new Set([
  MessageKind.Ping,
  MessageKind.PingReply,
  MessageKind.Survey,
  MessageKind.Barrier,
  MessageKind.BarrierReply,
  MessageKind.NodeDelay,
  MessageKind.SyncRoots,
  MessageKind.SyncRootsReply,
  MessageKind.GossipDigest,
]);

export function isHeartbeat(kind: MessageKind): boolean {
  return heartbeats.has(kind);
}
