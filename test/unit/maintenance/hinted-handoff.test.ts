/**
 * Hinted handoff delivers every hint once its target accepts it, and deletes it only then. No
 * target blocks another.
 */
import test, { type ExecutionContext } from 'ava';
import { HintedHandoff } from '../../../actors/maintenance/hinted-handoff.ts';
import type { HintTable } from '../../../actors/replica/hint-table.ts';
import { RequestIds } from '../../../actors/replica/request-ids.ts';
import type {
  ActorAddress,
  PartitionId,
  RecordKey,
  RequestId,
} from '../../../lib/core/base/address.ts';
import {
  emptyVersionSet,
  encodeVersionSet,
  updateVersionSet,
} from '../../../lib/core/clock/version-set.ts';
import { createActorId } from '../../../lib/core/clock/version-vector.ts';
import type { Limits } from '../../../lib/core/config/limits.ts';
import {
  type CollectionEpoch,
  type Message,
  MessageKind,
  type ReplicaPut,
  type ReplicaPutReply,
  replicaPutReply,
} from '../../../lib/core/protocol/messages.ts';
import { PreferenceLists } from '../../../lib/core/ring/preference-lists.ts';
import { createRing } from '../../../lib/core/ring/ring.ts';
import { owning, ReplicaMachine } from '../../helpers/protocol/replica-fixture.ts';
import { equalMembers, viewOf } from '../../helpers/protocol/ring-members.ts';

const NODE_COUNT = 6;
const PARTITION_COUNT = 8;
const HANDOFF_MS = 100;
const ring = createRing({
  members: equalMembers(NODE_COUNT),
  partitionCount: PARTITION_COUNT,
  replicationFactor: 3,
  hashSeed: { low: 1, high: 2 },
});
const preferenceLists = new PreferenceLists(ring);
const partitions = Array.from({ length: PARTITION_COUNT }, (_, index) => index as PartitionId);
/** A partition, its replica nodes, and the node under test, which is a fallback. */
const home = partitions[0]!;
const owners = preferenceLists.of(home, 3);
const self = preferenceLists.fallbacks(home, 3)[0]!;
const [first, second] = [owners[0]!, owners[1]!];

const keyOf = (index: number) => `\x01b${String(index).padStart(5, '0')}` as RecordKey;

/** A record with one write. */
function recordOf(text: string, counter = 1, n = 3): Uint8Array {
  const value = new TextEncoder().encode(text);
  const actor = createActorId(1, 1);
  const set = emptyVersionSet(false, n);
  return encodeVersionSet(updateVersionSet(set, [], actor, { value, timestamp: 0 }, counter - 1));
}

interface Sent {
  readonly target: ActorAddress;
  readonly message: ReplicaPut;
}

type Status = ReplicaPutReply['status'];

/** A node that holds hints. The test scripts the responses of its peers. */
class Rig extends ReplicaMachine {
  readonly down = new Set<ActorAddress>();
  /** The records that this node's replica was given, and the epochs that it knows. */
  readonly merged: RecordKey[] = [];
  readonly epochs = new Map<PartitionId, CollectionEpoch>();
  mergeStatus: Status = 'stored';
  override nowMs = 1000;
  sent: Sent[] = [];
  /** The replica nodes that were asked to run anti-entropy on a partition. */
  told: [ActorAddress, PartitionId][] = [];
  private readonly ids = new RequestIds();
  hints!: HintTable;
  handoff!: HintedHandoff;

  constructor(limits: Partial<Limits> = {}) {
    const send = (target: ActorAddress, message: Message) => {
      if (message.kind === MessageKind.ReplicaPut) this.sent.push({ target, message });
      if (message.kind === MessageKind.RangeOwed) this.told.push([target, message.partition]);
    };
    super({
      address: self,
      partitionCount: PARTITION_COUNT,
      ring: owning(partitions),
      limits,
      send,
    });
    this.ids.start(this.context.random);
    this.start();
  }

  private start(): void {
    this.hints = this.parts.hints;
    this.handoff = new HintedHandoff({
      self,
      ring: viewOf(ring),
      replicationFactor: 3,
      hints: this.hints,
      metadata: this.parts.metadata,
      replica: {
        merge: (_context, _partition, key) => {
          this.merged.push(key);
          return this.mergeStatus;
        },
        epochOf: (partition) => this.epochs.get(partition) ?? 0,
        observeEpoch: (_context, partition, epoch) => {
          if (!this.isFull) this.epochs.set(partition, epoch);
          return !this.isFull;
        },
      },
      losses: { detectLoss: () => true },
      peers: { isDown: (peer) => this.down.has(peer) },
      ids: this.ids,
      limits: this.config.limits,
      background: { handoffMs: HANDOFF_MS },
    });
  }

  override restart(): void {
    this.parts.store.commit();
    super.restart();
    this.start();
  }

  add(key: RecordKey, targets: readonly ActorAddress[], record = recordOf('v')): void {
    for (const target of targets) this.hints.put(home, key, record, target);
  }

  /** One tick, when it is due. @returns milliseconds until the next one */
  tick(): number {
    return this.handoff.tick(this.context);
  }

  /** Runs the ticks that are due in the next `ms` milliseconds. No peer responds. */
  wait(ms: number): void {
    const endMs = this.nowMs + ms;
    for (let delayMs = this.tick(); this.nowMs + delayMs <= endMs; delayMs = this.tick()) {
      this.nowMs += delayMs;
    }
    this.nowMs = endMs;
  }

  peerUp(peer: ActorAddress): void {
    this.down.delete(peer);
    this.handoff.onPeerUp(this.context, peer);
  }

  /** @returns `false` if the node was not waiting for the reply */
  answer({ target, message }: Sent, status: Status = 'stored', epoch: CollectionEpoch = 0) {
    const { requestId } = message;
    const others = status === 'stored' ? [] : [{ index: 0, status, epoch }];
    const reply = replicaPutReply({
      requestId,
      load: 0,
      answer: 'synced',
      status: 'stored',
      others,
    });
    const { deliveries: sendings } = this.handoff;
    const wasAwaited = sendings.has(requestId);
    if (wasAwaited) this.handoff.onReplicaPutReply(this.context, target, reply);
    return wasAwaited && !sendings.has(requestId);
  }

  take(): Sent[] {
    return this.sent.splice(0);
  }

  /** Runs for `ms` milliseconds, during which every live node responds immediately. */
  run(ms: number, status: Status = 'stored'): void {
    const endMs = this.nowMs + ms;
    let left = 10_000;
    while (this.nowMs < endMs) {
      const delayMs = this.tick();
      for (let sent = this.sent.shift(); sent !== undefined; sent = this.sent.shift()) {
        if (left-- === 0) throw new Error('it sends without end');
        this.answer(sent, status);
      }
      // Without hints there is no next tick.
      this.nowMs = Math.min(endMs, this.nowMs + delayMs);
    }
  }

  get counters() {
    return this.handoff.counters;
  }
}

function checkNames(t: ExecutionContext, sent: readonly Sent[], names: readonly string[]): void {
  const found = sent.map(({ target, message }) => `${target} ${message.copies[0]!.key}`);
  t.deepEqual(found.toSorted(), names.toSorted());
}

// ---------------------------------------------------------------------------------------- delivery

test('hinted handoff: a hint is sent to each target and deleted once all have acknowledged it', (t) => {
  const rig = new Rig();
  const record = recordOf('v');
  rig.epochs.set(home, 3);
  rig.add(keyOf(0), [first, second], record);
  t.false(rig.handoff.isIdle);
  t.is(rig.tick(), HANDOFF_MS);
  const sent = rig.take();
  checkNames(t, sent, [`${first} ${keyOf(0)}`, `${second} ${keyOf(0)}`]);
  for (const { message } of sent) {
    t.deepEqual(message.copies, [
      { partition: home, key: keyOf(0), epoch: 3, hintFor: null, record },
    ]);
    t.true(message.requestId > 0);
  }
  t.true(rig.answer(sent[0]!));
  t.like(rig.hints.get(home, keyOf(0)), { targets: [sent[1]!.target] });
  t.true(rig.answer(sent[1]!));
  t.is(rig.hints.count, 0);
  t.true(rig.handoff.isIdle);
  t.is(rig.counters.handoffSentCount, 2);
  t.is(rig.counters.handoffDeliveredCount, 2);
  t.is(rig.counters.handoffSentBytes, 2 * record.length);
  rig.wait(10_000);
  t.deepEqual(rig.sent, []);
});

test('hinted handoff: a hint in flight is not resent before its timeout', (t) => {
  const rig = new Rig();
  rig.add(keyOf(0), [first]);
  rig.wait(1_500);
  t.is(rig.sent.length, 1);
});

test('hinted handoff resumes from stored hints after a restart', (t) => {
  const rig = new Rig();
  for (let index = 0; index < 40; index++) rig.add(keyOf(index), [first]);
  rig.restart();
  rig.run(2_000);
  t.is(rig.hints.count, 0);
  rig.restart();
  t.is(rig.hints.count, 0, 'the removal of the hint is durable');
});

test('hinted handoff ignores unsolicited, duplicate and wrong-node acknowledgments', (t) => {
  const rig = new Rig();
  rig.add(keyOf(0), [first]);
  rig.tick();
  const [sent] = rig.take();
  t.false(rig.answer({ ...sent!, target: second }));
  t.false(rig.answer({ ...sent!, message: { ...sent!.message, requestId: 77 as RequestId } }));
  t.is(rig.hints.count, 1);
  t.true(rig.answer(sent!));
  t.false(rig.answer(sent!));
});

test('hinted handoff: a hint that was updated while in flight is sent again', (t) => {
  const rig = new Rig();
  rig.add(keyOf(0), [first]);
  rig.tick();
  const grown = recordOf('w', 2);
  rig.add(keyOf(0), [first], grown);
  rig.answer(rig.take()[0]!);
  t.is(rig.hints.count, 1);
  rig.run(500);
  t.is(rig.counters.handoffDeliveredCount, 2);
  t.is(rig.hints.count, 0);
});

test('hinted handoff: a large backlog drains as acknowledgments arrive, within the in-flight limit', (t) => {
  const rig = new Rig({ handoffCountMax: 8 });
  for (let index = 0; index < 1_000; index++) rig.add(keyOf(index), [owners[index % 3]!]);
  let mostCount = 0;
  rig.tick();
  for (let count = 0; count < 1_000; count++) {
    mostCount = Math.max(mostCount, rig.sent.length);
    const next = rig.sent.shift();
    if (next === undefined) break;
    rig.answer(next);
  }
  t.is(rig.hints.count, 0, 'the hints are delivered without another tick');
  t.is(mostCount, 8);
});

test('hinted handoff limits the bytes in flight for large records', (t) => {
  const rig = new Rig();
  const record = recordOf('x'.repeat(1024 * 1024));
  for (let index = 0; index < 12; index++) rig.add(keyOf(index), owners.slice(0, 1), record);
  rig.wait(1_000);
  t.is(rig.sent.length, 4);
  rig.run(1_000);
  t.is(rig.hints.count, 0);
});

// --------------------------------------------------------------------------------- targets that are down

test('hinted handoff skips a down target and delivers as soon as it is up', (t) => {
  const rig = new Rig();
  rig.down.add(first);
  rig.add(keyOf(0), [first, second]);
  rig.add(keyOf(1), [first]);
  rig.tick();
  checkNames(t, rig.sent, [`${second} ${keyOf(0)}`]);
  rig.run(1_000);
  t.is(rig.hints.count, 2);
  t.true(rig.handoff.isIdle);
  t.true(rig.tick() > HANDOFF_MS);
  rig.peerUp(first);
  checkNames(t, rig.sent, [`${first} ${keyOf(0)}`, `${first} ${keyOf(1)}`]);
  t.false(rig.handoff.isIdle);
  rig.run(1_000);
  t.is(rig.hints.count, 0);
});

test('hinted handoff promptly serves a target that comes up in the middle of a scan', (t) => {
  const rig = new Rig();
  rig.down.add(first).add(second);
  for (let index = 0; index < 10; index++) rig.add(keyOf(index), [first]);
  for (let index = 10; index < 600; index++) rig.add(keyOf(index), [second]);
  rig.tick();
  rig.peerUp(first);
  t.false(rig.handoff.isIdle);
  rig.run(500);
  t.is(rig.hints.count, 590);
});

test('hinted handoff wakes from idle on the first hint for a live target', (t) => {
  const rig = new Rig();
  rig.wait(2_000);
  t.true(rig.handoff.isIdle);
  rig.down.add(second);
  rig.add(keyOf(0), [second]);
  t.false(rig.handoff.onHintAdded(second));
  rig.wait(2_000);
  rig.add(keyOf(1), [first]);
  t.true(rig.handoff.onHintAdded(first));
  t.false(rig.handoff.isIdle);
  rig.add(keyOf(2), [first]);
  t.false(rig.handoff.onHintAdded(first), 'a wake-up is already scheduled');
  rig.tick();
  checkNames(t, rig.sent, [`${first} ${keyOf(1)}`, `${first} ${keyOf(2)}`]);
});

test('hinted handoff retries an unresponsive target with increasing backoff', (t) => {
  const rig = new Rig();
  rig.add(keyOf(0), [first]);
  const times: number[] = [];
  const endMs = rig.nowMs + 100_000;
  while (rig.nowMs < endMs) {
    const delayMs = rig.tick();
    if (rig.take().length > 0) times.push(rig.nowMs);
    rig.nowMs += delayMs;
  }
  const pauses = times.slice(1).map((ms, index) => ms - times[index]!);
  t.true(pauses.length >= 8, `${pauses}`);
  t.true(
    pauses.every((pause) => pause >= 2_000 && pause <= 11_000),
    `${pauses}`,
  );
  t.deepEqual(
    pauses,
    pauses.toSorted((a, b) => a - b),
  );
  // The last one may not have been sent again yet.
  t.true(times.length - rig.counters.handoffTimeoutCount <= 1);
  t.false(rig.handoff.isIdle);
});

test('hinted handoff ignores an acknowledgment that arrives after its timeout', (t) => {
  const rig = new Rig();
  rig.add(keyOf(0), [first]);
  rig.tick();
  const [sent] = rig.take();
  rig.nowMs += 2_000;
  rig.tick();
  t.false(rig.answer(sent!));
  t.is(rig.hints.count, 1);
});

test('hinted handoff backs off after rejections, and resets when the target accepts a hint or comes up', (t) => {
  for (const status of ['disk-full', 'overloaded'] as const) {
    const rig = new Rig();
    rig.add(keyOf(0), [first]);
    rig.run(20_000, status);
    const refusedCount = rig.counters.handoffRefusedCount;
    t.true(refusedCount >= 5 && refusedCount <= 10, `${refusedCount}`);
    t.is(rig.hints.count, 1);
    t.false(rig.handoff.isIdle);
    rig.take();
    rig.peerUp(first);
    const [sent] = rig.take();
    t.truthy(sent, 'the hint is sent as soon as the target is up');
    rig.answer(sent!, status);
    rig.wait(200);
    t.is(rig.sent.length, 1, 'the backoff resets when the target comes up');
    rig.answer(rig.take()[0]!);
    t.is(rig.hints.count, 0);

    rig.add(keyOf(1), [first]);
    rig.run(20_000, status);
    rig.run(10_000);
    t.is(rig.hints.count, 0, 'the backoff is capped');
    rig.add(keyOf(2), [first]);
    rig.wait(HANDOFF_MS * 10);
    rig.answer(rig.take()[0]!, status);
    rig.wait(200);
    t.is(rig.sent.length, 1, 'the backoff resets when the target accepts a hint');
  }
});

test('hinted handoff: simultaneous rejections from one target increase the backoff only once', (t) => {
  const rig = new Rig({ handoffCountMax: 64 });
  for (let index = 0; index < 10; index++) rig.add(keyOf(index), [first]);
  rig.tick();
  for (const sent of rig.take()) rig.answer(sent, 'overloaded');
  t.is(rig.counters.handoffRefusedCount, 10);
  rig.wait(HANDOFF_MS);
  t.is(rig.sent.length, 10);
});

test('hinted handoff: an unresponsive target does not starve other targets', (t) => {
  const rig = new Rig({ handoffCountMax: 6 });
  for (let index = 0; index < 100; index++) {
    rig.add(keyOf(2 * index), [first]);
    rig.add(keyOf(2 * index + 1), [second]);
  }
  // `first` never responds. The loop ends before its deliveries time out.
  const endMs = rig.nowMs + 1_800;
  while (rig.nowMs < endMs) {
    const delayMs = rig.tick();
    for (let sent = rig.sent.shift(); sent !== undefined; sent = rig.sent.shift()) {
      if (sent.target === second) rig.answer(sent);
    }
    rig.nowMs += delayMs;
  }
  t.is(rig.counters.handoffDeliveredCount, 100);
  t.is(rig.hints.count, 100);
});

// --------------------------------------------------------------------------- epochs, owners and damage

test("hinted handoff: a hint rejected as stale is resent with the target's GC epoch", (t) => {
  const rig = new Rig();
  rig.add(keyOf(0), [first]);
  rig.tick();
  rig.answer(rig.take()[0]!, 'stale', 5);
  t.is(rig.hints.count, 1, 'the hint is never dropped');
  t.is(rig.counters.handoffStaleCount, 1);
  rig.wait(HANDOFF_MS);
  t.is(rig.sent[0]!.message.copies[0]!.epoch, 5);
  rig.answer(rig.take()[0]!);
  t.is(rig.hints.count, 0);
});

test('hinted handoff does not spin if a full disk prevents storing a newer GC epoch', (t) => {
  const rig = new Rig();
  rig.add(keyOf(0), [first]);
  rig.isFull = true;
  rig.run(10_000, 'stale');
  t.true(rig.counters.handoffStaleCount <= 10, `${rig.counters.handoffStaleCount}`);
});

test('hinted handoff does not spin if a full disk prevents deleting a delivered hint', (t) => {
  const rig = new Rig();
  rig.add(keyOf(0), [first]);
  rig.isFull = true;
  rig.run(1_000);
  t.is(rig.hints.count, 1);
  t.true(rig.counters.handoffDeliveredCount <= 10);
  rig.isFull = false;
  rig.run(1_000);
  t.is(rig.hints.count, 0);
});

test('hinted handoff: a hint for a former replica node is redirected to the current ones', (t) => {
  const rig = new Rig();
  const stranger = preferenceLists.fallbacks(home, 3)[1]!;
  rig.add(keyOf(0), [stranger, first]);
  rig.run(1_000);
  t.is(rig.hints.count, 0);
  t.is(rig.counters.handoffDeliveredCount, 3);
});

test('hinted handoff: a node that has become a replica applies its own hint locally', (t) => {
  const rig = new Rig();
  const n = preferenceLists.fallbacks(home, 1).indexOf(self) + 2;
  const stranger = preferenceLists.fallbacks(home, n)[0]!;
  rig.add(keyOf(0), [stranger], recordOf('v', 1, n));
  rig.mergeStatus = 'overloaded';
  rig.run(1_000);
  t.like(
    rig.hints.get(home, keyOf(0)),
    { targets: [self] },
    'the hint was delivered to all other replica nodes',
  );
  t.false(rig.handoff.isIdle);
  rig.mergeStatus = 'stored';
  rig.run(1_000);
  t.is(rig.hints.count, 0);
  t.is(rig.merged.at(-1), keyOf(0));
});

test('hinted handoff: a corrupt hint is dropped, triggers anti-entropy and does not block other hints', (t) => {
  const rig = new Rig();
  for (const index of [0, 1, 2]) rig.add(keyOf(index), [first]);
  rig.damage('hints', home, keyOf(1));
  rig.run(1_000);
  t.is(rig.hints.count, 0);
  t.is(rig.counters.handoffDeliveredCount, 2);
  t.is(rig.hints.counters.hintDroppedCount, 1);
  t.deepEqual(
    rig.told,
    owners.map((owner) => [owner, home]),
  );
});

// --------------------------------------------------------------------------------------- rare branches

test('hinted handoff: after a retransmission, only the latest acknowledgment counts', (t) => {
  const rig = new Rig();
  rig.add(keyOf(0), [first]);
  rig.tick();
  rig.forced.add('handoff: resend at once');
  rig.tick();
  rig.forced.clear();
  const [one, two] = rig.take();
  t.false(rig.answer(one!));
  t.true(rig.answer(two!));
  t.is(rig.hints.count, 0);
});

test('hinted handoff: a skipped scan is made up on the next tick', (t) => {
  const rig = new Rig();
  rig.add(keyOf(0), [first]);
  rig.forced.add('handoff: skip a scan');
  rig.tick();
  t.is(rig.sent.length, 0);
  rig.forced.clear();
  rig.tick();
  t.is(rig.sent.length, 1);
});

test('a stream of misdirected hints does not starve their target', (t) => {
  const rig = new Rig();
  rig.add(keyOf(0), [first]);
  for (let round = 0; round < 2; round++) {
    rig.handoff.onMisdirected(rig.context, first);
    rig.handoff.tick(rig.context);
    rig.nowMs += HANDOFF_MS;
  }
  t.is(rig.sent.length, 1);
});

test('a successful delivery does not end a backoff that started while it was in flight', (t) => {
  const rig = new Rig();
  rig.add(keyOf(0), [first]);
  rig.tick();
  rig.add(keyOf(1), [first]);
  rig.handoff.onMisdirected(rig.context, first);
  rig.answer(rig.sent.shift()!);
  rig.tick();
  t.deepEqual(rig.sent, []);
  rig.run(3 * HANDOFF_MS);
  t.is(rig.hints.count, 0);
});
