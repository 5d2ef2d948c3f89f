/** Corrupted requests that pass the decoder's checks cannot crash or block the host's sequencer. */
import { setImmediate } from 'node:timers/promises';
import { mapPrefix } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { NewValue } from '../../../lib/maps/contract/store/item-change.ts';
import { openItems } from '../../../lib/maps/sequencer/access/open-items.ts';
import { openHost } from '../../../workers/host/open-host.ts';
import { seed } from '../../helpers/runner/seed.ts';
import test from '../../helpers/runner/serial.ts';
import { connectToItems, locationOf, settings } from '../../helpers/shared/item-connection.ts';

const BATCH_COUNT = 3000;

const [a, b] = [locationOf('a'), locationOf('b')];
const next: NewValue = { value: Uint8Array.of(49), ttlMs: 60_000, expiresMs: NO_EXPIRY };

test('the sequencer keeps working after it has executed corrupted batches [slow]', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const random = new Prng(seed);
  const { environment, host } = await openHost({ nodes: 3, threads: 0, durability: 'memory' });
  const own = openItems(environment);
  const { items, batches, port } = connectToItems(own);
  t.teardown(async () => {
    port.close();
    await own.close();
    await host.close();
  });
  await items.set('set', a, next, settings);
  await items.read(a, settings);
  await items.setMany([{ location: b, next }], settings);
  await items.change('transaction', [a, b], () => [next, next], settings);
  for (let count = 0; count < 3; count++) await items.change('update', [a], () => [next], settings);
  await items.setEphemeral(b, true, settings);
  await items.indexes.define(
    mapPrefix('n'),
    [{ name: 'i', fields: ['f'], codec: 'json' }],
    settings,
  );
  const range = { from: a.recordKey, to: b.recordKey, partition: null };
  items.watch({ ...range, isInitial: true, isLatestOnly: false }, settings).close();
  const { isolation } = items;
  const follower = await isolation.follow(range, settings);
  await isolation.commitsOf(follower, [range], true, settings);
  await isolation.count(range, 0, settings);
  await isolation.close(follower, settings);
  const request = { leaseMs: settings.timeoutMs, reserved: [range] };
  const { session } = await isolation.openSnapshot(request, 0, settings);
  await isolation.readSnapshot(session, [a, b], settings);
  await isolation.replacedIn(session, [range], settings);
  const selected = [{ start: '', ranges: [range] }];
  await isolation.list(
    { map: 'm', index: 0, selected, order: 'ascending', after: null, count: 2, unreadCount: 1 },
    0,
    settings,
  );
  await isolation.readMany([a, b], settings);
  await isolation.countItems(range, 0, settings);
  await isolation.commit(session, [{ location: a, next }], [], settings);
  await isolation.close(session, settings);
  const valid = [...batches];

  for (let count = 0; count < BATCH_COUNT; count++) {
    const batch = random.pick(valid).slice();
    for (let left = 1 + random.int(2); left > 0; left--)
      batch[random.int(batch.length)] = random.pick([0, 1, 0x7f, 0x80, 0xff, random.int(256)]);
    const other = connectToItems(own).port;
    other.postMessage(batch);
    await setImmediate();
    other.close();
  }

  await items.change('transaction', [a, b], () => [next, next], settings);
  t.deepEqual((await items.read(a, settings)).value, next.value);
});
