/**
 * Tests links within a thread, which deliver messages asynchronously and in order until they are
 * closed.
 */
import test from 'ava';
import { createLocalLink } from '../../../workers/transport/message-link.ts';

test('an in-thread link buffers messages until it has a listener, and delivers them asynchronously in order', async (t) => {
  const [one, other] = createLocalLink();
  const got: unknown[] = [];
  one.postMessage('a');
  other.on('message', (message: unknown) => got.push(message));
  one.postMessage('b');
  t.deepEqual(got, []);
  await Promise.resolve().then(() => {});
  t.deepEqual(got, ['a', 'b']);
});

test('closing one end of an in-thread link closes both, and drops undelivered messages', async (t) => {
  const [one, other] = createLocalLink();
  const got: unknown[] = [];
  const closed: string[] = [];
  one.once('close', () => closed.push('one'));
  other.once('close', () => closed.push('other'));
  other.on('message', (message: unknown) => got.push(message));
  one.postMessage('late');
  other.close();
  one.close();
  await Promise.resolve().then(() => {});
  t.deepEqual([got, closed], [[], ['other', 'one']]);
});
