/** The checks that a client process makes before it uses a cached item, with a fake stamp file. */
import test from 'ava';
import { hostTime } from '../../../workers/system/host-time.ts';
import { ClientCache } from '../../../workers/transport/cache/client-cache.ts';
import type { StampReader } from '../../../workers/transport/cache/stamp-file.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { locationOf } from '../../helpers/shared/item-connection.ts';

const { recordKey: key } = locationOf('k');

test('client cache: an item is not reported as expired if it expires only after it was validated', async (t) => {
  const readWithPause = () => {
    const expiresMs = hostTime.wallMs + 20;
    let wasLive = false;
    // The process pauses after it has read the stamp. The host could extend the TTL in that time.
    const holds = () => {
      wasLive = hostTime.wallMs < expiresMs;
      while (hostTime.wallMs < expiresMs);
      return true;
    };
    const cache = new ClientCache({ holds } as Partial<StampReader> as StampReader);
    const item = { itemVersion: 1, value: Uint8Array.of(1), expiresMs };
    cache.apply({ type: 'cache', key, slot: 0, stamp: 0, item });
    cache.renewLease(Number.POSITIVE_INFINITY);
    return { found: cache.get(key), wasLive };
  };
  // On a busy machine, the item can expire before the read starts.
  const { found } = await askUntil(readWithPause, ({ wasLive }) => wasLive);
  t.deepEqual(found!.value, Uint8Array.of(1));
});
