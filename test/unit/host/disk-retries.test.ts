/** Tests the backoff between attempts to restart a node after disk errors. */
import test from 'ava';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { DiskRetries } from '../../../workers/host/disk-retries.ts';

test('a node with a failing disk restarts immediately a few times, and then with exponential backoff', (t) => {
  const retries = new DiskRetries();
  const [first, second] = [nodeAddress(0), nodeAddress(1)];
  const pauses = Array.from({ length: 16 }, () => retries.nextBackoffMs(first));
  t.deepEqual(pauses.slice(0, 8), [0, 0, 0, 0, 0, 100, 200, 400]);
  t.deepEqual(pauses.slice(-3), [25_600, 30_000, 30_000], 'the backoff is capped');
  t.is(retries.nextBackoffMs(second), 0, 'each node has its own backoff');
});
