/**
 * Enforces determinism by disabling nondeterministic globals while a world runs: clocks, timers,
 * random numbers and locale functions. Code that uses one gets an `AssertionError`, which stops its
 * node and fails the run.
 */
import { AssertionError } from '../../../core/base/assert.ts';

/**
 * The forbidden globals, as pairs of owner and property. An empty owner means the global object.
 * Globals that the engine does not have are skipped.
 */
const forbiddenPaths: readonly (readonly [owner: string, name: string])[] = [
  // `Date.now` is listed in addition to `Date`, because code may hold its own reference to the
  // class.
  ['Date', 'now'],
  ['', 'Date'],
  ['Math', 'random'],
  ['performance', 'now'],
  ['performance', 'timeOrigin'],
  ['performance', 'mark'],
  ['process', 'hrtime'],
  ['process', 'uptime'],
  ['process', 'memoryUsage'],
  ['process', 'cpuUsage'],
  ['process', 'nextTick'],
  ['crypto', 'getRandomValues'],
  ['crypto', 'randomUUID'],
  ['crypto', 'subtle'],
  ['AbortSignal', 'timeout'],
  ['Atomics', 'wait'],
  ['Atomics', 'waitAsync'],
  ['', 'setTimeout'],
  ['', 'setInterval'],
  ['', 'setImmediate'],
  ['', 'requestAnimationFrame'],
  ['', 'queueMicrotask'],
  ['', 'MessageChannel'],
  ['', 'fetch'],
  ['', 'WeakRef'],
  ['', 'FinalizationRegistry'],
  ['', 'Intl'],
];

const localePrototypes: readonly (readonly [prototype: object, name: string])[] = [
  [String.prototype, 'localeCompare'],
  [String.prototype, 'toLocaleUpperCase'],
  [String.prototype, 'toLocaleLowerCase'],
  [Number.prototype, 'toLocaleString'],
  [BigInt.prototype, 'toLocaleString'],
];

interface ForbiddenProperty {
  /** The object in the prototype chain that defines the property. */
  readonly holder: object;
  readonly name: string;
  /** The function that replaces the method or serves as the property's getter. It always throws. */
  readonly thrower: () => never;
}

/**
 * The stack trace limit while a world runs. Every failed request creates an error, and capturing a
 * full stack costs more than simulating a message.
 */
const STACK_DEPTH = 3;

let depth = 0;
let stackDepth = Error.stackTraceLimit;
/** The forbidden properties, which are resolved lazily when the first world runs. */
let forbidden: readonly ForbiddenProperty[] | null = null;
/**
 * The property descriptors to restore after the outermost call. They can be mocks that an
 * application's tests installed.
 */
let originals: readonly PropertyDescriptor[] = [];

/**
 * Runs `work` with the nondeterministic globals disabled. Calls can be nested, and the outermost
 * one restores the globals.
 */
export function withForbiddenGlobals<T>(work: () => T): T {
  if (depth++ === 0) forbid();
  try {
    return work();
  } finally {
    if (--depth === 0) restore();
  }
}

/**
 * Replaces each forbidden method with a function that throws, and every other property with a
 * getter that throws. Methods avoid getters because they deoptimize the engine: a getter for
 * `Math.random` slows down all later lookups on `Math`, and one on `String.prototype` forces all
 * code that uses strings to be recompiled.
 */
function forbid(): void {
  forbidden ??= findAll();
  originals = forbidden.map(({ holder, name }) => Object.getOwnPropertyDescriptor(holder, name)!);
  for (const [index, { holder, name, thrower }] of forbidden.entries()) {
    if (isMethod(holder, originals[index]!)) Reflect.set(holder, name, thrower);
    else Object.defineProperty(holder, name, { get: thrower, configurable: true });
  }
  stackDepth = Error.stackTraceLimit;
  Error.stackTraceLimit = Math.min(stackDepth, STACK_DEPTH);
}

function restore(): void {
  Error.stackTraceLimit = stackDepth;
  for (const [index, { holder, name }] of (forbidden ?? []).entries()) {
    const original = originals[index]!;
    if (isMethod(holder, original)) Reflect.set(holder, name, original.value);
    else Object.defineProperty(holder, name, original);
  }
}

/**
 * Returns true if the property is a writable method. Global functions do not count, because some,
 * such as `Date`, have methods of their own.
 */
function isMethod(holder: object, { value, writable }: PropertyDescriptor): boolean {
  return holder !== globalThis && typeof value === 'function' && writable === true;
}

function findAll(): ForbiddenProperty[] {
  const ofGlobals = forbiddenPaths.map(([ownerName, name]) => {
    const owner: unknown = ownerName === '' ? globalThis : Reflect.get(globalThis, ownerName);
    return find(owner, name, ownerName === '' ? name : `${ownerName}.${name}`);
  });
  const ofLocale = localePrototypes.map(([prototype, name]) => find(prototype, name, name));
  return [...ofGlobals, ...ofLocale].filter((found) => found !== null);
}

function find(owner: unknown, name: string, shown: string): ForbiddenProperty | null {
  const isObject = typeof owner === 'object' && owner !== null;
  if (!isObject && typeof owner !== 'function') return null;
  for (let holder: object | null = owner; holder !== null; holder = Object.getPrototypeOf(holder)) {
    const original = Object.getOwnPropertyDescriptor(holder, name);
    if (original === undefined) continue;
    if (original.configurable !== true) return null;
    const thrower = (): never => {
      throw new AssertionError(
        `${shown} is not allowed inside the simulation, because it is not determined by the seed`,
      );
    };
    return { holder, name, thrower };
  }
  return null;
}
