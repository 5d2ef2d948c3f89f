/**
 * Messages round-trip through frames, a corrupt message affects no other, and invalid input throws
 * only `MalformedError`.
 */
import { isDeepStrictEqual } from 'node:util';
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import type {
  ActorAddress,
  PartitionId,
  RecordKey,
  RequestId,
} from '../../../lib/core/base/address.ts';
import { MalformedError } from '../../../lib/core/base/bytes.ts';
import { FrameBuilder, type FrameSink } from '../../../lib/core/protocol/frame.ts';
import { type Message, memberStatus, ping } from '../../../lib/core/protocol/messages.ts';
import { copiesIn, putOfCopy } from '../../helpers/protocol/copies.ts';
import { readFrame } from '../../helpers/protocol/read-frame.ts';
import { samples } from '../../helpers/protocol/samples.ts';
import '../../helpers/runner/same-cases.ts';

/** Bytes of a frame's header, and of the header of each of its messages. */
const HEADER_SIZE = 20;
const MESSAGE_HEADER_SIZE = 8;

interface Envelope {
  readonly source: ActorAddress;
  readonly target: ActorAddress;
  readonly message: Message;
}

const arbitraryAddress = fc.nat(0xffff).map((address) => address as ActorAddress);
const arbitraryRequest = fc.nat(2 ** 31 - 1).map((id) => id as RequestId);
const arbitraryPartition = fc.nat(0xffff).map((id) => id as PartitionId);
const arbitraryKey = fc
  .uint8Array({ minLength: 1, maxLength: 20 })
  .map((bytes) => String.fromCharCode(...bytes) as RecordKey);
const arbitraryLoad = fc.nat(0xffff);
const arbitraryRecord = fc.uint8Array({ maxLength: 200 });
const place = {
  requestId: arbitraryRequest,
  partition: arbitraryPartition,
  key: arbitraryKey,
};
const arbitraryMessage: fc.Arbitrary<Message> = fc.oneof(
  fc.record(place).map(({ requestId, ...asked }) => ({
    ...samples.ReplicaGet,
    requestId,
    questions: [{ ...asked, epoch: 0, digest: null }],
  })),
  fc
    .record({ ...place, record: arbitraryRecord })
    .map(({ requestId, ...copy }) => putOfCopy(requestId, copy)),
  fc
    .record({
      requestId: arbitraryRequest,
      record: fc.option(arbitraryRecord),
      load: arbitraryLoad,
    })
    .map(({ record, ...fields }) => {
      const answers = [{ ...samples.ReplicaGetReply.answers[0]!, record }];
      return { ...samples.ReplicaGetReply, ...fields, answers };
    }),
  fc
    .record({ requestId: arbitraryRequest, load: arbitraryLoad })
    .map((fields) => ({ ...samples.ReplicaPutReply, ...fields })),
  fc.record({ member: arbitraryAddress, status: fc.constant('down') }).map(memberStatus),
  fc.record({ requestId: arbitraryRequest, progress: fc.constant(null) }).map(ping),
);
const arbitraryEnvelopes = fc.array(
  fc.record({ source: arbitraryAddress, target: arbitraryAddress, message: arbitraryMessage }),
  { maxLength: 20 },
);

/** Collects messages. Copies their bytes, which are views of the frame. */
class Inbox implements FrameSink {
  readonly envelopes: Envelope[] = [];
  readonly sizes: number[] = [];
  malformedCount = 0;

  deliver(source: ActorAddress, target: ActorAddress, message: Message, size: number): void {
    this.envelopes.push({ source, target, message: structuredClone(message) });
    this.sizes.push(size);
  }

  malformed(): void {
    this.malformedCount++;
  }
}

function frameOf(envelopes: readonly Envelope[], acknowledgedBytes = 0): Uint8Array<ArrayBuffer> {
  const builder = new FrameBuilder(0);
  for (const { source, target, message } of envelopes) builder.add(source, target, message);
  return builder.take(acknowledgedBytes);
}

/** Start and end of each message's body. */
function bodiesOf(frame: Uint8Array): { start: number; end: number }[] {
  const view = new DataView(frame.buffer, frame.byteOffset, frame.byteLength);
  const bodies: { start: number; end: number }[] = [];
  for (let offset = HEADER_SIZE; offset < frame.length; ) {
    const start = offset + MESSAGE_HEADER_SIZE;
    offset = start + view.getUint32(offset, true);
    bodies.push({ start, end: offset });
  }
  return bodies;
}

testProp(
  'messages round-trip through a frame in order',
  [arbitraryEnvelopes, fc.nat()],
  (t, envelopes, acknowledgedBytes) => {
    const frame = frameOf(envelopes, acknowledgedBytes);
    const inbox = new Inbox();
    const header = readFrame(frame, inbox);
    t.deepEqual(header, { count: envelopes.length, acknowledgedBytes });
    t.deepEqual(inbox.envelopes, envelopes);
    t.is(inbox.malformedCount, 0);
    t.is(
      inbox.sizes.reduce((sum, size) => sum + size, HEADER_SIZE),
      frame.length,
    );
    t.is(
      frame.buffer.byteLength,
      frame.length,
      'the frame fills its buffer, so a transfer sends no other data',
    );
  },
);

testProp(
  'a frame builder is reset after each frame',
  [arbitraryEnvelopes, arbitraryEnvelopes],
  (t, first, second) => {
    const builder = new FrameBuilder(0);
    for (const envelopes of [first, second]) {
      for (const { source, target, message } of envelopes) builder.add(source, target, message);
      t.is(builder.count, envelopes.length);
      t.deepEqual(builder.take(7), frameOf(envelopes, 7));
    }
  },
);

testProp(
  'a corrupt message does not affect the other messages in its frame',
  [
    fc.array(
      arbitraryEnvelopes.filter((list) => list.length > 0).map((list) => list[0]!),
      {
        minLength: 1,
        maxLength: 10,
      },
    ),
    fc.nat(),
    fc.uint8Array({ minLength: 1, maxLength: 300 }),
  ],
  (t, envelopes, choice, noise) => {
    const frame = frameOf(envelopes);
    const damaged = choice % envelopes.length;
    const { start, end } = bodiesOf(frame)[damaged]!;
    // No kind has this number, so whatever follows is not a message.
    frame[start] = 0xff;
    for (let offset = start + 1; offset < end; offset++)
      frame[offset] = noise[offset % noise.length]!;
    const inbox = new Inbox();
    t.is(readFrame(frame, inbox).count, envelopes.length);
    t.is(inbox.malformedCount, 1);
    t.deepEqual(inbox.envelopes, envelopes.toSpliced(damaged, 1));
  },
);

testProp(
  'parsing random bytes as a frame either succeeds or throws MalformedError',
  [fc.uint8Array({ maxLength: 400 })],
  (t, noise) => {
    t.true(isReadOrMalformed(noise));
  },
);

testProp(
  'parsing a randomly corrupted frame either succeeds or throws MalformedError',
  [arbitraryEnvelopes, fc.array(fc.tuple(fc.nat(), fc.nat(0xff)), { minLength: 1, maxLength: 8 })],
  (t, envelopes, changes) => {
    const frame = frameOf(envelopes);
    for (const [position, byte] of changes) frame[position % frame.length] = byte;
    t.true(isReadOrMalformed(frame));
  },
);

testProp(
  'a truncated frame is rejected as malformed',
  [arbitraryEnvelopes, fc.nat()],
  (t, envelopes, choice) => {
    const frame = frameOf(envelopes);
    const cut = frame.subarray(0, choice % frame.length);
    t.throws(() => readFrame(cut, new Inbox()), { instanceOf: MalformedError });
  },
);

test('a frame with bytes after its last message, or of another version, is malformed', (t) => {
  const frame = frameOf([]);
  const longer = new Uint8Array([...frame, 0]);
  t.throws(() => readFrame(longer, new Inbox()), { instanceOf: MalformedError });
  frame[0] = frame[0]! + 1;
  t.throws(() => readFrame(frame, new Inbox()), { instanceOf: MalformedError });
});

function isReadOrMalformed(frame: Uint8Array): boolean {
  try {
    readFrame(frame, new Inbox());
    return true;
  } catch (error) {
    return error instanceof MalformedError;
  }
}

test('a large message that is alone in its frame is not copied', (t) => {
  const message = putOfCopy(1, { record: new Uint8Array(2_000_000) });
  const frame = frameOf([{ source: 0 as ActorAddress, target: 1 as ActorAddress, message }]);
  const records: Uint8Array[] = [];
  const deliver: FrameSink['deliver'] = (_source, _target, received) =>
    void records.push(...copiesIn(received).map(({ record }) => record));
  readFrame(frame, { deliver, malformed: () => t.fail() });
  t.deepEqual(
    records.map(({ length, buffer }) => [length, buffer === frame.buffer]),
    [[2_000_000, true]],
  );
});

test('messages are copied out of a large frame, so they do not retain its buffer', (t) => {
  const put = (index: number) => {
    const record = new Uint8Array(600_000).fill(index);
    return putOfCopy(index, { record });
  };
  const messages = [put(1), put(2)];
  const [source, target] = [0 as ActorAddress, 1 as ActorAddress];
  const frame = frameOf(messages.map((message) => ({ source, target, message })));
  const received: Message[] = [];
  const deliver = (_source: ActorAddress, _target: ActorAddress, message: Message) =>
    void received.push(message);
  readFrame(frame, { deliver, malformed: () => t.fail() });
  frame.fill(0);
  // `t.deepEqual` takes seconds for so many bytes.
  t.true(isDeepStrictEqual(received, messages));
});
