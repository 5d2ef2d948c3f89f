/** Tests which values each codec round-trips and which it rejects. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { ValueFormat } from '../../../lib/client/value-format.ts';
import type { Codec } from '../../../lib/core/base/codec.ts';
import { bytes, string } from '../../../lib/core/base/codecs.ts';
import { json } from '../../../lib/core/base/json.ts';
import { type ErrorCode, isRingletError } from '../../../lib/core/errors.ts';
import { anyCharacter } from '../../helpers/runner/any-character.ts';
import '../../helpers/runner/same-cases.ts';

function roundTrip<T>(codec: Codec<T>, value: T): T {
  return codec.decode(codec.encode(value));
}

// --- Bytes ---------------------------------------------------------------------------------------

const plain = Uint8Array.of(1, 2, 3);

test('the bytes codec returns a copy of the view, without the rest of its buffer', (t) => {
  t.deepEqual(roundTrip(bytes, plain), plain);
  t.deepEqual(roundTrip(bytes, new Uint8Array()), new Uint8Array());
  t.deepEqual([...roundTrip(bytes, Buffer.from('abcdef').subarray(2, 4))], [...Buffer.from('cd')]);
  const source = Uint8Array.of(7);
  const decoded = bytes.decode(source);
  source[0] = 8;
  t.is(decoded[0], 7);
});

function detached(): Uint8Array {
  const value = new Uint8Array(8);
  structuredClone(value.buffer, { transfer: [value.buffer] });
  return value;
}

const badBytes: Record<string, [value: unknown, code: ErrorCode, message: RegExp]> = {
  detached: [detached(), 'RINGLET_VALUE_BUFFER', /detached, because it was transferred/],
  resizable: [
    new Uint8Array(new ArrayBuffer(8, { maxByteLength: 16 }), 0, 4),
    'RINGLET_VALUE_BUFFER',
    /is resizable/,
  ],
  shared: [new Uint8Array(new SharedArrayBuffer(8)), 'RINGLET_VALUE_BUFFER', /SharedArrayBuffer/],
  'shared and growable': [
    new Uint8Array(new SharedArrayBuffer(8, { maxByteLength: 16 })),
    'RINGLET_VALUE_BUFFER',
    /SharedArrayBuffer/,
  ],
  text: ['abc', 'RINGLET_VALUE_TYPE', /needs a Uint8Array, .* `codec: string` for strings/],
  null: [null, 'RINGLET_VALUE_TYPE', /of type null/],
  'an ArrayBuffer': [new ArrayBuffer(8), 'RINGLET_VALUE_TYPE', /of type ArrayBuffer/],
  'a Float64Array': [new Float64Array(1), 'RINGLET_VALUE_TYPE', /of type Float64Array/],
  'a proxy': [new Proxy(plain, {}), 'RINGLET_VALUE_TYPE', /of type Object/],
};

for (const [title, [value, code, message]] of Object.entries(badBytes)) {
  test(`the bytes codec rejects an unsupported value: ${title}`, (t) => {
    const error = t.throws(() => bytes.encode(value as Uint8Array), { code, message });
    t.true(isRingletError(error) && error.definite);
  });
}

// --- Text ----------------------------------------------------------------------------------------

testProp(
  'the string codec round-trips any well-formed string',
  [fc.string({ unit: anyCharacter })],
  (t, value) => {
    t.is(roundTrip(string, value), value);
  },
);

test('the string codec preserves a byte order mark and NUL bytes', (t) => {
  for (const value of ['', '\ufeffa', 'a\0b', 'e\u0301']) t.is(roundTrip(string, value), value);
});

test('the string codec rejects lone surrogates, non-strings and invalid UTF-8', (t) => {
  t.throws(() => string.encode('\ud800'), {
    code: 'RINGLET_VALUE_TYPE',
    message: /lone surrogate/,
  });
  for (const value of [5, null, new String('x'), Buffer.from('x')]) {
    t.throws(() => string.encode(value as string), { code: 'RINGLET_VALUE_TYPE' });
  }
  t.throws(() => string.decode(Uint8Array.of(0xff)));
});

// --- JSON ----------------------------------------------------------------------------------------

testProp(
  'the JSON codec round-trips any JSON value',
  [fc.jsonValue({ stringUnit: anyCharacter })],
  (t, value) => {
    t.deepEqual(roundTrip(json(), value), JSON.parse(JSON.stringify(value)));
  },
);

const kept: Record<string, unknown> = {
  null: null,
  'an empty string': '',
  'a lone surrogate': '\ud800',
  'Number.MAX_VALUE': Number.MAX_VALUE,
  'nested arrays and objects': [{ a: [] }, {}, [[1]]],
  'an object without a prototype': Object.assign(Object.create(null), { a: 1 }),
};

for (const [title, value] of Object.entries(kept)) {
  test(`the JSON codec round-trips ${title}`, (t) => {
    t.is(JSON.stringify(roundTrip(json(), value)), JSON.stringify(value));
  });
}

test('the JSON codec calls toJSON with the property name', (t) => {
  class Money {
    toJSON(name: string) {
      return { name, cents: 5 };
    }
  }
  t.deepEqual(roundTrip(json(), { price: new Money() }), { price: { name: 'price', cents: 5 } });
});

test('the JSON codec round-trips Dates and Buffers, which JSON.parse reads as strings', (t) => {
  const value = {
    when: new Date(0),
    far: [new Date(8.64e15), new Date(-8.64e15)],
    bytes: Buffer.from([0, 255, 7]),
    empty: Buffer.alloc(0),
    texts: ['1970-01-01T00:00:00.000Z', 'data:;base64,AA==', '\\u005a"', '"\\u0064ata:'],
  };
  const encoded = json().encode(value);
  t.deepEqual(json().decode(encoded), value);
  t.deepEqual(JSON.parse(new TextDecoder().decode(encoded)), {
    ...value,
    when: '1970-01-01T00:00:00.000Z',
    far: ['+275760-09-13T00:00:00.000Z', '-271821-04-20T00:00:00.000Z'],
    bytes: 'data:;base64,AP8H',
    empty: 'data:;base64,',
  });
  t.deepEqual(roundTrip(json(), new Date(5)), new Date(5));
  const part = Buffer.from('abcdef').subarray(2, 4);
  t.true((roundTrip(json(), part) as Buffer).equals(Buffer.from('cd')));
});

test('the JSON codec does not convert a stored ISO date string to a Date', (t) => {
  const stored = new TextEncoder().encode('{"when":"1970-01-01T00:00:00.000Z"}');
  t.deepEqual(json().decode(stored), { when: '1970-01-01T00:00:00.000Z' });
});

test('the JSON codec stores the public fields of a class instance', (t) => {
  class Cookie {
    readonly expires = new Date(0);
  }
  class Session {
    readonly user = 'ann';
    readonly cookie = new Cookie();
    readonly #secret = 1;
    get secret() {
      return this.#secret;
    }
  }
  const plain = { user: 'ann', cookie: { expires: new Date(0) } };
  t.deepEqual(roundTrip<object>(json(), new Session()), plain);
});

test.serial('the JSON codec accepts a bigint only if BigInt.prototype.toJSON is defined', (t) => {
  const codec = json<unknown>();
  const row = { id: 90071992547409931n };
  t.throws(() => codec.encode(row), {
    code: 'RINGLET_VALUE_TYPE',
    message: /^Cannot encode value\.id as JSON: it is a bigint/,
  });
  const prototype = BigInt.prototype as unknown as { toJSON?: () => unknown };
  t.teardown(() => delete prototype.toJSON);
  prototype.toJSON = function (this: bigint) {
    return this.toString();
  };
  t.deepEqual(roundTrip(codec, row), { id: '90071992547409931' });
  prototype.toJSON = () => 1n;
  t.throws(() => codec.encode(row), { code: 'RINGLET_VALUE_DEPTH' });
});

test('the JSON codec omits undefined properties and stores -0 as 0', (t) => {
  t.deepEqual(roundTrip(json(), { a: undefined, b: 1 }), { b: 1 });
  t.is(roundTrip(json(), -0), 0);
});

test('the JSON codec treats __proto__ and constructor as data, without prototype pollution', (t) => {
  const source =
    '{"__proto__":{"polluted":true},"constructor":{"prototype":{"polluted":true}},"toString":1}';
  const value = roundTrip(json(), JSON.parse(source));
  t.is(JSON.stringify(value), source);
  t.is(Object.getPrototypeOf(value), Object.prototype);
  t.is((value as { polluted?: unknown }).polluted, undefined);
  t.is(({} as { polluted?: unknown }).polluted, undefined);
});

class Hidden {
  #items = [1];
  get count() {
    return this.#items.length;
  }
}

const badJson: Record<string, [value: unknown, message: RegExp]> = {
  undefined: [undefined, /^Cannot encode value as JSON: it is undefined\. Use null/],
  'a function': [() => 1, /^Cannot encode value as JSON: it is a function\. Remove/],
  'a nested function': [
    { a: [{ b: () => 1 }] },
    /^Cannot encode value\.a\[0\]\.b as JSON: it is a function/,
  ],
  'a symbol': [[Symbol('s')], /^Cannot encode value\[0\] as JSON: it is a symbol/],
  'a bigint': [{ n: 1n }, /^Cannot encode value\.n as JSON: it is a bigint/],
  NaN: [[1, Number.NaN], /^Cannot encode value\[1\] as JSON: it is NaN/],
  Infinity: [Infinity, /^Cannot encode value as JSON: it is Infinity/],
  'undefined in an array': [[undefined], /^Cannot encode value\[0\] as JSON: it is undefined/],
  'a sparse array': [new Array(2), /^Cannot encode value\[0\] as JSON: it is undefined/],
  'a Map': [
    { m: new Map() },
    /^Cannot encode value\.m as JSON: it is an instance of Map, whose contents would be lost\. .* `ringlet\/structured`/,
  ],
  'a Set': [new Set(), /an instance of Set/],
  bytes: [new Uint8Array(1), /an instance of Uint8Array/],
  'an instance with only private fields': [new Hidden(), /an instance of Hidden/],
  'a promise': [
    { a: Promise.resolve(1) },
    /^Cannot encode value\.a as JSON: it is a Promise\. Await it/,
  ],
  'an error': [Object.assign(new Error('x'), { code: 'E' }), /an instance of Error/],
  'an invalid date': [
    [new Date(Number.NaN)],
    /^Cannot encode value\[0\] as JSON: it is an invalid Date/,
  ],
  'an empty instance of an anonymous class': [new (class {})(), /an instance of Object/],
  'a boxed number': [new Number(1), /an instance of Number/],
  'a bigint under an unusual property name, which the error quotes': [
    { 'a b': { 'c\nd': 1n } },
    /^Cannot encode value\["a b"\]\["c\\nd"\] as JSON: it is a bigint/,
  ],
  'a bigint under a very long property name, which the error truncates': [
    { ['x'.repeat(10_000)]: 1n },
    /^Cannot encode value\["x{40}"\] as JSON: it is a bigint/,
  ],
  'a toJSON that returns undefined': [
    { a: { toJSON() {} } },
    /^Cannot encode value\.a\.toJSON\(\) as JSON: it is undefined/,
  ],
  'a toJSON that returns a bigint': [
    { toJSON: () => 1n },
    /^Cannot encode value\.toJSON\(\) as JSON: it is a bigint/,
  ],
};

for (const [title, [value, message]] of Object.entries(badJson)) {
  test(`the JSON codec rejects ${title}`, (t) => {
    const error = t.throws(() => json().encode(value), { code: 'RINGLET_VALUE_TYPE', message });
    t.true(isRingletError(error) && error.definite);
  });
}

function nested(depth: number): unknown {
  let value: unknown = 0;
  for (let level = 0; level < depth; level++) value = level % 2 === 0 ? [value] : { a: value };
  return value;
}

test('the JSON codec rejects values nested deeper than depthMax', (t) => {
  const refusal = { code: 'RINGLET_VALUE_DEPTH' };
  t.deepEqual(roundTrip(json(), nested(64)), nested(64));
  t.throws(() => json().encode(nested(65)), { ...refusal, message: /deeper than 64/ });
  t.throws(() => json().encode(nested(20_000)), refusal);
  t.deepEqual(roundTrip(json({ depthMax: 1 }), [0]), [0]);
  t.throws(() => json({ depthMax: 1 }).encode([[0]]), {
    ...refusal,
    message: /^Cannot encode value\[0\] as JSON: it is /,
  });
  t.deepEqual(roundTrip(json({ depthMax: 1000 }), nested(1000)), nested(1000));
});

test('the JSON codec rejects circular references, including those created by toJSON', (t) => {
  const circle: unknown[] = [];
  circle.push({ circle });
  const itself = {
    toJSON() {
      return this;
    },
  };
  for (const value of [circle, itself]) {
    const error = t.throws(() => json().encode(value), { code: 'RINGLET_VALUE_DEPTH' });
    t.true((error?.message.length ?? 0) < 400);
  }
});

test('the JSON codec rejects an invalid depthMax', (t) => {
  for (const depthMax of [0, -1, 1.5, Number.NaN, 1001, '5', null]) {
    t.throws(() => json({ depthMax: depthMax as number }), { code: 'RINGLET_OPTION_INVALID' });
  }
});

test('the JSON codec never calls Buffer.toJSON, and rejects oversized Buffers early', (t) => {
  const toJSON = () => t.fail('Buffer.toJSON was called');
  const photo = Object.assign(Buffer.from('abc'), { toJSON });
  const values = [photo, { photo, at: new Date(0) }, [1, [photo, photo]]];
  for (const value of values) {
    const text = new TextDecoder().decode(json<unknown>().encode(value));
    t.true(text.includes('base64,YWJj'), text);
  }
  const format = new ValueFormat('map', 'photos', json<unknown>(), {
    limits: { valueBytesMax: 1000 },
  });
  t.true(format.encode({ photo: Buffer.alloc(600) }).length > 800);
  const large = { photos: [Buffer.alloc(400), Buffer.alloc(400)] };
  const expected = { code: 'RINGLET_VALUE_TOO_LARGE', message: /at least 1072 bytes/ } as const;
  t.throws(() => format.encode(large), expected);
});
