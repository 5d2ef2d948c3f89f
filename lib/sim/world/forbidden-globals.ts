/**
 * A run must depend on its seed alone. So while a world runs, all globals that tell something else
 * are forbidden: clocks, timers, random numbers, the locale. Code that uses one of them gets an
 * AssertionError, which stops its node and fails the run.
 */
import { AssertionError } from '../../core/base/assert.ts';

/** An engine need not have all of them. An empty owner is the global object. */
const forbiddenPaths: readonly (readonly [owner: string, name: string])[] = [
  // Besides the class, because code may hold the class under another name.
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
  /** The object in the chain of prototypes that has the property. */
  readonly holder: object;
  readonly name: string;
  /** Takes the property's place, or reads it: throws. */
  readonly thrower: () => never;
}

/**
 * Stack frames of errors while a world runs. Each failed request makes an error, and a full stack
 * takes longer than a message.
 */
const STACK_DEPTH = 3;

let depth = 0;
let stackDepth = Error.stackTraceLimit;
/** Looked up when the first world runs. */
let forbidden: readonly ForbiddenProperty[] | null = null;
/** The globals before the outermost call. They may be fakes of an application's tests. */
let originals: readonly PropertyDescriptor[] = [];

/**
 * Runs `work` while the globals are forbidden. Calls may be nested: the outermost one restores
 * them.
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
 * A method is replaced by one that throws, anything else by a property that throws when it is read. A
 * getter in place of `Math.random` would make the engine look up all of `Math` slowly from then on, and one
 * in `String.prototype` would have it compile anew whatever uses strings.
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

/** False for global functions: `Date` has methods itself. */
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
