/**
 * Tests that every kind of message round-trips through the wire codec, and that malformed bytes are
 * rejected.
 */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import {
  type ActorAddress,
  keyOrders,
  type PartitionId,
  type RecordKey,
  type RequestId,
} from '../../../lib/core/base/address.ts';
import { ByteReader, ByteWriter, MalformedError } from '../../../lib/core/base/bytes.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import { createActorId, type VersionVector } from '../../../lib/core/clock/version-vector.ts';
import {
  FrameBuilder,
  messageBytes,
  readMessage,
  writeMessage,
} from '../../../lib/core/protocol/frame.ts';
import * as messages from '../../../lib/core/protocol/messages.ts';
import { type Message, MessageKind } from '../../../lib/core/protocol/messages.ts';
import { TRACE_ID_COUNT } from '../../../lib/core/protocol/trace-ids.ts';
import { readFrame } from '../../helpers/protocol/read-frame.ts';
import { samples } from '../../helpers/protocol/samples.ts';
import '../../helpers/runner/same-cases.ts';

const requestId = fc.maxSafeNat().map((id) => id as RequestId);
const partition = fc.nat(65_535).map((id) => id as PartitionId);
const key = fc
  .uint8Array({ minLength: 1, maxLength: 80 })
  .map((bytes) => String.fromCharCode(...bytes) as RecordKey);
const address = fc.nat(65_535).map((index) => index as ActorAddress);
const count = fc.integer({ min: 1, max: 16 });
const depth = fc.nat(2 ** 31 - 1);
const copyStatus = fc.constantFrom('stored', 'disk-full', 'stale', 'overloaded');
const directStatus = fc.oneof(copyStatus, fc.constantFrom('superseded', 'moved'));
const timeoutMs = fc.integer({ min: 1, max: 3_600_000 });
const blob = fc.uint8Array({ maxLength: 300 });
const loss = fc.option(
  fc.record(
    { hasAmnesia: fc.boolean(), gaps: fc.array(blob, { maxLength: 3 }) },
    { noNullPrototype: true },
  ),
);
const optionalBlob = fc.option(blob);
const vector: fc.Arbitrary<VersionVector> = fc
  .uniqueArray(
    fc.record({
      actor: fc
        .tuple(fc.nat(1023), fc.nat(2 ** 37 - 1))
        .map(([node, incarnation]) => createActorId(node, incarnation)),
      counter: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
    }),
    { selector: ({ actor }) => actor, maxLength: 8 },
  )
  .map((entries) => entries.toSorted((a, b) => a.actor - b.actor));
const optionalDot = vector.map(([dot = null]) => dot);
const getStatus = fc.constantFrom<messages.GetStatus>(
  'found',
  'missing',
  'quorum-unmet',
  'unavailable',
  'timeout',
  'corrupt',
  'overloaded',
  'behind',
  'moved',
);
const putStatus = fc.constantFrom<messages.PutStatus>(
  'stored',
  'quorum-unmet',
  'unavailable',
  'timeout',
  'unknown-dot',
  'too-many-siblings',
  'disk-full',
  'overloaded',
  'moved',
);
const epoch = fc.maxSafeNat();
/**
 * Epochs of one byte, for a message with many of them: links would otherwise underestimate its
 * size.
 */
const fewer = fc.nat(127);
const mark = fc.record({ incarnation: fc.nat(2 ** 37 - 1), commitNumber: fc.maxSafeNat() });
const half = fc.nat(2 ** 32 - 1);
const id = fc.stringMatching(/^[a-z0-9-]{1,20}$/);
const weight = fc.double({ min: 0.01, max: 100, noNaN: true });
const rack = fc.option(id);
const member = fc.record({ address, id, weight, rack });
const change: fc.Arbitrary<messages.ProposedChange> = fc.record({
  id: fc.integer({ min: 1, max: 2 ** 52 - 1 }),
  request: fc.oneof(
    member.map((joining) => ({ type: 'join', member: joining }) as const),
    fc.record({ type: fc.constantFrom('leave', 'depart', 'remove'), address }),
    fc.record({ type: fc.constant('adjust'), address, weight, rack }),
    fc.record({ type: fc.constant('exchange'), partitions: fc.tuple(partition, partition) }),
  ),
});
const keys = fc.array(key, { maxLength: 5 });
const pageRequest: fc.Arbitrary<messages.PageRequest> = fc.record({
  partitions: fc.array(partition, { maxLength: 40 }),
  from: key,
  to: key,
  order: fc.constantFrom(...keyOrders),
  countMax: fc.nat(1000),
  bytesMax: fc.nat(2 ** 20),
  content: fc.constantFrom('values', 'keys', 'count'),
  wallMs: fc.maxSafeNat(),
});
const pageOf = <T>(record: fc.Arbitrary<T>): fc.Arbitrary<messages.PageOf<T>> =>
  fc
    .tuple(fc.option(key), fc.array(fc.tuple(key, record, partition), { maxLength: 5 }))
    .map(([through, entries]) => ({
      through,
      keys: entries.map(([name]) => name),
      partitions: entries.map(([, , id]) => id),
      records: entries.map(([, entry]) => entry),
    }));
const scanPage = pageOf(optionalBlob);
const partitions = fc.array(partition);
const epochs = fc.array(epoch);
/** Keys and as many digests of 8 bytes. */
const digested = keys.chain((list) =>
  fc.record({
    keys: fc.constant(list),
    digests: fc.uint8Array({ minLength: list.length * 8, maxLength: list.length * 8 }),
  }),
);

const digestedRecords = fc
  .tuple(fc.record({ requestId, partition, epoch }), digested)
  .map(([head, names]) => ({ ...head, ...names }));

const versioned = fc.option(
  fc.record({
    record: blob,
    epoch: fewer,
    dot: vector.filter(([dot]) => dot !== undefined).map(([dot]) => dot!),
    context: vector,
  }),
);

/** One generator for each kind. The type ensures that none is missing. */
const arbitraries: Record<keyof typeof MessageKind, fc.Arbitrary<Message>> = {
  ClientGet: fc
    .record({
      requestId,
      partition,
      key,
      replicationFactor: count,
      readQuorum: count,
      quorumRule: fc.nat(255),
      primaryQuorum: fc.nat(16),
      isStrict: fc.boolean(),
      fanout: fc.constantFrom('quorum', 'all'),
      timeoutMs,
      required: vector,
      ringEpoch: fewer,
      zone: fc.constantFrom(null, 'zone-1'),
    })
    .map(messages.clientGet),
  ClientGetReply: fc
    .record({
      requestId,
      status: getStatus,
      needed: count,
      received: count,
      record: optionalBlob,
      fastest: address,
      isWhole: fc.boolean(),
      isAgreed: fc.boolean(),
      load: depth,
    })
    .map(messages.clientGetReply),
  ClientPut: fc
    .record({
      requestId,
      partition,
      key,
      replicationFactor: count,
      writeQuorum: count,
      quorumRule: fc.nat(255),
      durableQuorum: count,
      primaryQuorum: fc.nat(16),
      isStrict: fc.boolean(),
      lastWriterWins: fc.boolean(),
      context: vector,
      value: optionalBlob,
      timeoutMs,
      ringEpoch: fewer,
      expiresMs: fc.oneof(fc.constant(NO_EXPIRY), fc.integer({ min: 1, max: 2 ** 42 })),
      isReplacing: fc.boolean(),
      isImport: fc.boolean(),
      made: versioned,
      zone: fc.constantFrom(null, 'zone-1'),
    })
    .map(messages.clientPut),
  ClientPutReply: fc
    .record({
      requestId,
      status: putStatus,
      needed: count,
      received: count,
      context: vector,
      dot: optionalDot,
      load: depth,
    })
    .map(messages.clientPutReply),
  NodeDelay: fc.record({ delayMs: fc.nat() }).map(messages.nodeDelay),
  WithdrawRequest: fc.record({ requestId }).map(messages.withdrawRequest),
  RequestStalled: fc.record({ requestId, made: versioned }).map(messages.requestStalled),
  ReplicaGet: fc
    .record({
      requestId,
      ringEpoch: fewer,
      questions: fc.array(
        fc.record(
          {
            partition,
            key,
            epoch: fewer,
            digest: fc.option(fc.record({ high: fc.nat(2 ** 32 - 1), low: fc.nat(2 ** 32 - 1) })),
            repair: fc.record({
              partition,
              key,
              epoch: fewer,
              hintFor: fc.option(address),
              record: blob,
            }),
          },
          { requiredKeys: ['partition', 'key', 'epoch', 'digest'] },
        ),
        { minLength: 1 },
      ),
    })
    .map(messages.replicaGet),
  ReplicaGetReply: fc
    .record({
      requestId,
      status: fc.constantFrom('read', 'overloaded', 'moved'),
      load: depth,
      first: fewer,
      answers: fc.array(
        fc.record({
          record: optionalBlob,
          isMatch: fc.boolean(),
          isCorrupt: fc.boolean(),
          isBehind: fc.boolean(),
          loss: fc.constantFrom(null, 'gap', 'amnesia'),
          epoch: fewer,
        }),
      ),
    })
    .map(messages.replicaGetReply),
  ReplicaPut: fc
    .record({
      requestId,
      progress: fc.option(mark),
      answer: fc.constantFrom('synced', 'early', 'late'),
      copies: fc.array(
        fc.record({ partition, key, epoch: fewer, hintFor: fc.option(address), record: blob }),
        { minLength: 1 },
      ),
    })
    .map(messages.replicaPut),
  ReplicaPutReply: fc
    .record({
      requestId,
      load: depth,
      answer: fc.constantFrom('synced', 'early', 'late'),
      status: copyStatus,
      others: fc.array(fc.record({ index: depth, status: copyStatus, epoch: fewer })),
    })
    .map(messages.replicaPutReply),
  NodeRead: fc
    .record({
      requestId,
      ringEpoch: fewer,
      replicationFactor: count,
      checksGate: fc.boolean(),
      keys: fc.array(fc.record({ partition, key, needsRecord: fc.boolean() })),
      range: fc.option(pageRequest),
      supplied: fc.array(partition),
      slices: fc.array(
        fc.record({ partitions: fc.array(partition), from: key, to: key, wallMs: fewer }),
      ),
    })
    .map(messages.nodeRead),
  NodeReadReply: fc
    .record({
      requestId,
      rows: fc.option(blob),
      records: fc.array(blob),
      listedCount: fewer,
      through: fc.option(key),
      declined: fc.array(partition),
      counts: fc.array(
        fc.option(
          fc.record({
            rest: fc.option(key),
            count: fewer,
            nextExpiryMs: fewer,
            high: fc.nat(),
            low: fc.nat(),
          }),
        ),
      ),
    })
    .map(messages.nodeReadReply),
  DirectPut: fc
    .record({
      requestId,
      ringEpoch: fewer,
      answer: fc.constantFrom('synced', 'late'),
      latencyUs: fewer,
      commits: fc.array(fc.tuple(address, mark).map(([node, progress]) => ({ node, ...progress }))),
      copies: fc.array(
        fc.record({ partition, key, epoch: fewer, hintFor: fc.constant(null), record: blob }),
      ),
    })
    .map(messages.directPut),
  DirectPutReply: fc
    .record({
      requestId,
      answer: fc.constantFrom('synced', 'late'),
      progress: fc.option(mark),
      status: directStatus,
      others: fc.array(fc.record({ index: depth, status: directStatus, epoch: fewer })),
    })
    .map(messages.directPutReply),
  MemberStatus: fc
    .record({ member: address, status: fc.constantFrom('up', 'down') })
    .map(messages.memberStatus),
  Ping: fc.record({ requestId, progress: fc.option(mark) }).map(messages.ping),
  Survey: fc
    .record({
      requestId,
      stage: fc.constantFrom('probe', 'verify', 'result'),
      silent: fc.array(address),
    })
    .map(messages.survey),
  PingReply: fc
    .record({ requestId, load: depth, progress: mark, heard: fc.option(mark) })
    .map(messages.pingReply),
  CoordinatorTimeout: fc.constant(messages.coordinatorTimeout()),
  BackgroundTimeout: fc
    .constantFrom(...messages.backgroundTasks)
    .map((task) => messages.backgroundTimeout({ task })),
  SyncRoots: fc
    .record({
      requestId,
      ranges: fc.array(
        fc.record({ partition, replicationFactor: count, high: half, low: half, epoch: fewer }),
        {
          maxLength: 5,
        },
      ),
    })
    .map(messages.syncRoots),
  SyncRootsReply: fc
    .record({
      requestId,
      states: fc.array(
        fc.record({
          hasCorruptData: fc.boolean(),
          loss,
          state: fc.constantFrom('equal', 'different', 'building', 'damaged'),
          epoch: fewer,
        }),
        {
          maxLength: 9,
        },
      ),
    })
    .map(messages.syncRootsReply),
  SyncLeaves: fc
    .record({ requestId, partition, replicationFactor: count, leaves: blob })
    .map(messages.syncLeaves),
  SyncLeavesReply: fc
    .record({ requestId, loss, differing: optionalBlob })
    .map(messages.syncLeavesReply),
  SyncKeys: fc
    .tuple(
      fc.record({
        requestId,
        partitions,
        ranges: fc.array(
          fc.record(
            { partition, replicationFactor: count, leaves: optionalBlob, epoch },
            { noNullPrototype: true },
          ),
        ),
        isThorough: fc.boolean(),
      }),
      fc.record({ after: fc.option(key), through: fc.option(key) }),
      digested,
    )
    .map(([head, interval, names]) => messages.syncKeys({ ...head, ...interval, ...names })),
  SyncKeysReply: fc
    .record({
      requestId,
      through: fc.option(key),
      results: fc.array(
        fc.record(
          { partition, loss, wanted: keys, sentCount: fc.nat(1000), epoch },
          { noNullPrototype: true },
        ),
      ),
    })
    .map(messages.syncKeysReply),
  CollectCheck: fc
    .tuple(digestedRecords, fc.array(fc.maxSafeNat()))
    .map(([named, entryExpiriesMs]) => messages.collectCheck({ ...named, entryExpiriesMs })),
  CollectCheckReply: fc
    .record({ requestId, epoch, isClear: fc.boolean(), confirmed: blob, retained: blob })
    .map(messages.collectCheckReply),
  Collect: digestedRecords.map(messages.collect),
  CollectReply: fc.record({ requestId, removedCount: fc.nat(1000) }).map(messages.collectReply),
  RangeOwed: fc.record({ partition }).map(messages.rangeOwed),
  Barrier: fc.record({ sentMs: fc.maxSafeNat() }).map(messages.barrier),
  BarrierReply: fc.record({ sentMs: fc.maxSafeNat() }).map(messages.barrierReply),
  RecallEpochs: fc.record({ requestId }).map(messages.recallEpochs),
  TransferOffer: fc
    .tuple(
      digested,
      fc.record({
        requestId,
        partitions,
        epochs,
        checks: fc.array(fc.constantFrom('digest', 'value', 'any')),
      }),
    )
    .map(([named, rest]) => messages.transferOffer({ ...named, ...rest })),
  TransferOfferReply: fc
    .record({ requestId, wanted: blob, epochs, isAhead: fc.boolean() })
    .map(messages.transferOfferReply),
  TransferRead: fc
    .record({
      requestId,
      partitions,
      epochs,
      factorMin: blob,
      factorMax: blob,
      after: fc.option(key),
      bytesMax: fc.nat(2 ** 20),
    })
    .map(messages.transferRead),
  TransferReadReply: fc
    .record({
      requestId,
      statuses: fc.array(fc.constantFrom('read', 'busy', 'behind')),
      epochs,
      page: pageOf(blob),
    })
    .map(messages.transferReadReply),
  GossipDigest: fc.record({ epoch, sum: epoch }).map(messages.gossipDigest),
  GossipState: fc.record({ state: blob, wantsAnswer: fc.boolean() }).map(messages.gossipState),
  ChangeRing: fc
    .record({
      requestId,
      changes: fc.array(change, { maxLength: 3 }),
      timeoutMs,
      heard: fc.option(blob),
    })
    .map(messages.changeRing),
  ChangeRingReply: fc
    .record({ requestId, status: fc.constantFrom('taken', 'overloaded'), state: blob })
    .map(messages.changeRingReply),
  RingUpdate: blob.map((ring) => messages.ringUpdate({ ring })),
  RecallEpochsReply: fc
    .record({ requestId, isSure: fc.boolean(), epochs: fc.array(fewer) })
    .map(messages.recallEpochsReply),
  ClientScan: fc
    .record({
      requestId,
      wanted: pageRequest,
      listsDisputed: fc.boolean(),
      replicationFactor: count,
      readQuorum: count,
      quorumRule: fc.nat(255),
      timeoutMs,
      ringEpoch: epoch,
      zone: fc.constantFrom(null, 'zone-1'),
    })
    .map(messages.clientScan),
  ClientScanReply: fc
    .record({
      requestId,
      status: fc.constantFrom(
        'read',
        'quorum-unmet',
        'unavailable',
        'timeout',
        'overloaded',
        'moved',
      ),
      needed: count,
      received: count,
      isWhole: fc.boolean(),
      page: scanPage,
      mustSplit: fc.boolean(),
      nextExpiryMs: count,
      count,
      load: depth,
    })
    .map(messages.clientScanReply),
  ReplicaScan: fc
    .record({
      requestId,
      wanted: pageRequest,
      epochs: fc.array(epoch),
      ringEpoch: epoch,
      passesDeleted: fc.boolean(),
    })
    .map(messages.replicaScan),
  ReplicaScanReply: fc
    .record({
      requestId,
      status: fc.constantFrom('read', 'overloaded', 'moved'),
      begin: fc.option(key),
      page: scanPage,
      digest: fc.option(
        fc.record(
          {
            through: fc.option(key),
            middle: fc.option(key),
            count,
            nextExpiryMs: count,
            high: fc.nat(),
            low: fc.nat(),
          },
          { noNullPrototype: true },
        ),
      ),
      load: depth,
      epochs: fc.array(epoch),
      isBehind: fc.boolean(),
      loss,
    })
    .map(messages.replicaScanReply),
  TracedRequest: fc.tuple(fc.nat(TRACE_ID_COUNT - 1), requestId, key).map(([mark, id, name]) => {
    const read = messages.clientGet({
      zone: null,
      requestId: id,
      partition: 7 as PartitionId,
      key: name,
      replicationFactor: 3,
      readQuorum: 2,
      quorumRule: 0,
      primaryQuorum: 0,
      isStrict: false,
      fanout: 'all',
      timeoutMs: 100,
      required: [],
      ringEpoch: 0,
    });
    return messages.tracedRequest({ traceId: mark, request: read });
  }),
  RoutedRequest: address.map((client) =>
    messages.routedRequest({ client, request: samples.TracedRequest }),
  ),
  RepairRange: fc
    .record({ requestId, partitions, prefix: key, timeoutMs, isThorough: fc.boolean() })
    .map(messages.repairRange),
  RepairRangeReply: fc
    .record({
      requestId,
      status: fc.constantFrom('done', 'partial', 'overloaded'),
      outcomes: fc.array(fc.constantFrom('done', 'partial', 'damaged', 'misrouted')),
      comparedCount: fc.nat(1000),
      sentCount: fc.nat(1000),
      receivedCount: fc.nat(1000),
      damagedKeys: fc.array(key, { maxLength: 3 }),
    })
    .map(messages.repairRangeReply),
};

const anyMessage = fc.oneof(...Object.values(arbitraries));

function encode(message: Message): Uint8Array {
  const writer = new ByteWriter(8);
  writeMessage(writer, message);
  return writer.take();
}

/** Returns the decoded message, or `null` if it is malformed. Other errors propagate. */
function decode(bytes: Uint8Array): { message: Message; end: number } | null {
  const reader = new ByteReader(bytes);
  try {
    return { message: readMessage(reader), end: reader.offset };
  } catch (error) {
    if (error instanceof MalformedError) return null;
    throw error;
  }
}

for (const [name, arbitrary] of Object.entries(arbitraries)) {
  testProp(
    `wire codec: ${name} round-trips, and stays within its size estimate`,
    [arbitrary],
    (t, message) => {
      const bytes = encode(message);
      const decoded = decode(bytes);
      t.deepEqual(decoded, { message, end: bytes.length });
      t.deepEqual(
        Object.keys(decoded!.message),
        Object.keys(message),
        'decoding preserves the fields and their order',
      );
      t.is(message.kind, MessageKind[name as keyof typeof MessageKind]);
      t.true(
        bytes.length <= messageBytes(message) + 16,
        'messageBytes() underestimates by at most 16 bytes',
      );
    },
  );

  testProp(
    `wire codec: a truncated ${name} is rejected as malformed`,
    [arbitrary, fc.nat()],
    (t, message, position) => {
      const bytes = encode(message);
      t.is(decode(bytes.subarray(0, position % bytes.length)), null);
    },
  );
}

testProp(
  'wire codec: random bytes are either rejected or decoded to a message that round-trips',
  [
    fc
      .tuple(fc.oneof(fc.nat(255), fc.constantFrom(...Object.values(MessageKind))), blob)
      .map(([kind, rest]) => Uint8Array.of(kind, ...rest)),
  ],
  (t, bytes) => {
    const decoded = decode(bytes);
    if (decoded === null || hasOtherEncoding(decoded.message)) return t.pass();
    t.deepEqual(decode(encode(decoded.message))?.message, decoded.message);
    return undefined;
  },
  { numRuns: 2_000 },
);

/** A deadline of 0 ms is written as 1: no client sends one. */
function hasOtherEncoding(message: Message): boolean {
  return 'timeoutMs' in message && message.timeoutMs === 0;
}

testProp(
  'wire codec: a message with a corrupt byte either decodes or throws MalformedError',
  [anyMessage, fc.nat(), fc.integer({ min: 1, max: 255 })],
  (t, message, position, flip) => {
    const bytes = encode(message);
    const index = position % bytes.length;
    bytes[index] = bytes[index]! ^ flip;
    t.notThrows(() => decode(bytes));
  },
  { numRuns: 1_000 },
);

test('wire codec: timeouts are rounded up to whole milliseconds', (t) => {
  const get = messages.clientGet({
    zone: null,
    requestId: 1 as RequestId,
    partition: 0 as PartitionId,
    key: 'k' as RecordKey,
    replicationFactor: 3,
    readQuorum: 2,
    quorumRule: 0,
    primaryQuorum: 0,
    isStrict: false,
    fanout: 'all',
    timeoutMs: 0.2,
    required: [],
    ringEpoch: 0,
  });
  t.deepEqual(decode(encode(get))?.message, { ...get, timeoutMs: 1 });
});

// ------------------------------------------------------------------------------------------- frames

const envelopes = fc.array(fc.tuple(address, address, anyMessage), { maxLength: 10 });

function buildFrame(content: readonly [ActorAddress, ActorAddress, Message][], bytes = 0) {
  const builder = new FrameBuilder(16);
  for (const [source, target, message] of content) builder.add(source, target, message);
  return builder.take(bytes);
}

/** Decodes a frame, and returns its messages and the number of malformed ones. */
function openFrame(frame: Uint8Array) {
  const delivered: [ActorAddress, ActorAddress, Message][] = [];
  let malformedCount = 0;
  const header = readFrame(frame, {
    deliver: (source, target, message) => delivered.push([source, target, message]),
    malformed: () => {
      malformedCount++;
    },
  });
  return { ...header, delivered, malformedCount };
}

testProp(
  'wire codec: a frame delivers its messages in order',
  [envelopes, fc.nat(2 ** 32 - 1)],
  (t, content, bytes) => {
    t.deepEqual(openFrame(buildFrame(content, bytes)), {
      count: content.length,
      acknowledgedBytes: bytes,
      delivered: content,
      malformedCount: 0,
    });
  },
);

testProp(
  'wire codec: a message of an unknown kind is skipped without losing the rest of its frame',
  [envelopes, fc.nat()],
  (t, content, position) => {
    fc.pre(content.length > 0);
    const index = position % content.length;
    const frame = buildFrame(content);
    const before = buildFrame(content.slice(0, index)).length;
    frame[before + 8] = 255;
    const { delivered, malformedCount } = openFrame(frame);
    t.deepEqual(delivered, content.toSpliced(index, 1));
    t.is(malformedCount, 1);
  },
);

testProp(
  'wire codec: a frame that is truncated or has trailing bytes is rejected',
  [envelopes, fc.nat()],
  (t, content, position) => {
    const frame = buildFrame(content);
    const cut = frame.subarray(0, position % frame.length);
    t.throws(() => openFrame(cut), { instanceOf: MalformedError });
    t.throws(() => openFrame(Uint8Array.of(...frame, 0)), { instanceOf: MalformedError });
  },
);
