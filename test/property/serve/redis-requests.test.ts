/** Tests the Redis protocol parser with arbitrary input and arbitrary chunk boundaries. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { literalStart, matchesGlob } from '../../../lib/emulators/redis/commands/glob.ts';
import { ProtocolError, RequestParser } from '../../../lib/emulators/redis/request-parser.ts';
import '../../helpers/runner/same-cases.ts';

const REQUEST_BYTES_MAX = 4096;

const argument = fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes));
const request = fc.array(argument, { minLength: 1, maxLength: 5 });

/** Fragments that resemble the protocol more than random bytes would. */
const fragment = fc.oneof(
  fc.constantFrom(
    '*',
    '$',
    '\r\n',
    '\n',
    '*1\r\n$4\r\nPING\r\n',
    '*-1\r\n',
    '$-1\r\n',
    '"',
    "'",
    ' ',
    '\\x4',
  ),
  fc.integer({ min: -5, max: 5000 }).map(String),
  fc.string({ unit: 'binary', maxLength: 5 }),
);
const garbage = fc.array(fragment, { maxLength: 30 }).map((parts) => Buffer.from(parts.join('')));

function encode(args: readonly Buffer[]): Buffer {
  const parts = args.flatMap((argument) => [
    Buffer.from(`$${argument.length}\r\n`),
    argument,
    Buffer.from('\r\n'),
  ]);
  return Buffer.concat([Buffer.from(`*${args.length}\r\n`), ...parts]);
}

/** Parses bytes in chunks of the given sizes, and returns the requests and any protocol error. */
function parse(bytes: Buffer, sizes: readonly number[]) {
  const parser = new RequestParser(REQUEST_BYTES_MAX);
  const requests: string[][] = [];
  try {
    for (let [start, turn] = [0, 0]; start < bytes.length; turn++) {
      const end = start + (sizes[turn % sizes.length] ?? bytes.length);
      parser.push(bytes.subarray(start, end));
      start = end;
      for (let found = parser.next(); found !== null; found = parser.next()) {
        requests.push(found.map((argument) => argument.toString('latin1')));
      }
    }
    return { requests, problem: null, heldBytes: parser.heldBytes };
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return { requests, problem: error.message, heldBytes: 0 };
  }
}

const sizes = fc.array(fc.integer({ min: 1, max: 50 }), { minLength: 1, maxLength: 5 });

testProp(
  'Redis protocol: requests are parsed correctly for any chunk boundaries',
  [fc.array(request, { maxLength: 8 }), sizes],
  (t, requests, sizes) => {
    const expected = requests.map((args) => args.map((argument) => argument.toString('latin1')));
    const parsed = parse(Buffer.concat(requests.map(encode)), sizes);
    t.deepEqual(parsed, { requests: expected, problem: null, heldBytes: 0 });
  },
);

testProp(
  'Redis protocol: malformed input gives the same result for any chunk boundaries',
  [garbage, sizes],
  (t, bytes, sizes) => {
    const { requests, problem } = parse(bytes, sizes);
    const whole = parse(bytes, []);
    t.deepEqual({ requests, problem }, { requests: whole.requests, problem: whole.problem });
  },
);

test('Redis protocol: an oversized or invalid length is rejected before the payload arrives', (t) => {
  const problemOf = (text: string) => parse(Buffer.from(text), []).problem;
  const tooLarge =
    'the request exceeds the limit of 4096 bytes, counting 128 extra bytes per argument. Split it into smaller requests';
  t.is(problemOf('*1\r\n$4097\r\n'), tooLarge);
  t.is(problemOf(`*1000\r\n${'$0\r\n\r\n'.repeat(40)}`), tooLarge);
  t.is(problemOf('*1048577\r\n'), 'invalid multibulk length');
  t.is(problemOf('*99999999999\r\n'), 'invalid multibulk length');
  t.is(problemOf('*1\r\n$x\r\n'), 'invalid bulk length');
  t.is(problemOf('*1\r\n:1\r\n'), "expected '$', got ':'");
  t.is(problemOf('x'.repeat(70_000)), 'too big inline request');
});

test('Redis protocol: inline commands support quotes and escapes, and reject unbalanced quotes', (t) => {
  const line = `${String.raw`  SET  "a \x41\n\"" 'it\'s \n' b"c" `}\r\n\r\nPING\n`;
  const { requests } = parse(Buffer.from(line), []);
  t.deepEqual(requests, [['SET', 'a A\n"', String.raw`it's \n`, 'bc'], ['PING']]);
  t.is(parse(Buffer.from('GET "a\r\n'), []).problem, 'unbalanced quotes in request');
  t.is(parse(Buffer.from('GET "a"b\r\n'), []).problem, 'unbalanced quotes in request');
});

/** The same as {@link matchesGlob} for patterns without classes, in exponential time. */
function matchesSlowly(pattern: string, key: string): boolean {
  if (pattern === '') return key === '';
  if (pattern[0] === '*') {
    return (
      matchesSlowly(pattern.slice(1), key) || (key !== '' && matchesSlowly(pattern, key.slice(1)))
    );
  }
  const isFitting = key !== '' && (pattern[0] === '?' || pattern[0] === key[0]);
  return isFitting && matchesSlowly(pattern.slice(1), key.slice(1));
}

const textOf = (letters: string, maxLength: number) =>
  fc.string({ unit: fc.constantFrom(...letters), maxLength });

testProp(
  'Redis: glob matching agrees with a naive backtracking matcher',
  [textOf('ab*?', 8), textOf('ab', 8)],
  (t, pattern, key) => {
    const isMatching = matchesSlowly(pattern, key);
    t.is(matchesGlob(pattern, key), isMatching);
    if (isMatching) t.true(key.startsWith(literalStart(pattern)));
  },
);

testProp(
  'Redis: a glob character class and its negation always give opposite results',
  // Without a closing bracket, so that nothing follows the class.
  [textOf('abc-^\\[', 6), fc.constantFrom(...'abc-]^')],
  (t, letters, key) => {
    fc.pre(!letters.startsWith('^'));
    t.not(matchesGlob(`[${letters}`, key), matchesGlob(`[^${letters}`, key));
  },
);

test('Redis: glob patterns support character classes, ranges and escapes', (t) => {
  const matching = [
    'h[ae]llo hello',
    'h[^e]llo hallo',
    'h[a-c]y hby',
    'h[c-a]y hby',
    String.raw`h\*y h*y`,
    '[ab a',
  ];
  const others = [
    'h[ae]llo hillo',
    'h[^e]llo hello',
    'h[a-c]y hdy',
    String.raw`h\*y hay`,
    String.raw`[\]] a`,
  ];
  for (const pair of matching) t.true(matchesGlob(...(pair.split(' ') as [string, string])), pair);
  for (const pair of others) t.false(matchesGlob(...(pair.split(' ') as [string, string])), pair);
  // Each star of a naive matcher would multiply the time.
  t.false(matchesGlob(`${'a*'.repeat(30)}b`, 'a'.repeat(10_000)));
});
