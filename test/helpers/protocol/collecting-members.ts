/**
 * A fixture for tombstone garbage collection (GC), in which the test controls the delivery of each
 * message.
 */
import type { ExecutionContext } from 'ava';
import { Collector } from '../../../actors/maintenance/collector.ts';
import { HintedHandoff } from '../../../actors/maintenance/hinted-handoff.ts';
import { NO_REPLY } from '../../../actors/replica/request-ids.ts';
import { nodeAddress, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { unreachable } from '../../../lib/core/base/assert.ts';
import {
  contextOf,
  decodeVersionSet,
  NO_EXPIRY,
  siblingsOf,
} from '../../../lib/core/clock/version-set.ts';
import type { Limits } from '../../../lib/core/config/limits.ts';
import {
  type CollectionEpoch,
  MessageKind,
  replicaPutReply,
} from '../../../lib/core/protocol/messages.ts';
import type { Ring } from '../../../lib/core/ring/ring.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import type { StoredRecord } from '../../../lib/core/store/partition-store.ts';
import { keyOf, putOf, putOfCopy } from './copies.ts';
import { type Envelope, Machines } from './machines.ts';
import {
  ReplicaMachine,
  type ReplicaMachineOptions,
  type ReplicaParts,
} from './replica-fixture.ts';
import { equalMembers, viewOf } from './ring-members.ts';

export const COLLECT_MS = 1000;
const PARTITION_COUNT = 8;
/**
 * The partition that the tests use. Node 0 is its first replica node, so it leads the GC rounds.
 */
export const HOME = 0 as PartitionId;

/** A node with the components that tombstone GC needs. */
class Member extends ReplicaMachine {
  declare parts: ReplicaParts & { readonly handoff: HintedHandoff; readonly collector: Collector };
  private readonly members: Members;

  constructor(members: Members, options: ReplicaMachineOptions) {
    super(options);
    this.members = members;
    this.addParts();
  }

  override restart(isBehind = false): void {
    super.restart(isBehind);
    this.addParts();
  }

  private addParts(): void {
    const { down } = this.members;
    const common = this.members.partOptions(this);
    const options = {
      ...common,
      peers: {
        ...common.peers,
        get downPeers() {
          return [...down].map(nodeAddress);
        },
      },
      membership: { isSettled: true },
      // The hash trees are stubbed, because this fixture has no scrub to build them.
      trees: { hasStrays: () => false },
    };
    const handoff = new HintedHandoff(options);
    this.parts = { ...this.parts, handoff, collector: new Collector(options) };
  }
}

export class Members extends Machines<Member> {
  readonly nodes: readonly Member[];
  override nowMs = 1000;
  /** The probability that a `buggify` site takes its rare branch. */
  rareness = 0;

  constructor(nodeCount: number, limits: Partial<Limits> = {}, seed = 1) {
    const ring: Ring = {
      epoch: 1,
      partitionCount: PARTITION_COUNT,
      replicationFactor: 3,
      members: equalMembers(nodeCount),
      owners: Uint16Array.from({ length: PARTITION_COUNT }, (_, index) => index % nodeCount),
      hashSeed: { low: 1, high: 1 },
    };
    super(viewOf(ring), seed);
    const settings = {
      limits: { collectCountMax: 3, ...limits },
      background: { handoffMs: 100, collectMs: COLLECT_MS },
    };
    this.nodes = ring.members.map(
      ({ address }) => new Member(this, { ...this.machineOptions(address), ...settings }),
    );
  }

  protected rarenessOf(site: string): number {
    const isFrequent = site === 'tombstone GC: skip the preliminary check';
    return isFrequent ? 20 * this.rareness : this.rareness;
  }

  protected receive(context: Context, { parts }: Member, { source, message }: Envelope): void {
    const { replica, handoff, collector } = parts;
    switch (message.kind) {
      case MessageKind.ReplicaPut: {
        const { requestId, copies } = message;
        const { partition, key, record, epoch, hintFor } = copies[0]!;
        const status = replica.merge(context, partition, key, record, epoch, hintFor);
        // A stale rejection is always reported, even if the sender did not request a reply.
        if (requestId === 0 && status !== 'stale') return;
        context.send(
          source,
          replicaPutReply({
            requestId,
            status: 'stored',
            load: 0,
            answer: 'synced',
            others:
              status === 'stored' ? [] : [{ index: 0, status, epoch: replica.epochOf(partition) }],
          }),
        );
        return;
      }
      case MessageKind.ReplicaPutReply:
        if (handoff.deliveries.has(message.requestId)) {
          return handoff.onReplicaPutReply(context, source, message);
        }
        if (message.others[0]?.status === 'stale') {
          replica.observeEpoch(context, HOME, message.others[0].epoch);
        }
        return;
      case MessageKind.CollectCheck:
        return collector.onCollectCheck(context, source, message);
      case MessageKind.CollectCheckReply:
        return collector.onCollectCheckReply(context, source, message);
      case MessageKind.Collect:
        return collector.onCollect(context, source, message);
      case MessageKind.CollectReply:
        return collector.onCollectReply(context, source, message);
      default:
        return unreachable(message as never);
    }
  }

  /** Delivers all messages in flight in order, including the replies that they cause. */
  deliverAll(): void {
    for (let envelope = this.mail.shift(); envelope !== undefined; envelope = this.mail.shift()) {
      this.deliver(envelope);
    }
  }

  /** Removes the matching messages from those in flight, and returns them. */
  take(kind: MessageKind, target: number | null = null): Envelope[] {
    const isWanted = (envelope: Envelope) =>
      envelope.message.kind === kind && (target === null || envelope.target === target);
    const taken = this.mail.filter(isWanted);
    this.mail = this.mail.filter((envelope) => !isWanted(envelope));
    return taken;
  }

  /** Runs one node's collector and delivers all messages until `ms` have passed. */
  run(node: number, ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.nowMs < endMs) {
      this.tick(node);
      this.deliverAll();
    }
  }

  /** Runs one tick of a node's collector, and advances the clock to the next tick. */
  tick(node: number): void {
    this.nowMs += this.turn(node, (context, { collector }) => collector.tick(context));
  }

  /**
   * Runs a node's collector until all members have reported that they are clear. Returns the
   * requests to confirm keys that it sends next, without delivering them.
   */
  runUntilAsked(node: number): Envelope[] {
    for (let count = 0; count < 400; count++) {
      this.tick(node);
      for (const question of this.take(MessageKind.CollectCheck)) this.deliver(question);
      for (const reply of this.take(MessageKind.CollectCheckReply)) this.deliver(reply);
      const asked = this.take(MessageKind.CollectCheck);
      if (asked.length > 0) return asked;
    }
    return [];
  }

  recordAt(node: number, key: RecordKey): StoredRecord {
    return this.nodes[node]!.parts.replica.read(HOME, key);
  }

  epochAt(node: number): CollectionEpoch {
    return this.nodes[node]!.parts.metadata.epochOf(HOME);
  }

  counters(node: number) {
    return this.nodes[node]!.parts.collector.counters;
  }

  /** Writes a value to exactly the given nodes. The first one is the coordinator. */
  write(
    key: RecordKey,
    value: string | null,
    nodes: readonly number[],
    isLast = false,
    expiresMs = NO_EXPIRY,
  ): void {
    const [coordinator, ...others] = nodes;
    this.turn(coordinator!, (context, { replica }) => {
      const record = replica.read(HOME, key);
      const known = record instanceof Uint8Array ? contextOf(decodeVersionSet(record)) : [];
      const put = putOf(HOME, key, value, { context: known, lastWriterWins: isLast, expiresMs });
      const result = replica.coordinate(context, put, null);
      if (result.status !== 'stored') throw new Error(result.status);
      for (const node of others) {
        const { record, epoch } = result;
        const message = putOfCopy(NO_REPLY, { partition: HOME, key, record, epoch });
        context.send(nodeAddress(node), message);
      }
    });
    this.deliverAll();
  }

  /** Builds the message that would replicate one node's record of a key to another node. */
  put(source: number, target: number, key: RecordKey): Envelope {
    const { replica } = this.nodes[source]!.parts;
    const record = replica.read(HOME, key) as Uint8Array;
    const message = putOfCopy(NO_REPLY, {
      partition: HOME,
      key,
      record,
      epoch: replica.epochOf(HOME),
    });
    return { source: nodeAddress(source), target: nodeAddress(target), message };
  }
}

export const [k, l] = [keyOf(0), keyOf(1)];

/** Creates five nodes, where the keys have been written and deleted on all three replica nodes. */
export function deleted(keys: readonly RecordKey[] = [k], isLast = false): Members {
  const members = new Members(5);
  for (const key of keys) {
    members.write(key, 'v', [0, 1, 2], isLast);
    members.write(key, null, [0, 1, 2], isLast);
  }
  return members;
}

export function checkGone(
  t: ExecutionContext,
  members: Members,
  keys: readonly RecordKey[] = [k],
): void {
  for (const key of keys) {
    for (const node of [0, 1, 2]) t.is(members.recordAt(node, key), null, `${node}`);
  }
}

export function checkKept(t: ExecutionContext, members: Members, nodes = [0, 1, 2]): void {
  for (const node of nodes) t.not(members.recordAt(node, k), null, `${node}`);
}

export function valuesOf(record: StoredRecord): string[] {
  if (!(record instanceof Uint8Array)) return [];
  return siblingsOf(decodeVersionSet(record)).flatMap(({ value }) =>
    value === null ? [] : [new TextDecoder().decode(value)],
  );
}
