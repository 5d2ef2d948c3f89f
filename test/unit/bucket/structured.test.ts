/** Tests the structured codec, which stores types that JSON cannot represent. */
import test from 'ava';
import { structured } from '../../../lib/adapters/structured.ts';

const codec = structured<unknown>();
const roundTrip = <T>(value: T) => codec.decode(codec.encode(value)) as T;

const circle: unknown[] = [];
circle.push({ circle });

const kept: Record<string, unknown> = {
  dates: [new Date(0), new Date(Number.NaN)],
  maps: new Map<unknown, unknown>([[{ a: 1 }, new Set([1n, -(2n ** 70n)])]]),
  'typed arrays': [
    Float64Array.of(0.5, -0),
    BigInt64Array.of(-1n),
    new Uint8Array(),
    new DataView(Uint8Array.of(1, 2).buffer),
  ],
  'views into larger buffers': [
    Buffer.from('abcdef').subarray(2, 4),
    Uint16Array.of(1, 2, 3).subarray(1),
  ],
  'NaN, -Infinity and -0': [Number.NaN, Number.NEGATIVE_INFINITY, -0],
  'undefined in an array': [undefined],
  null: null,
};
for (const [title, value] of Object.entries(kept)) {
  test(`the structured codec round-trips ${title}`, (t) => t.deepEqual(roundTrip(value), value));
}

test('the structured codec stores only the viewed bytes of a buffer and preserves circular references', (t) => {
  const found = roundTrip({
    part: Buffer.from('abcdef').subarray(2, 4),
    numbers: new Uint8Array(3),
  });
  t.true(Buffer.isBuffer(found.part));
  t.is(found.numbers.buffer.byteLength, 3);
  t.true(codec.encode(Buffer.from('x')).length < 20, 'the rest of the Buffer pool is not encoded');
  const back = roundTrip(circle) as [{ circle: unknown }];
  t.is(back[0].circle, back);
});

test('the structured codec decodes values stored in format 1', (t) => {
  // Written by Node.js 24: `new Map([['at', new Date(5)], ['n', 7n], ['b', Buffer.from('hi')]])`.
  const stored = Buffer.from(
    '01ff0f3b2202617444000000000000144022016e5a1007000000000000002201625c000268693a06',
    'hex',
  );
  const expected = new Map<string, unknown>([
    ['at', new Date(5)],
    ['n', 7n],
    ['b', Buffer.from('hi')],
  ]);
  t.deepEqual(codec.decode(stored), expected);
  t.throws(() => codec.decode(new TextEncoder().encode('{}')), {
    message: /not written by the `structured` codec/,
  });
});

class Hidden {
  #items = [1];
  get count() {
    return this.#items.length;
  }
}

const refused: Record<string, [value: unknown, message: RegExp]> = {
  undefined: [undefined, /it is undefined/],
  'a function': [{ f: () => 1 }, /could not be cloned/],
  'a promise': [[Promise.resolve()], /could not be cloned/],
  'an instance with only private fields': [
    new Map([[1, [new Hidden()]]]),
    /an instance of Hidden, whose contents would be lost/,
  ],
  'a URL': [new URL('http://a.example'), /an instance of URL, whose contents would be lost/],
};
for (const [title, [value, message]] of Object.entries(refused)) {
  test(`the structured codec rejects ${title}`, (t) => {
    t.throws(() => codec.encode(value), { code: 'RINGLET_VALUE_TYPE', message });
  });
}
