/** Keys: which values are accepted, which are equal, and how applications get them back. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { binaryStringOf } from '../../../lib/core/base/bytes.ts';
import { binaryKey, publicKey } from '../../../lib/core/base/key.ts';
import { type ErrorCode, isRingletError } from '../../../lib/core/errors.ts';
import { anyCharacter } from '../../helpers/runner/any-character.ts';
import '../../helpers/runner/same-cases.ts';

function utf8(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

const texts = {
  plain: 'cart:42',
  'a NUL byte': 'a\0b',
  'a line feed': 'a\nb',
  'a path traversal': '../../etc/passwd',
  'an SQL injection': "'; DROP TABLE record; --",
  'the name __proto__': '__proto__',
  Latin: 'é',
  'a byte order mark': '\ufeffa',
  'characters outside the BMP': '👩‍👩‍👧',
};

for (const [title, text] of Object.entries(texts)) {
  test(`a string key equals its UTF-8 bytes and is returned as a string: ${title}`, (t) => {
    const binary = binaryKey(text, 1024);
    t.is(binary, binaryStringOf(utf8(text)));
    t.is(binaryKey(utf8(text), 1024), binary);
    t.is(binaryKey(Buffer.from(text), 1024), binary);
    t.is(publicKey(binary), text);
  });
}

test('string keys are not Unicode-normalized', (t) => {
  const composed = binaryKey('\u00e9', 1024);
  const decomposed = binaryKey('e\u0301', 1024);
  t.not(composed, decomposed);
  t.is(publicKey(composed), '\u00e9');
  t.is(publicKey(decomposed), 'e\u0301');
});

test('a key that is not valid UTF-8 is returned as bytes', (t) => {
  for (const key of [[0xff], [0xc3, 0x28], [0xed, 0xa0, 0x80], [0x61, 0x80]]) {
    const bytes = Uint8Array.from(key);
    t.deepEqual(publicKey(binaryKey(bytes, 1024)), bytes);
  }
});

const atLimit = ['x'.repeat(1024), 'é'.repeat(512), `${'€'.repeat(341)}x`, '😀'.repeat(256)];

for (const key of [...atLimit, ...atLimit.map(utf8)]) {
  test(`the key size limit is measured in bytes: length ${key.length}, ${typeof key} starting with ${String(key).slice(0, 2)}`, (t) => {
    t.is(binaryKey(key, 1024).length, 1024);
    const error = t.throws(() => binaryKey(key, 1023), { code: 'RINGLET_KEY_TOO_LARGE' });
    t.true(error?.message.includes('the limit is 1023 bytes'));
  });
}

test('a byte key is copied, so later changes to the array do not affect it', (t) => {
  const bytes = utf8('abc');
  const binary = binaryKey(bytes, 1024);
  bytes.fill(0);
  t.is(binary, 'abc');
});

const bad: readonly [key: unknown, code: ErrorCode, message: RegExp][] = [
  ['', 'RINGLET_KEY_EMPTY', /is empty\. Pass a key of 1 to 1024 bytes/],
  [new Uint8Array(), 'RINGLET_KEY_EMPTY', /is empty/],
  ['\ud83d', 'RINGLET_KEY_ENCODING', /lone surrogate/],
  ['a\udc00b', 'RINGLET_KEY_ENCODING', /lone surrogate/],
  [
    'x'.repeat(1025),
    'RINGLET_KEY_TOO_LARGE',
    /is 1025 characters long, but the limit is 1024 bytes/,
  ],
  ['é'.repeat(513), 'RINGLET_KEY_TOO_LARGE', /is 1026 bytes long, but the limit is 1024 bytes/],
  [
    new Uint8Array(1025),
    'RINGLET_KEY_TOO_LARGE',
    /is 1025 bytes long, but the limit is 1024 bytes/,
  ],
  [undefined, 'RINGLET_KEY_TYPE', /got undefined, expected a string or a Uint8Array/],
  [null, 'RINGLET_KEY_TYPE', /got null/],
  [42, 'RINGLET_KEY_TYPE', /got number/],
  [['cart'], 'RINGLET_KEY_TYPE', /got Array/],
  [new ArrayBuffer(2), 'RINGLET_KEY_TYPE', /got ArrayBuffer/],
  [new Uint8ClampedArray(2), 'RINGLET_KEY_TYPE', /got Uint8ClampedArray/],
  [new DataView(new ArrayBuffer(2)), 'RINGLET_KEY_TYPE', /got DataView/],
  [Object.create(Uint8Array.prototype), 'RINGLET_KEY_TYPE', /got Object/],
  [new Proxy(new Uint8Array(2), {}), 'RINGLET_KEY_TYPE', /got Object/],
];

for (const [index, [key, code, message]] of bad.entries()) {
  test(`an invalid key is rejected (case ${index}): ${code} ${message.source}`, (t) => {
    const error = t.throws(() => binaryKey(key, 1024), { code, message });
    t.true(isRingletError(error) && error.definite);
  });
}

testProp(
  'any well-formed string key round-trips',
  [fc.string({ unit: anyCharacter, minLength: 1 })],
  (t, key) => {
    t.is(publicKey(binaryKey(key, 65_536)), key);
  },
);

testProp(
  'any byte key round-trips, as a string if and only if it is valid UTF-8',
  [fc.uint8Array({ minLength: 1 })],
  (t, key) => {
    const back = publicKey(binaryKey(key, 65_536));
    t.deepEqual(typeof back === 'string' ? utf8(back) : back, key);
    t.is(typeof back === 'string', Buffer.from(Buffer.from(key).toString()).equals(key));
  },
);
