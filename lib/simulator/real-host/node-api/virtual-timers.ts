/** Makes the timers of Node.js virtual. Invalid arguments go to the real function, which rejects them. */
import timers from 'node:timers';
import timerPromises from 'node:timers/promises';
import { ITERATION_MS } from '../costs.ts';
import { FIRST_TIMER_ID, type VirtualLoop, VirtualTimer } from '../virtual-loop.ts';
import type { AnyFunction, Around, Replacements } from './replacements.ts';

/** Node.js replaces any delay outside this range with its minimum. */
const DELAY_MS = { min: 1, max: 2 ** 31 - 1 } as const;

interface Options {
  readonly signal?: AbortSignal;
  readonly ref?: boolean;
}

export function replaceTimers(replacements: Replacements, loop: VirtualLoop): void {
  replacePromises(replacements, loop);
  for (const owner of [globalThis, timers]) {
    for (const [name, virtual] of Object.entries<AnyFunction>(timersOf(loop))) {
      replacements.functions(owner, {
        [name]: (real, args) => (typeof args[0] === 'function' ? virtual : real)(...args),
      });
    }
    for (const name of ['clearTimeout', 'clearInterval', 'clearImmediate'] as const) {
      const real: AnyFunction = owner[name];
      replacements.set(owner, name, (given: unknown) => {
        const isId = typeof given === 'number' || typeof given === 'string';
        const timer = isId ? (loop.numberedTimers[Number(given) - FIRST_TIMER_ID] ?? given) : given;
        return timer instanceof VirtualTimer ? void timer.close() : real(timer);
      });
    }
  }
  replacements.functions(AbortSignal, {
    timeout(real, [delayMs]) {
      if (!Number.isInteger(delayMs) || delayMs < 0 || delayMs >= 2 ** 32) return real(delayMs);
      const controller = new AbortController();
      const message = 'The operation was aborted due to timeout';
      loop.schedule(delayMsOf(delayMs), () =>
        controller.abort(new DOMException(message, 'TimeoutError')),
      );
      return controller.signal;
    },
  });
}

function delayMsOf(given: unknown): number {
  const delayMs = Number(given);
  return delayMs >= DELAY_MS.min && delayMs <= DELAY_MS.max ? delayMs : DELAY_MS.min;
}

export function timersOf(loop: VirtualLoop) {
  const start = (callback: AnyFunction, args: unknown[], delayMs: number, repeats = false) => {
    const timer = new VirtualTimer(loop, (): void => callback.apply(timer, args), delayMs, repeats);
    return timer;
  };
  return {
    setTimeout: (callback: AnyFunction, delayMs?: number, ...args: unknown[]): VirtualTimer =>
      start(callback, args, delayMsOf(delayMs)),
    setInterval: (callback: AnyFunction, delayMs?: number, ...args: unknown[]): VirtualTimer =>
      start(callback, args, delayMsOf(delayMs), true),
    // An immediate takes time, so that a loop which polls with it lets the clock advance.
    setImmediate: (callback: AnyFunction, ...args: unknown[]): VirtualTimer =>
      start(callback, args, ITERATION_MS),
  };
}

function areValid(delayMs: unknown, options: Options = {}): boolean {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) return false;
  const { signal, ref = true } = options;
  return (
    (delayMs === undefined || typeof delayMs === 'number') &&
    (signal === undefined ||
      (signal !== null && typeof signal === 'object' && 'aborted' in signal)) &&
    typeof ref === 'boolean'
  );
}

function abortErrorOf(signal: AbortSignal): Error {
  const error = new Error('The operation was aborted', { cause: signal.reason });
  return Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' });
}

function replacePromises(replacements: Replacements, loop: VirtualLoop): void {
  const wait = (delayMs: number, value: unknown, { signal }: Options = {}): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const abort = (): void => reject(abortErrorOf(signal!));
      if (signal?.aborted) return abort();
      signal?.addEventListener('abort', abort, { once: true });
      loop.schedule(delayMs, () => {
        signal?.removeEventListener('abort', abort);
        resolve(value);
      });
    });
  /** As in Node.js, a slow loop receives the ticks that it has missed, but a paused process has only one. */
  async function* ticks(delayMs: number, value: unknown, { signal }: Options = {}) {
    let [dueCount, wake] = [0, (): void => {}];
    const onTick = (): void => {
      dueCount++;
      wake();
    };
    using timer = new VirtualTimer(loop, onTick, delayMs, true);
    const onAbort = (): void => {
      timer.close();
      wake();
    };
    signal?.addEventListener('abort', onAbort, { once: true });
    try {
      while (!signal?.aborted) {
        if (dueCount === 0) await new Promise<void>((resolve) => (wake = resolve));
        for (; dueCount > 0; dueCount--) yield value;
      }
      throw abortErrorOf(signal);
    } finally {
      signal?.removeEventListener('abort', onAbort);
    }
  }
  const ifValid =
    (virtual: AnyFunction): Around =>
    (real, [delayMs, value, options]) =>
      areValid(delayMs, options)
        ? virtual(delayMsOf(delayMs), value, options)
        : real(delayMs, value, options);
  replacements.functions(timerPromises, {
    setTimeout: ifValid(wait),
    setInterval: ifValid(ticks),
    setImmediate: (real, [value, options]) =>
      areValid(0, options) ? wait(ITERATION_MS, value, options) : real(value, options),
  });
  replacements.functions(timerPromises.scheduler, {
    wait: (_, [delayMs, options]) => timerPromises.setTimeout(delayMs, undefined, options),
    yield: () => timerPromises.setImmediate(),
  });
}
