/** Links within a thread: messages come in order, after their sender has gone on, and none after the end. */
import test from 'ava';
import { createLocalLink } from '../../../workers/transport/message-link.ts';

test('messages wait for a listener and for their sender, and keep their order', async (t) => {
  const [one, other] = createLocalLink();
  const got: unknown[] = [];
  one.postMessage('a');
  other.on('message', (message: unknown) => got.push(message));
  one.postMessage('b');
  t.deepEqual(got, []);
  await Promise.resolve().then(() => {});
  t.deepEqual(got, ['a', 'b']);
});

test('both ends are closed together, and get nothing more', async (t) => {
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
