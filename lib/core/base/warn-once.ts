/** Emits the process warnings about an application's calls, each message only once per thread. */
import { runDetached } from './async-context.ts';

/** Bounds the memory and the output of an application that creates a map for each customer. */
const MESSAGE_COUNT_MAX = 1000;

/** The simulator also runs in browsers, which have no `process`. */
interface NodeGlobals {
  readonly process?: { emitWarning?(message: string, options: { readonly code: string }): void };
}

const emitted = new Set<string>();

export function warnOnce(code: string, message: string): void {
  if (emitted.has(message) || emitted.size === MESSAGE_COUNT_MAX) return;
  emitted.add(message);
  runDetached(() => (globalThis as NodeGlobals).process?.emitWarning?.(message, { code }));
}

export function forgetWarnings(): void {
  emitted.clear();
}
