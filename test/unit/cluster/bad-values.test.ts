/**
 * Tests keys and values that a bucket rejects, and unusual ones that it accepts. See
 * `test/helpers/cluster/bad-input.ts`.
 */
import test from 'ava';
import type { Cluster, Codec, ErrorCode } from '../../../lib/index.ts';
import {
  checkRows,
  createWorld,
  openSmallCluster,
  type Row,
  SECRET,
  utf8,
  wrong,
} from '../../helpers/cluster/bad-input.ts';

let cluster: Cluster;

test.before(async () => {
  cluster = await openSmallCluster();
});

test.after.always(() => cluster.close());

function badKey(title: string, code: ErrorCode, message: RegExp, key: unknown): Row[] {
  return [
    {
      title: `get rejects an invalid key (${title})`,
      code,
      message,
      act: ({ text }) => text.get(wrong(key)),
    },
    {
      title: `put rejects an invalid key (${title})`,
      code,
      message,
      act: ({ text }) => text.put(wrong(key), SECRET),
    },
  ];
}

const revoked = Proxy.revocable({}, {});
revoked.revoke();

checkRows(
  () => cluster,
  [
    ...badKey(
      'an empty string',
      'RINGLET_KEY_EMPTY',
      /key is empty\. Pass a key of 1 to 1024 bytes/,
      '',
    ),
    ...badKey('an empty byte array', 'RINGLET_KEY_EMPTY', /key is empty/, new Uint8Array()),
    ...badKey('detached', 'RINGLET_KEY_EMPTY', /key is empty/, detached()),
    ...badKey(
      '1025 letters',
      'RINGLET_KEY_TOO_LARGE',
      /is 1025 .*limit is 1024/,
      SECRET.padEnd(1025),
    ),
    ...badKey('513 two-byte characters', 'RINGLET_KEY_TOO_LARGE', /1026 .*1024/, 'é'.repeat(513)),
    ...badKey('1025 bytes', 'RINGLET_KEY_TOO_LARGE', /1025 .*1024/, new Uint8Array(1025)),
    ...badKey('100 MB', 'RINGLET_KEY_TOO_LARGE', /100000000 .*1024/, SECRET.padEnd(100_000_000)),
    ...badKey('a lone high surrogate', 'RINGLET_KEY_ENCODING', /lone surrogate/, `${SECRET}\ud800`),
    ...badKey('a lone low surrogate', 'RINGLET_KEY_ENCODING', /lone surrogate/, `\udc00${SECRET}`),
    ...badKey('undefined', 'RINGLET_KEY_TYPE', /got undefined/, undefined),
    ...badKey('null', 'RINGLET_KEY_TYPE', /got null/, null),
    ...badKey('a number', 'RINGLET_KEY_TYPE', /got number/, 5),
    ...badKey('a bigint', 'RINGLET_KEY_TYPE', /got bigint/, 5n),
    ...badKey('a symbol', 'RINGLET_KEY_TYPE', /got symbol/, Symbol(SECRET)),
    ...badKey('a function', 'RINGLET_KEY_TYPE', /got function/, () => SECRET),
    ...badKey('an object', 'RINGLET_KEY_TYPE', /got Object/, { toString: () => SECRET }),
    ...badKey('an array', 'RINGLET_KEY_TYPE', /got Array/, [SECRET]),
    ...badKey('a boxed string', 'RINGLET_KEY_TYPE', /got String/, new String(SECRET)),
    ...badKey('an ArrayBuffer', 'RINGLET_KEY_TYPE', /got ArrayBuffer/, utf8(SECRET).buffer),
    ...badKey('a Uint16Array', 'RINGLET_KEY_TYPE', /got Uint16Array/, new Uint16Array(4)),
    ...badKey('a fake Uint8Array', 'RINGLET_KEY_TYPE', /got/, Object.create(Uint8Array.prototype)),
    ...badKey('a proxy of bytes', 'RINGLET_KEY_TYPE', /got/, new Proxy(utf8(SECRET), {})),
    ...badKey('a revoked proxy', 'RINGLET_KEY_TYPE', /got object/, revoked.proxy),
  ],
);

function detached(): Uint8Array {
  const value = utf8(SECRET);
  structuredClone(value.buffer, { transfer: [value.buffer] });
  return value;
}

function shared(): Uint8Array {
  const value = new Uint8Array(new SharedArrayBuffer(SECRET.length));
  value.set(utf8(SECRET));
  return value;
}

function nested(depth: number): unknown {
  let value: unknown = SECRET;
  for (let level = 0; level < depth; level++) value = level % 2 === 0 ? [value] : { in: value };
  return value;
}

function cyclic(): unknown {
  const value: Record<string, unknown> = { secret: SECRET };
  value.self = value;
  return value;
}

function badData(title: string, code: ErrorCode, message: RegExp, value: unknown): Row {
  return {
    title: `put rejects an invalid JSON value (${title})`,
    code,
    message,
    act: ({ data, key }) => data.put(key, value),
  };
}

function badBytes(title: string, code: ErrorCode, message: RegExp, value: unknown): Row {
  return {
    title: `put rejects an invalid byte value (${title})`,
    code,
    message,
    act: ({ raw, key }) => raw.put(key, wrong(value)),
  };
}

const custom = { name: 'mine', decode: () => SECRET };

checkRows(
  () => cluster,
  [
    badData('undefined', 'RINGLET_VALUE_TYPE', /value as JSON: it is undefined/, undefined),
    badData('a function', 'RINGLET_VALUE_TYPE', /value\.a\.b as JSON: it is a function/, {
      a: { b: () => SECRET },
    }),
    badData('a symbol', 'RINGLET_VALUE_TYPE', /value\[1\] as JSON: it is a symbol/, [
      SECRET,
      Symbol(SECRET),
    ]),
    badData('a bigint', 'RINGLET_VALUE_TYPE', /value\.a\[0\] as JSON: it is a bigint/, { a: [1n] }),
    badData('NaN', 'RINGLET_VALUE_TYPE', /value\.a as JSON: it is NaN/, { a: Number.NaN }),
    badData(
      'an infinite number',
      'RINGLET_VALUE_TYPE',
      /value as JSON: it is -Infinity/,
      -Infinity,
    ),
    badData(
      'a Map',
      'RINGLET_VALUE_TYPE',
      /value as JSON: it is an instance of Map/,
      new Map([[SECRET, SECRET]]),
    ),
    badData(
      'a sparse array',
      'RINGLET_VALUE_TYPE',
      /value\[0\] as JSON: it is undefined/,
      new Array(3),
    ),
    badData(
      'a throwing getter',
      'RINGLET_VALUE_TYPE',
      /codec "json" threw an error while encoding/,
      {
        get a() {
          throw new Error(SECRET);
        },
      },
    ),
    badData(
      'a bigint under an unusual property name',
      'RINGLET_VALUE_TYPE',
      /value\["a\\n b"\] as JSON: it is a bigint/,
      {
        'a\n b': 1n,
      },
    ),
    badData(
      'a revoked proxy',
      'RINGLET_VALUE_TYPE',
      /threw an error while encoding/,
      revoked.proxy,
    ),
    badData(
      'a circular reference',
      'RINGLET_VALUE_DEPTH',
      /circular, or nested deeper than 64/,
      cyclic(),
    ),
    badData('65 levels of nesting', 'RINGLET_VALUE_DEPTH', /deeper than 64/, nested(65)),
    badData('20,000 levels of nesting', 'RINGLET_VALUE_DEPTH', /deeper than 64/, nested(20_000)),
    badBytes(
      'text',
      'RINGLET_VALUE_TYPE',
      /needs a Uint8Array, but the value is of type string/,
      SECRET,
    ),
    badBytes('an array', 'RINGLET_VALUE_TYPE', /of type Array/, [1, 2]),
    badBytes(
      'a fake Uint8Array',
      'RINGLET_VALUE_TYPE',
      /of type/,
      Object.create(Uint8Array.prototype),
    ),
    badBytes(
      'detached',
      'RINGLET_VALUE_BUFFER',
      /detached, because it was transferred/,
      detached(),
    ),
    badBytes('shared', 'RINGLET_VALUE_BUFFER', /is a SharedArrayBuffer/, shared()),
    badBytes(
      'resizable',
      'RINGLET_VALUE_BUFFER',
      /is resizable/,
      new Uint8Array(new ArrayBuffer(8, { maxByteLength: 16 })),
    ),
    badBytes(
      'one byte over the limit',
      'RINGLET_VALUE_TOO_LARGE',
      /is 8388609 bytes, but the limit is 8388608/,
      new Uint8Array(8 * 1024 * 1024 + 1),
    ),
    {
      title: 'put rejects a string with a lone surrogate',
      code: 'RINGLET_VALUE_TYPE',
      message: /lone surrogate/,
      act: ({ text, key }) => text.put(key, `${SECRET}\ud800`),
    },
    {
      title: 'put fails if the codec throws',
      code: 'RINGLET_VALUE_TYPE',
      message: /codec "mine" threw an error while encoding/,
      act: ({ cluster, key }) => {
        const encode = () => {
          throw new Error(SECRET);
        };
        return cluster.bucket('b', { codec: { ...custom, encode } }).put(key, SECRET);
      },
    },
    {
      title: 'put fails if the codec returns a Promise',
      code: 'RINGLET_VALUE_TYPE',
      message: /codec "mine" returned a value of type Promise/,
      act: ({ cluster, key }) => {
        const encode = async () => utf8(SECRET);
        return cluster
          .bucket('b', { codec: wrong<Codec<string>>({ ...custom, encode }) })
          .put(key, SECRET);
      },
    },
    {
      title: 'get fails on a value written with an incompatible codec',
      code: 'RINGLET_VALUE_UNREADABLE',
      message: /codec "json" cannot decode .* in bucket "b"/,
      act: ({ data, key }) => data.get(key),
    },
    {
      title: 'update rejects a missing callback',
      code: 'RINGLET_OPTION_INVALID',
      message: /change: got undefined, expected a function/,
      act: ({ text, key }) => text.update(key, wrong(undefined)),
    },
    {
      title: 'update rejects a callback that returns undefined',
      code: 'RINGLET_VALUE_TYPE',
      message: /update\(\): the callback returned undefined/,
      act: ({ text, key }) => text.update(key, () => wrong(undefined)),
    },
    {
      title: 'update rejects an async callback',
      code: 'RINGLET_VALUE_TYPE',
      message: /must be synchronous, but it returned a Promise/,
      act: ({ text, key }) => text.update(key, () => wrong(Promise.resolve(SECRET))),
    },
  ],
);

const oddKeys: Record<string, string> = {
  'a NUL byte': 'a\0b',
  'nothing but a NUL byte': '\0',
  'a line feed': 'a\nb\r\n',
  'a way up': '../../etc/passwd',
  'a statement': "'; DROP TABLE record; --",
  'a pattern': '%_*?[a]',
  'a name of an object': '__proto__',
  'an emoji': '👩‍👩‍👧',
  'a right-to-left override': '\u202eabc',
  'a byte order mark': '\ufeffa',
  'é in one code point': '\u00e9',
  'é in two': 'e\u0301',
  '1024 bytes': 'é'.repeat(512),
};

test.serial('keys with special characters are accepted and do not collide', async (t) => {
  const { text } = createWorld(cluster, '');
  for (const [title, key] of Object.entries(oddKeys)) await text.put(key, title);
  for (const [title, key] of Object.entries(oddKeys)) {
    t.is((await text.get(key)).value, title);
    t.is((await text.get(utf8(key))).value, title, 'a string and its UTF-8 bytes are the same key');
  }
});

test.serial(
  '__proto__ and constructor in a value are stored as data, without prototype pollution',
  async (t) => {
    const { data } = createWorld(cluster, '');
    const source = '{"__proto__":{"isAdmin":true},"constructor":{"prototype":{"isAdmin":true}}}';
    await data.put('proto', JSON.parse(source));
    const { value } = await data.get('proto');
    t.is(JSON.stringify(value), source);
    t.is(Object.getPrototypeOf(value), Object.prototype);
    t.is((value as { isAdmin?: boolean }).isAdmin, undefined);
    t.is(({} as { isAdmin?: boolean }).isAdmin, undefined);
  },
);
