/** The virtual clocks, timers and random functions accept and return what those of Node.js do. */
import crypto from 'node:crypto';
import timers from 'node:timers/promises';
import { promisify } from 'node:util';
import test from 'ava';
import type { AnyFunction } from '../../../lib/simulator/real-host/node-api/replacements.ts';
import { VirtualProcess } from '../../../lib/simulator/real-host/virtual-process.ts';
import { inVirtualTime, outcomeOf } from '../../helpers/real-host/probes.ts';

const values = [undefined, null, -5, 0, 1, 2.5, Number.NaN, '1', {}, [], true, 2 ** 48];
const options = [...values, { signal: 1 }, { ref: 1 }, { signal: AbortSignal.abort() }];
const kindOf = (value: unknown) => [typeof value, Object(value).length];
const first = async (ticks: AsyncIterable<unknown>) => {
  for await (const tick of ticks) return tick;
};
const small = values.slice(0, -1);

const probes: Record<string, [given: unknown[], probe: AnyFunction]> = {
  'AbortSignal.timeout': [values, (value) => AbortSignal.timeout(value).aborted],
  'the callback of setTimeout': [values, (value) => setTimeout(value)],
  'the callback of setInterval': [values, (value) => setInterval(value)],
  'the callback of setImmediate': [values, (value) => setImmediate(value)],
  'the delay of a sleep': [small, (value) => timers.setTimeout(value, 'done')],
  'the options of a sleep': [options, (value) => timers.setTimeout(1, 'done', value)],
  'the options of an immediate': [options, (value) => timers.setImmediate('done', value)],
  'the options of an interval': [options, (value) => first(timers.setInterval(1, 'done', value))],
  'scheduler.wait': [options, (value) => timers.scheduler.wait(1, value)],
  'a promisified timer': [[1], (value) => promisify(setTimeout)(value, 'done')],
  'process.hrtime': [[...values, [1, 2]], (value) => kindOf(process.hrtime(value))],
  randomBytes: [values, (value) => kindOf(crypto.randomBytes(value))],
  'randomBytes with a callback': [
    [...small, () => {}],
    (value) => kindOf(crypto.randomBytes(4, value)),
  ],
  'the maximum of randomInt': [values, (value) => kindOf(crypto.randomInt(value))],
  'the minimum of randomInt': [values, (value) => kindOf(crypto.randomInt(value, 2))],
  'randomInt with a callback': [
    [5],
    (value) => promisify<number, number, number>(crypto.randomInt)(value, 6),
  ],
  'the size of randomFillSync': [
    small,
    (value) => [...crypto.randomFillSync(new Uint32Array(3), 1, value)].map((one) => one > 0),
  ],
  randomFill: [values, (value) => crypto.randomFill(Buffer.alloc(2), value)],
  randomUUID: [values, (value) => kindOf(crypto.randomUUID(value))],
  getRandomValues: [
    [...values, new Float32Array(1), new Uint8Array(70_000), new Uint16Array(2)],
    (value) => kindOf(globalThis.crypto.getRandomValues(value)),
  ],
  'the receiver of a timer': [
    [() => setTimeout, () => setInterval, () => setImmediate],
    (start) =>
      new Promise((resolve) => {
        const timer = start()(function (this: NodeJS.Timeout) {
          this[Symbol.dispose]();
          resolve(this === timer);
        }, 1);
      }),
  ],
  'the names of the functions': [
    [0],
    () => [setTimeout, Math.random, crypto.randomInt].map(({ name, length }) => [name, length]),
  ],
};

for (const [name, [given, probe]] of Object.entries(probes)) {
  test.serial(`${name} behaves as in Node.js`, async (t) => {
    const run = async () => {
      const outcomes = [];
      for (const value of given) outcomes.push([value, await outcomeOf(() => probe(value))]);
      return outcomes;
    };
    t.deepEqual(await inVirtualTime(run), await run());
  });
}

test.serial('date formats and performance marks read the virtual clock', async (t) => {
  const day = new Intl.DateTimeFormat('en-CA', { timeZone: 'UTC' });
  const read = () => [day.format(), day.formatToParts()[0]!.value, performance.mark('a').startTime];
  t.deepEqual(await inVirtualTime(read), ['2026-01-01', '2026', 1]);
});

test.serial(
  'an interval yields the ticks that a slow loop missed, and one after a pause',
  async (t) => {
    const times = await inVirtualTime(({ loop }) => {
      const paused = new VirtualProcess(loop, 'paused');
      loop.schedule(450, () => paused.pause());
      loop.schedule(1000, () => paused.resume());
      return paused.call(async () => {
        const times: number[] = [];
        for await (const _ of timers.setInterval(100)) {
          if (times.push(performance.now()) === 6) return times;
          if (times.length === 1) await timers.setTimeout(250);
        }
      }, Error);
    });
    t.deepEqual(times, [100, 350, 350, 400, 1000, 1100]);
  },
);
