/**
 * Controls the async context (the `AsyncLocalStorage` stores) in which application code runs.
 *
 * `await` preserves the context. A callback from a queue, port or shared timer does not: it inherits
 * the context of whichever request woke it. Application code that is reached that way must be bound.
 *
 * This file uses plain async resources, because `AsyncResource.bind` and
 * `AsyncLocalStorage.snapshot` are much slower.
 */

/** The part of the `AsyncResource` of Node.js that restores the context of its creation. */
interface Resource {
  runInAsyncScope<Args extends unknown[], Result>(
    work: (...args: Args) => Result,
    thisArg?: undefined,
    ...args: Args
  ): Result;
}

type ResourceClass = new (type: string) => Resource;

/** The part of the `AsyncLocalStorage` of Node.js that this package uses. */
export interface Storage<Value> {
  run<Result>(value: Value, work: () => Result): Result;
  getStore(): Value | undefined;
  disable(): void;
}

export interface AsyncHooks {
  readonly AsyncResource: ResourceClass;
  readonly AsyncLocalStorage: new <Value>() => Storage<Value>;
}

const RESOURCE_TYPE = 'Ringlet';

/** The platform's support for async contexts. It is `null` in a browser, which has none. */
let platform: (AsyncHooks & { readonly root: Resource }) | null = null;

/** Enables async contexts. Entry points call it, because this layer cannot import from Node.js. */
export function enableAsyncContext({ AsyncResource, AsyncLocalStorage }: AsyncHooks): void {
  platform ??= { AsyncResource, AsyncLocalStorage, root: new AsyncResource(RESOURCE_TYPE) };
}

/** Makes {@link runDetached} use the current context from now on. */
export function setDetachedContext(): void {
  platform &&= { ...platform, root: new platform.AsyncResource(RESOURCE_TYPE) };
}

/** Returns a variable that follows the async context, or `null` if the platform has none. */
export function createStorage<Value>(): Storage<Value> | null {
  return platform && new platform.AsyncLocalStorage<Value>();
}

/** Returns a function that starts every call of `work` in the context that is current now. */
export function bindContext<Args extends unknown[], Result>(
  work: (...args: Args) => Result,
): (...args: Args) => Result {
  if (platform === null) return work;
  const captured = new platform.AsyncResource(RESOURCE_TYPE);
  // In Node.js 22, `enterWith` modifies the current resource, so each call needs its own.
  return (...args) => captured.runInAsyncScope(() => runIsolated(work, ...args));
}

/** Calls `work` in a copy of the current context, so that its `enterWith` does not affect the caller. */
export function runIsolated<Args extends unknown[], Result>(
  work: (...args: Args) => Result,
  ...args: Args
): Result {
  if (platform === null) return work(...args);
  return new platform.AsyncResource(RESOURCE_TYPE).runInAsyncScope(work, undefined, ...args);
}

/**
 * Starts background work outside the context of the request that triggered it. It uses the context
 * in which the package was loaded, because Node.js has no API for an empty one.
 */
export function runDetached<Result>(work: () => Result): Result {
  return platform === null ? work() : platform.root.runInAsyncScope(() => runIsolated(work));
}
