/** Compares the table of in-flight requests with a `Map`. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import type { RequestId } from '../../../lib/core/base/address.ts';
import { RequestTable } from '../../../lib/core/runtime/request-table.ts';
import '../../helpers/runner/same-cases.ts';

interface Sent {
  readonly requestId: RequestId;
  isOver: boolean;
}

const step = fc.oneof(
  // Other messages take ids too, so the ids here have gaps.
  { weight: 3, arbitrary: fc.record({ act: fc.constant('send'), number: fc.nat(300) }) },
  {
    weight: 2,
    arbitrary: fc.record({ act: fc.constantFrom('answer', 'end'), number: fc.nat() }),
  },
  { weight: 1, arbitrary: fc.record({ act: fc.constant('forget'), number: fc.constant(0) }) },
);

testProp(
  'the request table finds a request by its ID until it is removed',
  [fc.integer({ min: 1, max: 2 ** 50 }), fc.array(step, { maxLength: 300 })],
  (t, firstId, steps) => {
    const table = new RequestTable<Sent>(8);
    const oracle = new Map<RequestId, Sent>();
    let id = firstId;
    for (const { act, number } of steps) {
      const chosen = [...oracle.values()][number % oracle.size];
      if (act === 'send') {
        id += number;
        const requestId = table.takeId(() => ++id as RequestId);
        const message = { requestId, isOver: false };
        table.add(message);
        oracle.set(message.requestId, message);
      } else if (act === 'forget') {
        table.removeIf(({ isOver }) => isOver);
        for (const [requestId, { isOver }] of oracle) if (isOver) oracle.delete(requestId);
      } else if (chosen !== undefined && act === 'end') {
        chosen.isOver = true;
      } else if (chosen !== undefined) {
        t.true(table.remove(chosen));
        oracle.delete(chosen.requestId);
        t.is(table.get(chosen.requestId), null);
        t.false(table.remove(chosen));
      }
    }
    t.is(table.get((id + 1) as RequestId), null, 'an unused request ID is not found');
    if (oracle.size === 0) t.is(table.slotCount, 8, 'an empty table shrinks to its initial size');
    for (const message of oracle.values()) {
      t.is(table.get(message.requestId), message);
      t.is(table.get((message.requestId + 2 ** 20) as RequestId), null);
    }
  },
);

test('a request that never gets a response does not make the request table grow', (t) => {
  const table = new RequestTable<Sent>(8);
  let id = 1;
  const send = (): Sent => {
    const requestId = table.takeId(() => id++ as RequestId);
    const message = { requestId, isOver: false };
    table.add(message);
    return message;
  };
  const lost = send();
  for (let count = 0; count < 10_000; count++) table.remove(send());
  t.is(table.get(lost.requestId), lost);
  t.true(table.slotCount < 100, `${table.slotCount} places`);
});
