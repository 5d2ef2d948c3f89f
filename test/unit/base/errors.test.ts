/** Errors: codes, advice, whether they are definite, and how they cross threads. */
import test from 'ava';
import { errorCodes } from '../../../lib/core/error-codes.ts';
import { decodeError, encodeError } from '../../../lib/core/error-serialization.ts';
import {
  adviceOf,
  asDefinite,
  type ErrorCode,
  indefinite,
  isRingletError,
  messageOf,
  problemOf,
  RingletError,
  typeName,
} from '../../../lib/core/errors.ts';

const NOTICE = 'The operation may have been applied, so check before you retry it.';

const codes = Object.keys(errorCodes) as ErrorCode[];

/**
 * Codes that default to indefinite, and codes that are definite only for reads. All others always are.
 */
const uncertain: readonly ErrorCode[] = ['RINGLET_STORE_FAILED', 'RINGLET_CALLBACK_FAILED'];
const uncertainForWrites: readonly ErrorCode[] = [
  'RINGLET_RECORD_CORRUPT',
  'RINGLET_QUORUM_UNMET',
  'RINGLET_TIMEOUT',
  'RINGLET_NODE_STOPPED',
  'RINGLET_ABORTED',
  'RINGLET_INTERRUPTED',
];

for (const code of codes) {
  test(`${code} keeps its message, advice and outcome when it crosses threads`, (t) => {
    const error = new RingletError(code, 'Got 5', { advice: 'Pass 3.' });
    t.is(error.message, error.definite ? 'Got 5. Pass 3.' : `Got 5. Pass 3. ${NOTICE}`);
    t.is(error.definite, ![...uncertain, ...uncertainForWrites].includes(code));
    t.regex(errorCodes[code].advice, /^[A-Z].*\.$/);
    t.is(error.name, code === 'RINGLET_ABORTED' ? 'AbortError' : 'RingletError');

    const decoded = decodeError(structuredClone(encodeError(error)));
    t.true(isRingletError(decoded, code));
    t.like(decoded, { name: error.name, message: error.message, code, definite: error.definite });
    t.is(decoded.stack, error.stack);
    t.deepEqual([problemOf(decoded), adviceOf(decoded)], ['Got 5', 'Pass 3.']);
  });
}

test('an error marked definite (not applied) stays definite when sent to another thread', (t) => {
  const options = { definite: true, cause: new Error('disk') };
  const error = new RingletError('RINGLET_TIMEOUT', 'get', options);
  t.true(error.definite);
  t.is(error.message, 'get.');
  t.is(error.cause, options.cause);
  t.false(Object.hasOwn(new RingletError('RINGLET_TIMEOUT', 'get'), 'cause'));
  t.like(decodeError(encodeError(error)), { code: 'RINGLET_TIMEOUT', definite: true });
});

test('foreign errors keep their name and code across threads and do not become RingletErrors', (t) => {
  const cases: readonly [error: Error, code: string | undefined][] = [
    [new RangeError('too far'), undefined],
    [Object.assign(new Error('no such file'), { code: 'ENOENT' }), 'ENOENT'],
    [Object.assign(new Error('inherited'), { code: 'toString' }), 'toString'],
    [Object.assign(new Error('proto'), { code: '__proto__' }), '__proto__'],
    [Object.assign(new Error('numeric'), { code: 5 }), undefined],
  ];
  for (const [error, code] of cases) {
    const decoded = decodeError(structuredClone(encodeError(error)));
    t.like(decoded, { name: error.name, message: error.message, stack: error.stack });
    t.is((decoded as { code?: unknown }).code, code);
    t.false(isRingletError(decoded));
  }
});

test('a thrown value that is not an Error is serialized with a non-empty message', (t) => {
  const thrown = [undefined, null, 5, 5n, Symbol('s'), () => 1, Object.create(null), 'text'];
  for (const value of thrown) {
    const decoded = decodeError(structuredClone(encodeError(value)));
    t.is(decoded.message, messageOf(value));
    t.not(decoded.message, '');
  }
  t.is(messageOf('text'), 'text');
  t.is(problemOf('text'), 'text');
  t.is(problemOf(new RingletError('RINGLET_CLOSED', 'put: closed')), 'put: closed');
  t.is(messageOf(new Error('message')), 'message');
});

test('typeName reports the type of a value without revealing its contents', (t) => {
  const revoked = Proxy.revocable([], {});
  revoked.revoke();
  const names: readonly [value: unknown, name: string][] = [
    [undefined, 'undefined'],
    [null, 'null'],
    ['secret', 'string'],
    [[], 'Array'],
    [{ toString: () => 'secret' }, 'Object'],
    [new Map(), 'Map'],
    [{ [Symbol.toStringTag]: 'x'.repeat(100) }, 'x'.repeat(40)],
    [revoked.proxy, 'object'],
  ];
  for (const [value, name] of names) t.is(typeName(value), name);
});

test('isRingletError matches errors by code', (t) => {
  const error: unknown = new RingletError('RINGLET_CLOSED', 'closed');
  t.true(isRingletError(error));
  t.true(isRingletError(error, 'RINGLET_CLOSED'));
  t.false(isRingletError(error, 'RINGLET_TIMEOUT'));
  t.false(isRingletError({ code: 'RINGLET_CLOSED' }));
  t.false(isRingletError(null));
});

test('a wrapped error states its advice once, and says "may have been applied" only if the outcome is unknown', (t) => {
  const error = new RingletError('RINGLET_UNAVAILABLE', 'Node b is down', {
    advice: 'Restart it.',
  });
  const unknown = indefinite(decodeError(structuredClone(encodeError(error))));
  const problem = 'Node b is down (other writes of this call may have succeeded)';
  t.is(messageOf(unknown), `${problem}. Restart it. ${NOTICE}`);
  const timeout = new RingletError('RINGLET_TIMEOUT', 'Timed out', { advice: 'Wait longer.' });
  t.is(messageOf(asDefinite(timeout)), 'Timed out. Wait longer.');
});
