/** What clients and the host's thread send each other about items. */
import test from 'ava';
import { sendable } from '../../../workers/transport/item-messages.ts';

test('a small value is sent without the large buffer that it is in', (t) => {
  const value = new Uint8Array(1_000_000).subarray(5, 8).fill(7);
  const sent = sendable({ value, ticket: 1 });
  t.deepEqual(sent, { value: Uint8Array.of(7, 7, 7), ticket: 1 });
  t.is(sent.value.buffer.byteLength, 3);
  t.is(sendable(sent), sent);
});
