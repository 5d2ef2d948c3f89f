/**
 * Refuses the asynchronous work of native addons, such as that of bcrypt. Only an async hook can see it start.
 *
 * Invariant: the clock stops until that work has ended, because terminating its thread before then aborts the process.
 */
import hooks, { AsyncResource } from 'node:async_hooks';
import type { VirtualMachine } from '../virtual-machine.ts';
import { Origin } from './origin.ts';
import type { NetworkOptions } from './virtual-network.ts';

/** Some resources of an addon stay open without doing any work. */
const WAIT_MS_MAX = 10_000;

const TYPES_OF_NODE: ReadonlySet<string> = new Set([
  ...Object.keys(hooks.asyncWrapProviders),
  ...['TickObject', 'Timeout', 'Immediate', 'Microtask'],
]);

const setRealTimeout = setTimeout;

/** The hook slows promises down, so enable it only once an addon has been loaded. */
export function createAddonHook(
  machine: VirtualMachine,
  refuse: NetworkOptions['refuse'],
): hooks.AsyncHook {
  const pending = new Map<number, { type: string; origin: Origin; end: () => void }>();
  return hooks.createHook({
    init(id, type, _, resource) {
      if (TYPES_OF_NODE.has(type) || resource instanceof AsyncResource) return;
      if (!machine.hasBegun) return;
      const { promise, resolve: end } = Promise.withResolvers<void>();
      pending.set(id, { type, origin: new Origin(), end });
      setRealTimeout(end, WAIT_MS_MAX).unref();
      void machine.loop.hold(promise);
    },
    before(id) {
      const work = pending.get(id);
      if (work === undefined) return;
      pending.delete(id);
      refuse(
        `started asynchronous work in a native addon (${work.type}), whose synchronous functions would work`,
        work.origin,
      );
      // The callback may start further work, as bcrypt does after it has generated a salt.
      setRealTimeout(work.end);
    },
  });
}
