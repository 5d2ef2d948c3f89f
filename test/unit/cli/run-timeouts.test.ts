/** A seed's timeout counts its share of the CPU time, so a starved simulation is not reported as hung. */
import { mock } from 'node:test';
import test from 'ava';
import { RunTimeouts } from '../../../lib/search/run-timeouts.ts';

test('a timeout ignores elapsed time, and the CPU time of other tasks', (t) => {
  mock.timers.enable({ apis: ['setInterval', 'setTimeout'] });
  try {
    let cpuMs = 5000;
    const use = (usedMs: number, elapsedMs: number) => {
      cpuMs += usedMs;
      mock.timers.tick(elapsedMs);
    };
    const timeouts = new RunTimeouts({ cpuMsMax: 100, elapsedMsMax: Infinity }, () => cpuMs);
    using first = timeouts.start();
    use(40, 3_600_000);
    {
      using _second = timeouts.start();
      use(100, 10_000);
    }
    t.false(first.signal.aborted);
    use(20, 10_000);
    t.regex(first.signal.reason.message, /within 100 ms of CPU time/);
  } finally {
    mock.timers.reset();
  }
});
