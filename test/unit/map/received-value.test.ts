/** Tests that every modification of a received value is detected, and nothing else. */
import test from 'ava';
import { structured } from '../../../lib/adapters/structured.ts';
import type { Codec } from '../../../lib/index.ts';
import { ReceivedValue } from '../../../lib/maps/api/format/received-value.ts';

function isUnchanged<T>(codec: Codec<T>, written: T, modify: (value: T) => unknown): boolean {
  const stored = codec.encode(written);
  const value = codec.decode(stored);
  const received = new ReceivedValue(codec, stored, value);
  modify(value);
  return received.isReturnedUnchanged(value);
}

function sample() {
  const value = {
    list: [{ n: 0 }, { n: 0 }],
    date: new Date(0),
    map: new Map([['a', { n: 0 }]]),
    set: new Set([1]),
    bytes: Uint8Array.of(1),
    self: {},
  };
  value.self = value;
  return value;
}

type Sample = ReturnType<typeof sample>;

test('a modification at any depth is detected with built-in and custom codecs', (t) => {
  const builtIn = structured<Sample>();
  let count = 0;
  const custom: Codec<Sample> = {
    name: 'generated',
    encode: (value) => Uint8Array.of(count++, ...builtIn.encode(value)),
    decode: (bytes) => Object.assign(builtIn.decode(bytes.slice(1)), { id: count++ }),
  };
  const modifications: ((value: Sample) => unknown)[] = [
    ({ list }) => list[1]!.n++,
    ({ list }) => list.pop(),
    ({ list }) => list.fill(list[0]!),
    ({ date }) => date.setTime(1),
    ({ map }) => map.get('a')!.n++,
    ({ set }) => set.add(2),
    ({ bytes }) => bytes.fill(2),
    (value) => Object.assign(value, { added: undefined }),
    (value) => Object.assign(value, { self: {} }),
    (value) => Object.assign(value, { date: /opaque/ }),
  ];
  for (const codec of [builtIn, custom]) {
    t.true(isUnchanged(codec, sample(), () => {}));
    for (const modify of modifications) t.false(isUnchanged(codec, sample(), modify), `${modify}`);
  }
});

test('a modified private field is never taken for an unchanged value', (t) => {
  class Account {
    #balance = 0;
    add(amount: number): number {
      this.#balance += amount;
      return this.#balance;
    }
  }
  for (const step of [0, 1]) {
    let nonce = 0;
    const codec: Codec<Account> = {
      name: 'account',
      encode: (account) => Uint8Array.of(account.add(0), step * nonce++),
      decode: () => new Account(),
    };
    t.false(isUnchanged(codec, new Account(), (account) => account.add(1)));
    t.is(
      isUnchanged(codec, new Account(), () => {}),
      step === 0,
    );
  }
});

test('a modified field of a typed array subclass is detected', (t) => {
  class Frame extends Uint8Array {
    channel = 0;
  }
  const codec: Codec<Frame> = {
    name: 'frame',
    encode: (frame) => Uint8Array.of(frame.channel, ...frame),
    decode: (bytes) => Object.assign(new Frame(bytes.subarray(1)), { channel: bytes[0]! }),
  };
  t.true(isUnchanged(codec, new Frame(2), () => {}));
  t.false(isUnchanged(codec, new Frame(2), (frame) => frame.channel++));
});
