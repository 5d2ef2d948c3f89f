/**
 * Makes the clocks, timers and random numbers of Node.js virtual, both the globals and the exports of its
 * modules. The benchmark's engine and a workload module then run in virtual time without knowing it.
 *
 * Invariant: code that the real event loop has called, such as the progress bar, gets the real functions.
 */
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import timerPromises from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Prng } from '../core/base/prng.ts';
import { ITERATION_MS } from './costs.ts';
import { FIRST_TIMER_ID, type VirtualLoop, VirtualTimer, WALL_START_MS } from './virtual-loop.ts';
import type { VirtualProcess } from './virtual-process.ts';

/** Node.js replaces any delay outside this range with its minimum. */
const DELAY_MS = { min: 1, max: 2 ** 31 - 1 } as const;

// biome-ignore lint/suspicious/noExplicitAny: the replaced functions have many signatures.
type AnyFunction = (...args: any[]) => unknown;
type Functions = Readonly<Record<string, AnyFunction>>;

/** Returns a function that restores the originals. */
export function replaceGlobals(
  loop: VirtualLoop,
  random: Prng,
  isVirtual: () => boolean,
  running: () => VirtualProcess,
): () => void {
  const undos: (() => void)[] = [];
  const define = (owner: object, name: string, descriptor: PropertyDescriptor): void => {
    const own = Object.getOwnPropertyDescriptor(owner, name);
    undos.push(() =>
      own ? Object.defineProperty(owner, name, own) : Reflect.deleteProperty(owner, name),
    );
    const enumerable = own?.enumerable ?? false;
    Object.defineProperty(owner, name, { ...descriptor, configurable: true, enumerable });
  };
  const set = (owner: object, name: string, value: unknown): void =>
    define(owner, name, { value, writable: true });
  const replaceValue = (owner: object, name: string, virtual: () => unknown): void => {
    const real: unknown = Reflect.get(owner, name);
    define(owner, name, { get: () => (isVirtual() ? (virtual() ?? real) : real) });
  };
  const replace = (owner: object, functions: Functions): void => {
    for (const [name, virtual] of Object.entries(functions)) {
      const real: AnyFunction | undefined = Reflect.get(owner, name);
      if (real === undefined) continue;
      const either: AnyFunction = (...args) =>
        isVirtual() ? virtual(...args) : real.apply(owner, args);
      set(owner, name, Object.assign(either, real));
    }
  };
  const promises = timerPromisesOf(loop);
  replace(timerPromises, promises);
  replace(timerPromises.scheduler, {
    wait: (delayMs, options) => promises.setTimeout!(delayMs, undefined, options),
    yield: () => promises.setImmediate!(),
  });
  for (const owner of [globalThis, timers]) {
    replace(owner, timersOf(loop));
    for (const name of ['setTimeout', 'setImmediate'] as const)
      Object.assign(owner[name], { [promisify.custom]: timerPromises[name] });
    for (const name of ['clearTimeout', 'clearInterval', 'clearImmediate'] as const) {
      const real: AnyFunction = owner[name];
      set(owner, name, (given: unknown) => {
        const isId = typeof given === 'number' || typeof given === 'string';
        const timer = isId ? (loop.numberedTimers[Number(given) - FIRST_TIMER_ID] ?? given) : given;
        return timer instanceof VirtualTimer ? void timer.close() : real(timer);
      });
    }
  }
  replace(AbortSignal, { timeout: (delayMs) => timeoutSignalOf(loop, delayMs) });
  const uptimeMs = (): number => loop.nowMs - running().startMs;
  const wallMs = (): number => loop.wallMs + running().skewMs;
  replace(performance, { now: uptimeMs });
  replaceValue(
    performance,
    'timeOrigin',
    () => WALL_START_MS + running().startMs + running().skewMs,
  );
  replaceValue(process, 'pid', () => running().pid);
  const nanoseconds = (): bigint => BigInt(Math.round(1e6 * loop.nowMs));
  replace(process.hrtime, { bigint: nanoseconds });
  replace(process, {
    uptime: () => uptimeMs() / 1000,
    hrtime([seconds, nanos] = [0, 0]) {
      const total = Number(nanoseconds()) - 1e9 * seconds - nanos;
      return [Math.floor(total / 1e9), total % 1e9];
    },
  });
  replace(Date, { now: wallMs });
  const construct = (real: DateConstructor, args: unknown[], target: AnyFunction): object =>
    Reflect.construct(real, args.length === 0 ? [real.now()] : args, target);
  set(
    globalThis,
    'Date',
    new Proxy(Date, { construct, apply: (real) => new real(real.now()).toString() }),
  );
  set(Date.prototype, 'constructor', Date);
  replace(Math, { random: () => random.float() });
  const { getRandomValues, randomUUID, ...others } = randomFunctionsOf(random);
  const randomUUIDv7 = (): string => {
    const time = wallMs().toString(16).padStart(12, '0');
    return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
  };
  replace(crypto, { randomUUID, randomUUIDv7, ...others });
  replace(globalThis.crypto, { getRandomValues, randomUUID });
  syncBuiltinESMExports();
  return () => {
    for (const undo of undos.reverse()) undo();
    syncBuiltinESMExports();
  };
}

function delayMsOf(given: unknown): number {
  const delayMs = Number(given);
  return delayMs >= DELAY_MS.min && delayMs <= DELAY_MS.max ? delayMs : DELAY_MS.min;
}

export function timersOf(loop: VirtualLoop) {
  const timerOf =
    (repeats: boolean) =>
    (callback: AnyFunction, delayMs?: number, ...args: unknown[]): VirtualTimer =>
      new VirtualTimer(loop, () => callback(...args), delayMsOf(delayMs), repeats);
  return {
    setTimeout: timerOf(false),
    setInterval: timerOf(true),
    // An immediate takes time, so that a loop which polls with it lets the clock advance.
    setImmediate: (callback: AnyFunction, ...args: unknown[]): VirtualTimer =>
      new VirtualTimer(loop, () => callback(...args), ITERATION_MS),
  };
}

function timerPromisesOf(loop: VirtualLoop): Functions {
  type Options = { readonly signal?: AbortSignal };
  const wait = (delayMs: number, value: unknown, { signal }: Options = {}): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const abort = (): void => {
        const error = new Error('The operation was aborted', { cause: signal!.reason });
        reject(Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' }));
      };
      if (signal?.aborted) return abort();
      signal?.addEventListener('abort', abort, { once: true });
      loop.schedule(delayMs, () => {
        signal?.removeEventListener('abort', abort);
        resolve(value);
      });
    });
  return {
    setTimeout: (delayMs, value, options) => wait(delayMsOf(delayMs), value, options),
    setImmediate: (value, options) => wait(ITERATION_MS, value, options),
    async *setInterval(delayMs, value, options) {
      for (let dueMs = loop.nowMs; ; ) {
        dueMs += delayMsOf(delayMs);
        yield await wait(Math.max(0, dueMs - loop.nowMs), value, options);
      }
    },
  };
}

function timeoutSignalOf(loop: VirtualLoop, delayMs: number): AbortSignal {
  const controller = new AbortController();
  loop.schedule(delayMsOf(delayMs), () =>
    controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError')),
  );
  return controller.signal;
}

export function randomFunctionsOf(random: Prng) {
  const getRandomValues = <View extends ArrayBufferView>(view: View): View => {
    const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
    for (let index = 0; index < bytes.length; index++) bytes[index] = random.int(256);
    return view;
  };
  /** These functions return their result, unless their last argument is a callback. */
  const deliver = <T>(result: T, callback: unknown): T => {
    if (typeof callback === 'function') process.nextTick(callback, null, result);
    return result;
  };
  const randomFillSync = <Target extends ArrayBufferView | ArrayBuffer>(
    target: Target,
    ...args: unknown[]
  ): Target => {
    const view: ArrayBufferView = ArrayBuffer.isView(target) ? target : new Uint8Array(target);
    // The offset and the size count elements.
    const width: number = Reflect.get(view, 'BYTES_PER_ELEMENT') ?? 1;
    const [offset = 0, size = view.byteLength / width - offset] = args.filter(
      (one) => typeof one === 'number',
    );
    const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
    getRandomValues(bytes.subarray(width * offset, width * (offset + size)));
    return target;
  };
  return {
    getRandomValues,
    randomFillSync,
    randomFill: (target: ArrayBufferView, ...args: unknown[]): void =>
      void deliver(randomFillSync(target, ...args), args.at(-1)),
    randomBytes: (count: number, callback?: unknown): Buffer =>
      deliver(getRandomValues(Buffer.alloc(count)), callback),
    randomInt(...args: unknown[]): number {
      const [max, min = 0] = args.filter((one) => typeof one === 'number').reverse();
      return deliver(min + Math.floor(random.float() * (max! - min)), args.at(-1));
    },
    randomUUID: (): string =>
      'xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx'.replace(/[xy]/g, (digit) =>
        (digit === 'x' ? random.int(16) : 8 + random.int(4)).toString(16),
      ),
  };
}
