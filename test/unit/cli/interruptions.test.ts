/** A story says where the kill or pause of an instance has interrupted an operation. */
import test from 'ava';
import { parseFault } from '../../../lib/faults/parse-fault.ts';
import type { ModuleCall } from '../../../lib/search/trial/call-log.ts';
import { interruptionsOf, periodsOf } from '../../../lib/search/trial/interruptions.ts';

const NEVER = Number.POSITIVE_INFINITY;

/** Each call is a pair of times, and each event is a time with its command. */
function textOf(times: [number, number][], endMs: number, events: [number, string][]): string {
  const operation = { label: 'pay #1', endMs, error: null };
  const calls = times.map(([startMs, endMs], index) => ({
    ...{ operation, instance: 'app-1', startMs, endMs, method: 'set', error: null },
    ...{ text: `set${index}`, position: '', result: '' },
  })) as unknown as ModuleCall[];
  const timeline = events.map(([atMs, command]) => {
    const [name, ...words] = command.split(' ');
    return { atSeconds: atMs / 1000, command, fault: parseFault({ name: name!, words }) };
  });
  return interruptionsOf(calls, periodsOf(timeline, calls, 0), 0)
    .map(({ text }) => text)
    .join('\n');
}

test('a kill during a call leaves its write in doubt, and later kills concern another process', (t) => {
  t.is(
    textOf(
      [
        [0, 5],
        [5, NEVER],
      ],
      NEVER,
      [
        [7, 'kill app-1'],
        [8, 'restart app-1'],
        [9, 'kill app-1'],
      ],
    ),
    'app-1 was killed at 0.007 s, during the call set1 of pay #1, after set0. The rest of pay #1 never ran, and the write in flight may have been applied.',
  );
});

test('a kill after a call counts only if the operation had not finished', (t) => {
  t.regex(textOf([[0, 5]], NEVER, [[7, 'kill app-1']]), /after set0, and before any further call/);
  t.is(textOf([[0, 5]], 6, [[7, 'kill app-1']]), '');
});

test('a pause between two calls names both, and its length', (t) => {
  t.is(
    textOf(
      [
        [0, 5],
        [2010, 2015],
      ],
      2015,
      [
        [7, 'freeze app-1'],
        [2007, 'thaw app-1'],
      ],
    ),
    'app-1 was paused for 2.000 s at 0.007 s, between two calls of pay #1: after set0, and before set1.',
  );
});

test('a pause without a thaw lasts until the faults are removed, or until a restart', (t) => {
  t.regex(
    textOf([[0, 3007]], 3007, [[7, 'freeze app-1']]),
    /^app-1 was paused at 0.007 s until the faults were removed after the run, /,
  );
  t.regex(
    textOf([[0, NEVER]], NEVER, [
      [7, 'freeze app-1'],
      [1007, 'restart app-1'],
    ]),
    /^app-1 was paused for 1.000 s/,
  );
});

test('the faults of other instances and of nodes interrupt nothing', (t) => {
  t.is(
    textOf([[0, 10]], 10, [
      [5, 'kill app-2'],
      [6, 'freeze a'],
    ]),
    '',
  );
});
