/** Makes the clocks of Node.js virtual. Each process has its own origin and its own skew. */

import { type VirtualLoop, WALL_START_MS } from '../virtual-loop.ts';
import type { VirtualProcess } from '../virtual-process.ts';
import type { AnyFunction, Replacements } from './replacements.ts';

export function replaceClocksOfNode(
  replacements: Replacements,
  loop: VirtualLoop,
  running: () => VirtualProcess,
): void {
  const uptimeMs = (): number => loop.nowMs - running().startMs;
  replacements.functions(performance, {
    now: uptimeMs,
    mark: (real, [name, options, ...rest]) =>
      real(name, { ...options, startTime: options?.startTime ?? uptimeMs() }, ...rest),
  });
  replacements.value(
    performance,
    'timeOrigin',
    () => WALL_START_MS + running().startMs + running().skewMs,
  );
  const nanoseconds = (): bigint => BigInt(Math.round(1e6 * loop.nowMs));
  replacements.functions(process.hrtime, { bigint: nanoseconds });
  replacements.functions(process, {
    uptime: () => uptimeMs() / 1000,
    hrtime(real, [earlier]) {
      real(earlier);
      const [seconds, nanos] = earlier ?? [0, 0];
      const total = Number(nanoseconds()) - 1e9 * seconds - nanos;
      return [Math.floor(total / 1e9), total % 1e9];
    },
  });
  replacements.functions(Date, { now: () => loop.wallMs + running().skewMs });
  const construct = (real: DateConstructor, args: unknown[], target: AnyFunction): object =>
    Reflect.construct(real, args.length === 0 ? [real.now()] : args, target);
  const apply = (real: DateConstructor): string => new real(real.now()).toString();
  replacements.set(globalThis, 'Date', new Proxy(Date, { construct, apply }));
  replacements.set(Date.prototype, 'constructor', Date);
  replaceDateFormats(replacements);
}

/** Without an argument, a date format reads the clock of the engine, not `Date.now`. */
function replaceDateFormats(replacements: Replacements): void {
  const { prototype } = Intl.DateTimeFormat;
  replacements.functions(prototype, { formatToParts: (real, [date = Date.now()]) => real(date) });
  const { get } = Object.getOwnPropertyDescriptor(prototype, 'format')!;
  replacements.define(prototype, 'format', {
    get(this: Intl.DateTimeFormat) {
      const format: AnyFunction = get!.call(this);
      return (date: unknown = Date.now()): string => format(date);
    },
  });
}
