/**
 * Messages that nodes exchange for ever although nothing happens: signs of life, and comparisons of
 * replicas that agree (Dynamo §4.7, §4.8). A world that sends nothing else is at rest. Traces leave
 * them out unless they are asked for.
 */
import { MessageKind } from './messages.ts';

const heartbeats: ReadonlySet<MessageKind> = new Set([
  MessageKind.Ping,
  MessageKind.PingReply,
  MessageKind.SyncRoots,
  MessageKind.SyncRootsReply,
  MessageKind.GossipDigest,
]);

export function isHeartbeat(kind: MessageKind): boolean {
  return heartbeats.has(kind);
}
