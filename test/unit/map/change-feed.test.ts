/** Tests which listeners the change feed notifies, and in which order. */
import test from 'ava';
import {
  keyAfter,
  mapPrefix,
  type PartitionId,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { ChangeListener } from '../../../lib/maps/contract/store/change-source.ts';
import { ChangeFeed } from '../../../lib/maps/sequencer/tracking/change-feed.ts';
import { CacheFixture } from '../../helpers/cluster/cache-fixture.ts';

const keyOf = (name: string) => `${mapPrefix('m')}${name}` as RecordKey;

function open() {
  const { tracker } = new CacheFixture({ bytesMax: 0 });
  const feed = new ChangeFeed(tracker);
  /** The name of the listener and the key of each change. */
  const received: string[] = [];
  const listen = (name: string, first: string, last: string, onChange = () => {}) => {
    const listener: ChangeListener = {
      from: keyOf(first),
      to: keyAfter(keyOf(last)),
      onChange: ({ recordKey }) => {
        received.push(`${name} ${recordKey.at(-1)}`);
        onChange();
      },
    };
    feed.add(listener);
    return listener;
  };
  const write = { sequenceNumber: 1, value: Uint8Array.of(1), expiresMs: NO_EXPIRY };
  /** Commits a write of each key in one transaction, and returns what the listeners have received. */
  const commit = (...names: string[]) => {
    const items = names.map((name) => {
      const location = { partition: 0 as PartitionId, recordKey: keyOf(name) };
      return { location, write, before: null, seenMs: 0 };
    });
    tracker.commit(tracker.begin(items));
    return received.splice(0);
  };
  return { tracker, feed, listen, commit };
}

test('change feed: listeners receive a commit in the order in which they were added', (t) => {
  const { listen, commit } = open();
  listen('wide', 'b', 'd');
  listen('other', 'x', 'z');
  listen('point', 'c', 'c');
  listen('early', 'a', 'b');
  t.deepEqual(commit('c', 'a', 'b'), ['wide c', 'wide b', 'point c', 'early a', 'early b']);
});

test('change feed: a listener that is added or removed during a commit receives no more of it', (t) => {
  const { feed, listen, commit } = open();
  const first = listen('first', 'a', 'b', () => {
    feed.remove(first);
    feed.remove(second);
    listen('third', 'a', 'b');
  });
  const second = listen('second', 'a', 'b');
  t.deepEqual(commit('a', 'b'), ['first a']);
  t.deepEqual(commit('a', 'b'), ['third a', 'third b']);
});

test('change feed: only the writes in the range of a listener need their old values', (t) => {
  const { tracker, feed, listen } = open();
  const needed = () => [...'abcde'].filter((name) => tracker.needsOldValue(keyOf(name))).join('');
  const listeners = [listen('range', 'b', 'c'), listen('point', 'e', 'e')];
  for (const expected of ['bce', 'bc']) {
    t.is(needed(), expected);
    feed.remove(listeners.pop()!);
  }
  t.is(needed(), '');
});
