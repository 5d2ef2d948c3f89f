/** Tests a table with a process whose clock is wrong for a while. */
import { mock } from 'node:test';
import { hostTime } from '../../../workers/system/host-time.ts';
import test from '../../helpers/runner/serial.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const MINUTE_MS = 60_000;

test('an index that is built while the clock is ahead contains every item afterward', async (t) => {
  await using server = await startOwnServer();
  await using store = await storeOn(server, 'clock-steps');
  await store.map('m').set('k', { kind: 'item' }, { ttlMs: 10 * MINUTE_MS });
  const count = () => store.map('m', { indexes: { kind: 'kind' } }).count({ index: 'kind' });
  const clock = mock.getter(hostTime, 'wallMs', () => Date.now() + 10 * MINUTE_MS + 1000);
  t.teardown(() => clock.mock.restore());
  t.is(await count(), 0);
  clock.mock.restore();
  t.is(await count(), 1);
});
