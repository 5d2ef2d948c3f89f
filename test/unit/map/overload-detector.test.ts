/** Tests the overload detector on a thread that is blocked for most of the time. */
import test from 'ava';
import { OverloadDetector } from '../../../lib/maps/contract/admission/overload-detector.ts';

function open() {
  const time = { nowMs: 0, lag: { blockedMs: 0 } };
  const detector = new OverloadDetector(5000, time as never);
  let backlogCount = 0;
  /** Passes one turn of the event loop, and returns true if the queue is then overloaded. */
  const turn = (durationMs: number, arrivedCount: number, endedCount: number): boolean => {
    time.nowMs += durationMs;
    time.lag.blockedMs += durationMs - 100;
    backlogCount += arrivedCount - endedCount;
    detector.endedCount += endedCount;
    detector.update(backlogCount, backlogCount);
    return detector.isOverloaded;
  };
  return { time, turn };
}

test('a backlog that grows on a saturated thread is overload within 30 seconds', (t) => {
  const { time, turn } = open();
  while (time.nowMs < 600_000 && !turn(2000, 1200, 200));
  t.true(time.nowMs <= 30_000, `${time.nowMs} ms`);
});

test('one long pause within a burst is not overload', (t) => {
  const { turn } = open();
  t.deepEqual(
    [turn(500, 5000, 10), turn(60_000, 5000, 10), turn(500, 5000, 10)],
    [false, false, false],
  );
});

test('overload lasts until the backlog shrinks, even if no call is rejected', (t) => {
  const { time, turn } = open();
  while (time.nowMs < 600_000 && !turn(2000, 1200, 200));
  t.deepEqual([turn(500, 300, 200), turn(500, 100, 200)], [true, false]);
});
