/**
 * Gives each module and each simulated process its own copies of the user's CommonJS files. Node.js caches these by their
 * paths, so a query does not renew them. The entries of the running process are put into that cache before each `require`.
 */
import Module, { createRequire } from 'node:module';
import { simulation } from '../simulation/current.ts';

/** The paths of the user's files that have been loaded in this thread. */
export const userFiles = new Set<string>();

const { cache } = createRequire(import.meta.url);
const { require } = Module.prototype;
const entries = new WeakMap<object, typeof cache>();
let current: object = entries;

function requireInProcess(this: Module, id: string): unknown {
  useCopiesOf(simulation?.process ?? current);
  return require.call(this, id);
}

/** Makes `require` return the copies of `owner`, or new ones. In a simulation, it then follows the running process. */
export function useCopiesOf(owner: object, areNew = false): void {
  if (simulation !== null) Module.prototype.require = requireInProcess;
  if (owner === current && !areNew) return;
  const cached = [...userFiles].filter((file) => file in cache);
  entries.set(current, Object.fromEntries(cached.map((file) => [file, cache[file]])));
  for (const file of cached) delete cache[file];
  if (!areNew) Object.assign(cache, entries.get(owner));
  current = owner;
}
