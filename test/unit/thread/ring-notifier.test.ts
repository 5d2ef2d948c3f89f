/** The ring notifier reports a node's ring state as soon as that state is durable, and no sooner. */
import test from 'ava';
import { Node } from '../../../actors/node.ts';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import type { NodeCell } from '../../../lib/core/runtime/node-cell.ts';
import { RingNotifier } from '../../../workers/thread/ring-notifier.ts';

test("a node's ring state is published only after its fsync, and only once", (t) => {
  const actor: Node = Object.create(Node.prototype, {
    ring: { value: { current: {} } },
    gossip: { value: { record: { state: {} } } },
    isRingAtRest: { value: true },
  });
  const store = { commitNumber: 2, durableNumber: 1 };
  const cell = { self: nodeAddress(0), hasStarted: true, actor, store } as unknown as NodeCell;
  const nodes = { all: () => [cell].values() };
  let reportCount = 0;
  const notifier = new RingNotifier(() => reportCount++);

  notifier.send(0, nodes);
  notifier.send(1, nodes);
  t.is(reportCount, 0);
  store.durableNumber = 2;
  notifier.send(2, nodes);
  t.is(reportCount, 1);
  notifier.send(1000, nodes);
  t.is(reportCount, 1, 'an unchanged state is not reported again');
});
