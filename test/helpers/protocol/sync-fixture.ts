/**
 * A fixture whose nodes run only anti-entropy and scrubbing, to compare and repair their replicas.
 */

import { AntiEntropy } from '../../../actors/maintenance/anti-entropy.ts';
import { Scrub } from '../../../actors/maintenance/scrub.ts';
import { RequestIds } from '../../../actors/replica/request-ids.ts';
import { clientAddress, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import { equalBytes } from '../../../lib/core/base/bytes.ts';
import { createHashSeed } from '../../../lib/core/base/hash.ts';
import { replicationFactorOf } from '../../../lib/core/clock/version-set.ts';
import {
  kindName,
  type Message,
  MessageKind,
  type MessageKindName,
  repairRange,
} from '../../../lib/core/protocol/messages.ts';
import { createRing } from '../../../lib/core/ring/ring.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { HashTree } from '../../../lib/core/store/hash-tree.ts';
import {
  CORRUPT,
  type StoredRecord,
  type StoreEntry,
} from '../../../lib/core/store/partition-store.ts';
import { copiesIn } from './copies.ts';
import { type Envelope, type Faults, LinkedMachines } from './machines.ts';
import { ReplicaMachine, type ReplicaMachineOptions } from './replica-fixture.ts';
import { equalMembers, viewOf } from './ring-members.ts';

interface SyncFixtureOptions extends Omit<Faults, 'delayMs'> {
  readonly seed: number;
  /** @default 3 */
  readonly nodeCount?: number;
  /** @default 8 */
  readonly partitionCount?: number;
  /** @default 3 */
  readonly syncCountMax?: number;
  /** @default 4 */
  readonly maintainCountMax?: number;
  /** The interval between a node's periodic anti-entropy sweeps. @default 1000 */
  readonly antiEntropyMs?: number;
  /** The interval between scrub passes. @default a day */
  readonly scrubPeriodMs?: number;
}

const CLIENT = clientAddress(0);
/** The interval at which an idle component is polled for work. */
const LOOK_MS = 50;

/** A node with the scrub and anti-entropy components. */
export class SyncNode extends ReplicaMachine {
  readonly trees = this.parts.trees;
  readonly metadata = this.parts.metadata;
  readonly scrub: Scrub;
  readonly antiEntropy: AntiEntropy;
  /** The partitions that the node pretends to be fetching with transfers. */
  readonly filling = new Set<PartitionId>();

  constructor(fixture: SyncFixture, options: ReplicaMachineOptions) {
    super(options);
    const shared = fixture.partOptions(this);
    this.scrub = new Scrub(shared);
    this.antiEntropy = new AntiEntropy({
      ...shared,
      collector: { removingPartition: null },
      transfers: { isFilling: (partition) => this.filling.has(partition) },
    });
  }

  read(partition: PartitionId, key: RecordKey): StoredRecord {
    return this.parts.replica.read(partition, key);
  }

  private entries(partition: PartitionId): StoreEntry[] {
    return this.parts.store.entries(partition, null, Number.MAX_SAFE_INTEGER);
  }

  held(): (StoreEntry & { readonly partition: PartitionId })[] {
    return Array.from(
      { length: this.config.partitions },
      (_, index) => index as PartitionId,
    ).flatMap((partition) => this.entries(partition).map((entry) => ({ partition, ...entry })));
  }

  /** Stores a record, as a client's write would. */
  put(partition: PartitionId, key: RecordKey, record: Uint8Array | null): void {
    const before = this.read(partition, key);
    assert(
      this.turn(({ records }) => records.change(partition, key, before, record)),
      'the store rejected the write',
    );
  }

  remove(partition: PartitionId, key: RecordKey): void {
    if (this.read(partition, key) !== null) this.put(partition, key, null);
  }

  /** Silently corrupts a record. The node must detect the corruption on its own. */
  rot(partition: PartitionId, key: RecordKey): void {
    assert(this.read(partition, key) !== null, 'the record does not exist');
    this.damage('records', partition, key);
  }

  /** Computes the hash tree leaves of a range from its records. */
  private expectedLeaves(partition: PartitionId, replicationFactor: number): Uint8Array {
    const tree = new HashTree();
    for (const { key, record } of this.entries(partition)) {
      if (record === CORRUPT || replicationFactorOf(record) !== replicationFactor) continue;
      tree.toggle(key, record);
    }
    return tree.leaves();
  }

  /** Returns the ranges whose hash trees do not match their records. */
  wrongRanges(partitionCount: number): string[] {
    const wrong: string[] = [];
    for (let index = 0; index < partitionCount; index++) {
      const partition = index as PartitionId;
      for (let replicationFactor = 1; replicationFactor <= 16; replicationFactor++) {
        if (!this.trees.isOwner({ partition, replicationFactor })) continue;
        const leaves = this.trees.treeOf({ partition, replicationFactor })?.leaves() ?? null;
        const expected = this.expectedLeaves(partition, replicationFactor);
        if (leaves === null || !equalBytes(leaves, expected)) {
          wrong.push(`${this.address}: ${partition}/${replicationFactor}`);
        }
      }
    }
    return wrong;
  }
}

export class SyncFixture extends LinkedMachines<SyncNode> {
  readonly nodes: readonly SyncNode[];
  readonly clientInbox: Message[] = [];
  /** The component whose ticks are postponed on all nodes. */
  postponed: 'scrub' | 'antiEntropy' | null = null;

  constructor(options: SyncFixtureOptions) {
    const { seed, nodeCount = 3, partitionCount = 8, loss = 0 } = options;
    const { syncCountMax = 3, maintainCountMax = 4 } = options;
    const { antiEntropyMs = 1000, scrubPeriodMs = 86_400_000 } = options;
    const members = equalMembers(nodeCount);
    const hashSeed = createHashSeed(seed);
    const ring = createRing({ members, partitionCount, replicationFactor: 3, hashSeed });
    super(viewOf(ring), seed, { ...options, delayMs: loss > 0 ? 19 : 0 });
    const settings = {
      limits: { syncCountMax, maintainCountMax },
      background: { antiEntropyMs, scrubPeriodMs },
    };
    this.nodes = members.map(
      ({ address }) => new SyncNode(this, { ...this.machineOptions(address), ...settings }),
    );
    for (const node of this.nodes) {
      this.tick(node, 'scrub');
      this.tick(node, 'antiEntropy');
    }
  }

  /** Returns the replica nodes of a range, in preference list order. */
  owners(partition: number, replicationFactor = 3): SyncNode[] {
    const list = this.ring.owners(partition as PartitionId, replicationFactor);
    return list.map((address) => this.nodes[address]!);
  }

  // --------------------------------------------------------------------------------------------- events

  /**
   * Runs until a condition holds.
   * @returns the elapsed milliseconds, or Infinity if `durationMsMax` passed first
   */
  runUntil(condition: () => boolean, durationMsMax: number): number {
    const startMs = this.nowMs;
    while (this.nowMs - startMs < durationMsMax) {
      if (condition()) return this.nowMs - startMs;
      this.run(10);
    }
    return condition() ? this.nowMs - startMs : Number.POSITIVE_INFINITY;
  }

  private tick(node: SyncNode, part: 'scrub' | 'antiEntropy'): void {
    if (part === this.postponed || this.random.chance(this.faults.refusal ?? 0)) {
      this.after(LOOK_MS / 2, () => this.tick(node, part));
      return;
    }
    const isDown = this.down.has(node.address);
    const delayMs = isDown
      ? LOOK_MS
      : this.turn(node.address, (context) => node[part].tick(context));
    const isIdle = isDown || node[part].isIdle;
    this.after(isIdle ? Math.min(LOOK_MS, delayMs) : delayMs, () => this.tick(node, part));
  }

  // ------------------------------------------------------------------------------------------- messages

  override deliver(envelope: Envelope): void {
    if (envelope.target === CLIENT) this.clientInbox.push(envelope.message);
    else super.deliver(envelope);
  }

  protected receive(context: Context, node: SyncNode, { source, message }: Envelope): void {
    const { antiEntropy } = node;
    switch (message.kind) {
      case MessageKind.SyncRoots:
        return antiEntropy.onSyncRoots(context, source, message);
      case MessageKind.SyncRootsReply:
        return antiEntropy.onSyncRootsReply(context, source, message);
      case MessageKind.SyncLeaves:
        return antiEntropy.onSyncLeaves(context, source, message);
      case MessageKind.SyncLeavesReply:
        return antiEntropy.onSyncLeavesReply(context, source, message);
      case MessageKind.SyncKeys:
        return antiEntropy.onSyncKeys(context, source, message);
      case MessageKind.SyncKeysReply:
        return antiEntropy.onSyncKeysReply(context, source, message);
      case MessageKind.ReplicaPut:
        assert(message.requestId === 0, 'a repair must not request a reply');
        for (const { partition, key, record, epoch, hintFor } of message.copies) {
          assert(hintFor === null, 'a repair must not be a hinted write');
          node.parts.replica.repair(context, partition, key, record, epoch, null);
        }
        return;
      case MessageKind.RangeOwed:
        return node.parts.metadata.requireSync(message.partition);
      case MessageKind.RepairRange:
        return antiEntropy.repair(context, source, message);
      default:
        throw new Error(`this fixture does not handle ${kindName(message.kind)} messages`);
    }
  }

  /** Sends a client's request to repair partitions to a node. */
  repair(
    node: SyncNode,
    partitions: PartitionId | readonly PartitionId[],
    prefix = '',
    timeoutMs = 5000,
    isThorough = true,
  ): void {
    const ids = new RequestIds();
    ids.start(this.random);
    const message = repairRange({
      requestId: ids.take(),
      partitions: [partitions].flat(),
      prefix,
      timeoutMs,
      isThorough,
    });
    this.post({ source: CLIENT, target: node.address, message });
  }

  /** Returns the number of messages sent of each kind. */
  counts(): Partial<Record<MessageKindName, number>> {
    const counts: Partial<Record<MessageKindName, number>> = {};
    for (const { message } of this.sent) {
      const name = kindName(message.kind);
      counts[name] = (counts[name] ?? 0) + 1;
    }
    return counts;
  }

  /** Returns the keys whose records were sent. */
  keysSent(): RecordKey[] {
    return this.sent.flatMap(({ message }) => copiesIn(message).map(({ key }) => key));
  }

  // ------------------------------------------------------------------------------------------ convergence

  /** True if all running replica nodes of each partition hold the same records. */
  get isConverged(): boolean {
    return this.differences().length === 0;
  }

  /**
   * Lists the records that are missing, corrupt or different on a running replica node although an
   * intact replica exists.
   */
  differences(): string[] {
    const found = new Set<string>();
    for (const holder of this.nodes) {
      for (const { partition, key, record } of holder.held()) {
        if (record === CORRUPT) continue;
        for (const owner of this.owners(partition, replicationFactorOf(record))) {
          const other = owner.read(partition, key);
          const isSame = other instanceof Uint8Array && equalBytes(other, record);
          if (!isSame && !this.down.has(owner.address)) {
            found.add(
              `${partition} ${key} differs between nodes ${owner.address} and ${holder.address}`,
            );
          }
        }
      }
    }
    return [...found];
  }
}
