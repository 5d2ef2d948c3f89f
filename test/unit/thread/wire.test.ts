/** Tests the serialization of messages between processes, and how they share a socket. */

import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate as nextRound } from 'node:timers/promises';
import { deserialize } from 'node:v8';
import test from 'ava';
import { ByteReader, ByteWriter, MalformedError } from '../../../lib/core/base/bytes.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { Wire } from '../../../workers/shared/wire.ts';
import { readValue, writeValue } from '../../../workers/transport/packed-values.ts';
import { seed } from '../../helpers/runner/seed.ts';

const readPacked = (bytes: Uint8Array) => readValue(new ByteReader(bytes));

const leaves = [
  ...[undefined, null, true, false, 0, -0, 127, 2 ** 32, -1, 0.5, Number.POSITIVE_INFINITY],
  ...['', 'ann\0\xff', new Uint8Array(0), Uint8Array.of(0, 255)],
  // These values need the Node.js serializer.
  ...['€', new Map([[1, 2]])],
];

function drawValue(random: Prng, depth = 0): unknown {
  const kind = depth > 3 ? 0 : random.int(3);
  if (kind === 0) return leaves[random.int(leaves.length)];
  const members = Array.from({ length: random.int(4) }, () => drawValue(random, depth + 1));
  const names = ['item', 'codec', 'unusual'];
  return kind === 1 ? members : Object.fromEntries(members.map((one, at) => [names[at], one]));
}

test('serialized values round-trip, and corrupt bytes either decode or throw MalformedError', (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const random = new Prng(seed);
  const writer = new ByteWriter();
  for (let count = 0; count < 2000; count++) {
    const value = drawValue(random);
    writeValue(writer, value);
    const bytes = writer.take();
    t.deepEqual(readPacked(bytes), value);
    t.throws(() => readPacked(bytes.subarray(0, -1)), { instanceOf: MalformedError });
    bytes[random.int(bytes.length)] = random.int(256);
    try {
      readPacked(bytes);
    } catch (error) {
      t.true(error instanceof MalformedError);
    }
  }
});

test('deserialization rejects input that would overflow the stack or set a prototype', (t) => {
  const nested = Uint8Array.from({ length: 200_000 }, (_, at) => (at % 2 === 0 ? 8 : 1));
  const named = Uint8Array.of(9, 1, 0, 9, ...Buffer.from('__proto__'), 9, 0);
  for (const bytes of [nested, named]) {
    t.throws(() => readPacked(bytes), { instanceOf: MalformedError });
  }
});

/** Opens a connection over a loopback mock socket. */
function openLoop() {
  const writes: Buffer[] = [];
  const socket = Object.assign(new EventEmitter(), {
    write: (bytes: Uint8Array) => {
      writes.push(Buffer.from(bytes));
      socket.emit('data', writes.at(-1));
    },
    writableLength: 0,
    destroy: () => {},
  });
  const wire = new Wire(socket as unknown as Socket);
  const link = wire.open(0, 'batches');
  const received: unknown[] = [];
  link.on('message', (message) => received.push(message));
  return { wire, link, writes, received };
}

test('the messages of one event loop iteration are sent in one write', async (t) => {
  const { link, writes, received } = openLoop();
  const messages = [{ id: 1 }, { id: 2, value: '€' }, [1, new Map([[1, 2]])], { id: 4 }];
  for (const message of messages) {
    link.postMessage(message);
    t.throws(() => link.postMessage({ id: 0, value: () => {} }));
    await null;
  }
  await nextRound();
  t.deepEqual(received, messages);
  t.is(writes.length, 1);
});

test('a batch is sent immediately, after the messages that precede it', (t) => {
  const { link, received } = openLoop();
  const messages = [{ id: 1 }, Uint8Array.of(1, 2)];
  for (const message of messages) link.postMessage(message);
  t.deepEqual(received, messages);
});

test('the last message is sent before the connection closes', (t) => {
  const { wire, link, writes } = openLoop();
  link.postMessage({ id: 1 });
  wire.close();
  t.deepEqual(deserialize(writes[0]!.subarray(6)), { id: 1 });
});

test('a peer may fall behind during a burst, but not without limit', (t) => {
  const socket = new Duplex({ read() {}, write() {} });
  const wire = new Wire(socket as never);
  wire.waitingBytesMax = 100_000;
  const channel = wire.open(1, 'bytes');
  const send = (count: number) => {
    for (let at = 0; at < count; at++) channel.postMessage(new Uint8Array(100_000));
  };
  send(4);
  t.false(socket.destroyed);
  send(8);
  t.true(socket.destroyed);
});

test('a slow peer receives a burst in bounded writes, and a peer that stops is disconnected', async (t) => {
  const writes: number[] = [];
  let finishWrite = () => {};
  const socket = new Duplex({
    read() {},
    writev(chunks, callback) {
      writes.push(chunks.reduce((sum, { chunk }) => sum + chunk.length, 0));
      finishWrite = callback;
    },
  });
  const wire = new Wire(socket as never);
  Object.assign(wire, { waitingBytesMax: 4_000_000, stalledMs: 1 });
  const channel = wire.open(1, 'bytes');
  for (let count = 0; count < 4; count++) channel.postMessage(new Uint8Array(6_000_000));
  while (writes.length < 10) finishWrite();
  t.true(Math.max(...writes) <= 2 * 1024 * 1024);
  t.false(socket.destroyed);
  const keepAlive = setInterval(() => {}, 1000);
  await wire.closed;
  clearInterval(keepAlive);
});

test('a socket with a large high-water mark receives all slices', (t) => {
  const socket = new Duplex({ highWaterMark: 16_000_000, read() {}, write() {} });
  new Wire(socket as never).open(1, 'bytes').postMessage(new Uint8Array(8_000_000));
  t.true(socket.writableLength > 8_000_000);
});
