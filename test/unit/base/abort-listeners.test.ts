/** Tests the abort listeners that share one listener of their signal. */
import { getEventListeners } from 'node:events';
import test from 'ava';
import { addAbortListener, removeAbortListener } from '../../../lib/core/base/abort-listeners.ts';

test('a signal has one real listener, until the last of ours is removed', (t) => {
  const { signal } = new AbortController();
  const listeners = Array.from({ length: 100 }, () => () => {});
  const realCount = () => getEventListeners(signal, 'abort').length;
  for (const round of [1, 2]) {
    for (const listener of listeners) addAbortListener(signal, listener);
    for (const listener of listeners.slice(1)) removeAbortListener(signal, listener);
    t.is(realCount(), 1, `round ${round}`);
    removeAbortListener(signal, listeners[0]!);
    t.is(realCount(), 0);
  }
});

test('listeners run in order, except those that an earlier one removes', (t) => {
  const controller = new AbortController();
  const calls: number[] = [];
  const listeners = [0, 1, 2].map((at) => () => {
    calls.push(at);
    removeAbortListener(controller.signal, listeners[1]!);
  });
  for (const listener of listeners) addAbortListener(controller.signal, listener);
  controller.abort();
  t.deepEqual(calls, [0, 2]);
});
