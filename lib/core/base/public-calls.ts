/**
 * The entrance of every public method that returns a promise or a listing. Each class declares its methods in one table,
 * and one wrapper takes these steps for a call:
 *
 * 1. It rejects the call if the memory budget is used up (`call-budget.ts`).
 * 2. It rejects a write that starts inside the callback of another change (`lib/client/nested-writes.ts`).
 * 3. It calls the method, and records the call for `close({ drain: true })` (`tracked-calls.ts`).
 * 4. It delays the outcome if the event loop is due to run (`yielding-calls.ts`), and counts the call toward the budget.
 *
 * Invariant: a call that is rejected here has not started, so it has no effect.
 */
import { type CallBudget, type CallSize, callTotals, sizeOfCall } from './call-budget.ts';
import type { TrackedCalls } from './tracked-calls.ts';
import { countCall, runInCall, runUncounted } from './work-counts.ts';
import { type Clock, withYield, withYieldAtStart } from './yielding-calls.ts';

/** A method with `bytes` counts toward the memory budget. */
export interface PublicMethod extends Partial<CallSize> {
  /** True if the method returns an async generator. Only its first step waits in a queue. */
  readonly isListing?: boolean;
  /** True if the call must not start inside a callback. A function decides that from the arguments. */
  readonly isWrite?: boolean | ((args: readonly unknown[]) => boolean);
  /** True if the call has several steps, or does not pass through admission control. */
  readonly isTracked?: boolean;
  /** True if the method calls `withYield` itself. */
  readonly yieldsItself?: boolean;
  /**
   * Makes a method that is built on other public methods count as one call (`work-counts.ts`). The work of a `wait`
   * depends on timing, and is not counted.
   */
  readonly countsAs?: 'call' | 'wait';
}

/** Finds the parts of an instance that the steps need. A step whose part is missing is skipped. */
interface PublicClass<Target> {
  readonly clockOf?: (target: Target) => Clock | undefined;
  /** Returns `undefined` for a call that is part of another one, which has already been counted. */
  readonly budgetOf?: (target: Target, args: readonly unknown[]) => CallBudget | undefined;
  readonly trackerOf?: (target: Target) => TrackedCalls | undefined;
  /** Returns the outcome of a write that must not start now, and otherwise `null`. */
  readonly refuseWrite?: (target: Target, method: string) => Promise<never> | null;
}

type Method<Target> = (this: Target, ...args: unknown[]) => unknown;

/** Gives several methods of a table the same row. */
export function eachOf<Name extends string>(
  names: readonly Name[],
  method: PublicMethod = {},
): Record<Name, PublicMethod> {
  return Object.fromEntries(names.map((name) => [name, method])) as Record<Name, PublicMethod>;
}

/**
 * Wraps the methods of a class. The sizes in its table are upper bounds for Node.js 22 and 24, which
 * `test/threads/programs/call-memory.test.ts` compares with measurements.
 */
export function definePublicCalls<Target>(
  prototype: Target,
  parts: PublicClass<Target>,
  table: Readonly<Partial<Record<keyof Target & string, PublicMethod>>>,
): void {
  for (const [name, row] of Object.entries(table) as [keyof Target & string, PublicMethod][]) {
    const method = prototype[name] as Method<Target>;
    const value = wrap(name, method, row, parts);
    Object.defineProperties(value, { name: { value: name }, length: { value: method.length } });
    Object.defineProperty(prototype, name, { value, writable: true, configurable: true });
  }
}

function wrap<Target>(
  name: string,
  method: Method<Target>,
  { isListing, isWrite, isTracked, yieldsItself, countsAs, bytes, ...more }: PublicMethod,
  { clockOf, budgetOf, trackerOf, refuseWrite }: PublicClass<Target>,
): Method<Target> {
  const size = bytes === undefined ? null : { bytes, ...more };
  const runCounted = countsAs === 'wait' ? runUncounted : runInCall;
  return function (...args) {
    const budget = size === null ? undefined : budgetOf?.(this, args);
    if (budget?.isFullFor(size!))
      return isListing ? budget.rejectListing(name) : budget.reject(name);
    const isCounted = countsAs !== undefined && countCall() !== undefined;
    const isGuarded = typeof isWrite === 'function' ? isWrite(args) : isWrite;
    const refusal = isGuarded ? refuseWrite!(this, name) : null;
    if (refusal !== null) return refusal;
    const { keyCount, valueBytes } = callTotals;
    // The method is called here, because each further frame could push the application's out of a stack trace.
    const started = isCounted
      ? applyWith(runCounted, method, this, args)
      : method.apply(this, args);
    const clock = yieldsItself ? undefined : clockOf?.(this);
    if (isListing) {
      const listing = started as AsyncIterator<unknown>;
      if (clock !== undefined) withYieldAtStart(clock, listing);
      return budget?.addListing(listing, name, size!) ?? listing;
    }
    let call = started as Promise<unknown>;
    if (isTracked) call = trackerOf!(this)?.track(call) ?? call;
    if (clock !== undefined) call = withYield(clock, call);
    return budget?.add(call, sizeOfCall(size!, keyCount, valueBytes)) ?? call;
  };
}

/** A closure inside the wrapper would make each of its calls allocate a context. */
function applyWith<Target>(
  run: typeof runInCall,
  method: Method<Target>,
  target: Target,
  args: unknown[],
): unknown {
  return run(() => method.apply(target, args));
}
