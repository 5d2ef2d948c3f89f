/** The state that gets and scans have in common on their coordinator. */
import type { ActorAddress, PartitionId } from '../../../lib/core/base/address.ts';
import type { ClientGet, ClientScan } from '../../../lib/core/protocol/messages.ts';
import { countReply, isReliableQuorum, type Tally } from '../../../lib/core/protocol/quorum.ts';
import type { MembershipView } from '../../../lib/core/ring/membership.ts';
import type { RingView } from '../../../lib/core/ring/ring-view.ts';
import { readQuorumOf } from '../ring-quorums.ts';

/** The replies to one attempt of a read. A slot is a node's index in the quorum tally. */
export interface ReadCore {
  readonly tally: Tally;
  /** The slots of the nodes that may have lost records. */
  readonly behind: number[];
  rejectedCount: number;
}

/**
 * Records that a node has rejected the read.
 * @returns `false` for a duplicate reply
 */
export function addRejection(core: ReadCore, slot: number): boolean {
  if (!countReply(core.tally, slot, false)) return false;
  core.rejectedCount++;
  return true;
}

/** True if the quorum can be trusted although some nodes may have lost data. */
export function isReliable({ tally, behind }: ReadCore): boolean {
  return isReliableQuorum(tally, behind.length);
}

/** Returns the status of a read that cannot reach its quorum. */
export function failureOf({ tally, rejectedCount }: ReadCore): 'overloaded' | 'quorum-unmet' {
  return rejectedCount > 0 && rejectedCount === tally.failed ? 'overloaded' : 'quorum-unmet';
}

export const NO_NODES: readonly ActorAddress[] = Object.freeze([]);

export abstract class CoordinatedRead<
  Request extends ClientGet | ClientScan = ClientGet | ClientScan,
  Core extends ReadCore = ReadCore,
> {
  readonly client: ActorAddress;
  readonly message: Request;
  /** A get is `answered` while it collects late replies for read repair. */
  state: 'unanswered' | 'answered' | 'ended' = 'unanswered';
  previous: this | null = null;
  next: this | null = null;

  /** The view of the ring from which the replica nodes were chosen. */
  view!: MembershipView;
  owners = NO_NODES;
  /** The leading `owners`, which count toward the quorum (see `quorum.ts`). */
  voters = NO_NODES;
  readQuorum = 0;
  /** True if a queried node uses a newer ring, which this node is about to receive. */
  awaitsRing = false;

  /** The replies so far. Each attempt has a new object. */
  core!: Core;
  /** The fallback nodes that this attempt has queried, in the order of their slots. */
  fallbacks = NO_NODES;
  /** True if the read queries all replica nodes for read repair. */
  queriesAll = false;
  /** True if the read has its quorum, but needs a newer version that its session has seen. */
  isSearching = false;
  /** True if the client was notified that too few nodes respond. */
  isStalled = false;
  hedgeCount = 0;

  readonly startedMs: number;
  /** When the current attempt began, and when it last sent a request. */
  attemptMs = 0;
  sentMs = 0;
  /** The round-trip time to the farthest zone that the read has queried. */
  roundTripMs = 0;
  /** The time without a reply after which the requests are resent. It doubles with each resend. */
  resendDelayMs: number;

  constructor(client: ActorAddress, message: Request, nowMs: number, resendDelayMs: number) {
    this.client = client;
    this.message = message;
    this.startedMs = nowMs;
    this.resendDelayMs = resendDelayMs;
  }

  /** The partition that determines the replica nodes. */
  abstract readonly partition: PartitionId;
  /** The number of replies that must come from voters (PR). */
  abstract readonly primaryQuorum: number;
  /** True if fallback nodes do not count toward the quorum. */
  abstract readonly isStrict: boolean;
  /** True if the read does not guarantee to find every acknowledged write. */
  abstract readonly mayBeStale: boolean;
  /** True if the replica nodes are chosen in the order of the preference list, and not by load. */
  abstract readonly ignoresLoad: boolean;
  /** The number of fallback nodes that the read may query. */
  abstract readonly fallbackCountMax: number;

  /** Takes the replica nodes and R from the current ring. */
  useRing(ring: RingView): void {
    const { partition, message } = this;
    const local = ring.localReaders(partition, message.replicationFactor, message.zone);
    this.view = ring.current;
    this.owners = local?.owners ?? ring.readers(partition, message.replicationFactor);
    this.voters = local?.voters ?? this.owners;
    this.readQuorum = readQuorumOf(ring, partition, message);
    this.awaitsRing = false;
  }
}
