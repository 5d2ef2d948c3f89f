/** Tests that the sessions of a remote client end on the sequencer. */
import test from 'ava';
import type { IsolationAccess } from '../../../lib/maps/contract/store/isolation-access.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { connectToItems, locationOf, settings } from '../../helpers/shared/item-connection.ts';

const range = { from: locationOf('a').recordKey, to: locationOf('b').recordKey };

test('a session ends if its close is late, if the client is at its limit, or if it disconnects', async (t) => {
  const open = new Set<number>();
  let lastId = 0;
  const isolation: Partial<IsolationAccess> = {
    async follow() {
      open.add(++lastId);
      return lastId;
    },
    commitsOf: () => new Promise(() => {}),
    async close(session) {
      open.delete(session);
    },
  };
  const { items, port } = connectToItems(
    { isolation: isolation as IsolationAccess },
    { clientCountMax: 1 },
  );
  for (let count = 0; count < 3; count++) await items.isolation.follow(range, settings);
  await items.isolation.close(1, { ...settings, timeoutMs: 0 });
  await askUntil(() => !open.has(1));
  t.deepEqual([...open], [2, 3]);
  items.isolation.commitsOf(3, [], false, settings).catch(() => {});
  await items.isolation.close(2, settings);
  await askUntil(() => !open.has(2));
  t.deepEqual([...open], [3]);
  port.close();
  await askUntil(() => open.size === 0);
});
