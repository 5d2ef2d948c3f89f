/** The messages of failed requests. */
import test from 'ava';
import { readError } from '../../../lib/client/request-errors.ts';
import type { ClientGetReply } from '../../../lib/core/protocol/messages.ts';

test('a failed read reports too few responses only if there were too few', (t) => {
  const request = { caller: 'get', subject: null, operation: 'get', settings: {} } as const;
  const messageOf = (received: number): string =>
    readError(request, 'quorum-unmet', { needed: 2, received } as ClientGetReply).message;
  t.regex(messageOf(1), /only 1 of 2 required replicas responded/);
  t.regex(messageOf(2), /the replicas that responded may lack the latest write/);
});
