/** Tests the encoding and validation of context tokens. */
import test from 'ava';
import { type ActorAddress, nodeAddress } from '../../../lib/core/base/address.ts';
import { createHashSeed, hashBytes, hashKey } from '../../../lib/core/base/hash.ts';
import { decodeContextToken, encodeContextToken } from '../../../lib/core/clock/context-token.ts';
import { createActorId, type VersionVector } from '../../../lib/core/clock/version-vector.ts';
import { RingletError } from '../../../lib/core/errors.ts';

const keyHash = hashKey('\x05cartscart:42', createHashSeed(1));
const preferred = nodeAddress(3);
const vector: VersionVector = [
  { actor: createActorId(0, 123_456_789_012), counter: 17 },
  { actor: createActorId(3, 1), counter: 2 ** 52 },
];
const token = encodeContextToken({ vector, preferred, keyHash });
const BYTES_MAX = 16 * 1024;

test('a context token round-trips its version vector and preferred node', (t) => {
  t.deepEqual(decodeContextToken(token, keyHash, BYTES_MAX), { vector, preferred });
  t.regex(token, /^[A-Za-z0-9_-]+$/);
  const last = 0xffff as ActorAddress;
  const empty = encodeContextToken({ vector: [], preferred: last, keyHash });
  t.deepEqual(decodeContextToken(empty, keyHash, BYTES_MAX), { vector: [], preferred: last });
});

test('context tokens use the same base64url encoding as Node.js', (t) => {
  // Vectors of one to three more bytes make every length modulo three.
  for (const counter of [1, 200, 20_000, 2 ** 21]) {
    const text = encodeContextToken({
      vector: [{ actor: createActorId(0, 5), counter }],
      preferred,
      keyHash,
    });
    t.is(Buffer.from(text, 'base64url').toString('base64url'), text);
    t.throws(() => decodeContextToken(`${text}A`, keyHash, BYTES_MAX), {
      code: 'RINGLET_CONTEXT_INVALID',
    });
  }
});

test('a malformed context token is rejected with RINGLET_CONTEXT_INVALID', (t) => {
  const damaged = Buffer.from(token, 'base64url');
  damaged[10]! ^= 1;
  const inputs: readonly unknown[] = [
    undefined,
    null,
    42,
    {},
    vector,
    '',
    'A',
    'AAAA',
    'AAAAAAAA',
    'not a token',
    'ünïcode',
    `${token}=`,
    `${token} `,
    `${token}A`,
    `${token}AAAA`,
    token.slice(0, -1),
    token.slice(4),
    token.toLowerCase(),
    damaged.toString('base64url'),
  ];
  for (const input of inputs) {
    t.throws(() => decodeContextToken(input, keyHash, BYTES_MAX), {
      instanceOf: RingletError,
      code: 'RINGLET_CONTEXT_INVALID',
    });
  }
});

test('changing any single character invalidates a context token', (t) => {
  for (let index = 0; index < token.length; index++) {
    const other = token[index] === 'A' ? 'B' : 'A';
    const changed = token.slice(0, index) + other + token.slice(index + 1);
    t.throws(() => decodeContextToken(changed, keyHash, BYTES_MAX), {
      code: 'RINGLET_CONTEXT_INVALID',
    });
  }
});

test('a context token with a valid checksum is still rejected for a wrong version or length', (t) => {
  const bytes = Buffer.from(token, 'base64url');
  const otherVersion = Buffer.from(bytes);
  otherVersion[4] = 2;
  for (const [changed, message] of [
    [bytes, null],
    [otherVersion, /version/],
    [Buffer.concat([bytes, Buffer.alloc(1)]), /trailing bytes/],
    [bytes.subarray(0, -1), /unexpected end of data/],
  ] as const) {
    changed.writeUInt32LE(hashBytes(changed, 0x746f6b65, 4));
    const decode = () => decodeContextToken(changed.toString('base64url'), keyHash, BYTES_MAX);
    if (message === null) t.notThrows(decode);
    else t.throws(decode, { code: 'RINGLET_CONTEXT_INVALID', message });
  }
});

test('a context token from another key, bucket or cluster is rejected with RINGLET_CONTEXT_MISMATCH', (t) => {
  for (const otherHash of [
    hashKey('\x05cartscart:43', createHashSeed(1)),
    hashKey('\x05cardscart:42', createHashSeed(1)),
    hashKey('\x05cartscart:42', createHashSeed(2)),
    { high: keyHash.high, low: keyHash.low ^ 1 },
    { high: keyHash.high ^ 1, low: keyHash.low },
  ]) {
    const error = t.throws(() => decodeContextToken(token, otherHash, BYTES_MAX), {
      instanceOf: RingletError,
      code: 'RINGLET_CONTEXT_MISMATCH',
    });
    t.true((error as RingletError).definite);
  }
});

test('an oversized context token is rejected regardless of its content', (t) => {
  for (const input of [token, 'A'.repeat(token.length), ' '.repeat(token.length)]) {
    t.throws(() => decodeContextToken(input, keyHash, token.length - 1), {
      instanceOf: RingletError,
      code: 'RINGLET_CONTEXT_TOO_LARGE',
    });
  }
  t.notThrows(() => decodeContextToken(token, keyHash, token.length));
});
