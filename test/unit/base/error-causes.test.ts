/** The cause of an error reaches the user: in messages, in stack traces and across threads. */
import fs from 'node:fs';
import test from 'ava';
import { decodeError, encodeError } from '../../../lib/core/error-serialization.ts';
import { messageOf, RingletError, stacksOf } from '../../../lib/core/errors.ts';
import { errorLine } from '../../../lib/terminal/exit.ts';

const sent = (error: unknown) => decodeError(structuredClone(encodeError(error)));

/** Returns the error of a `fetch` to a host whose two addresses both refuse the connection. */
function fetchError(): Error {
  const errors = ['::1', '127.0.0.1'].map((host) => new Error(`connect ECONNREFUSED ${host}:80`));
  return new TypeError('fetch failed', { cause: new AggregateError(errors) });
}

const FETCH_MESSAGE =
  'fetch failed: connect ECONNREFUSED ::1:80; connect ECONNREFUSED 127.0.0.1:80';

test('an error message includes the messages of nested causes', (t) => {
  t.is(messageOf(fetchError()), FETCH_MESSAGE);
  t.is(errorLine(fetchError()), `ringlet: ${FETCH_MESSAGE}`);
  t.is(messageOf(Object.assign(new Error(), { code: 'ETIMEDOUT' })), 'ETIMEDOUT');
  t.is(messageOf(new RangeError()), 'RangeError');
});

test('an error message does not repeat a cause that it already quotes', (t) => {
  const cause = new RingletError('RINGLET_DISK_FULL', 'No space', { advice: 'Free some.' });
  t.is(messageOf(new Error('Cannot save: No space', { cause })), 'Cannot save: No space');
  t.is(messageOf(new RingletError('RINGLET_CLOSED', 'Closed', { cause })), 'Closed.');
});

test('an error during disposal does not hide the error before it', (t) => {
  const error = t.throws(() => {
    using _resource = {
      [Symbol.dispose]() {
        throw new Error('cannot close');
      },
    };
    throw new Error('Cannot read.');
  });
  t.is(messageOf(error), 'Cannot read; cannot close');
  t.is(messageOf(sent(error)), 'Cannot read; cannot close');
});

test('error causes and system call details survive serialization between threads', (t) => {
  const cause = t.throws(() => fs.statSync('no such file'));
  const decoded = sent(new RingletError('RINGLET_DATADIR', 'Cannot open', { cause }));
  t.like(decoded.cause, { code: 'ENOENT', syscall: 'stat', stack: cause.stack });
  t.true(sent(fetchError()).cause instanceof AggregateError);
  t.is(messageOf(sent(fetchError())), FETCH_MESSAGE);
  t.false(Object.hasOwn(sent(new Error('alone')), 'cause'));
});

test('a stack trace includes those of the causes', (t) => {
  t.regex(stacksOf(fetchError()), /^TypeError: fetch failed\n.*\nCaused by: Error: connect /s);
});

test('an error with a circular cause can be formatted and serialized', (t) => {
  const error = new AggregateError([]);
  error.cause = error;
  error.errors = Array.from({ length: 1000 }, () => error);
  t.notThrows(() => [messageOf(error), stacksOf(error), sent(error)]);
});
