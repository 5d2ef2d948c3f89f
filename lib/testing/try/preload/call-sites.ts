/**
 * Captures call sites: the locations in the current stack trace that belong to the project, rather
 * than to its dependencies.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { fileURLToPath } from 'node:url';

/** The stack trace limit during a capture. It is high enough for applications with many layers. */
const STACK_DEPTH = 200;
/** The maximum number of call sites that one stack capture returns. */
const CALL_SITE_COUNT_MAX = 16;
/** The stack trace limit at the start of a compiled async function, which is captured more often. */
const ENTRY_STACK_DEPTH = 12;

export const FOREIGN = /[\\/](?:node_modules|\.yarn|\.pnp\.[cm]?js)(?:[\\/]|$)/;
/**
 * A stack frame is `at name (location)` or `at location`. Directory names may contain parentheses
 * too.
 */
const NAMED =
  /^\s*at (?!async (?:file:|[\\/]|[A-Za-z]:[\\/])|file:|[\\/]|[A-Za-z]:[\\/]).*? \((.+)\)$/;
const PLAIN = /^\s*at (?:async )?(.+)$/;
const CALL_SITE = /^((?:file:\/\/)?(?:[\\/]|[A-Za-z]:[\\/]).*):(\d+:\d+)$/;

/**
 * Returns the location in a line of a stack trace, such as `/srv/shop/cart.ts:12:5`, or `null` if
 * the line names no file.
 */
export function callSiteIn(line: string): string | null {
  const found = NAMED.exec(line)?.[1] ?? PLAIN.exec(line)?.[1] ?? '';
  const [, file, position] = CALL_SITE.exec(found) ?? [];
  if (file === undefined) return null;
  try {
    return `${file.startsWith('file:') ? fileURLToPath(file) : file}:${position}`;
  } catch {
    return null;
  }
}

/** Matches the frame in which TypeScript's helpers resume a compiled async function. */
const RESUMED = /^\s*at (?:Generator\.(?:next|throw)|step) \(/;

/** Returns an error with the current stack. V8 formats the stack only when it is read. */
function captureStack(depth: number): Error {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = depth;
  const error = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  return error;
}

function linesOf({ stack }: Error): string[] {
  return String(stack).split('\n');
}

/** The directory of the preloaded modules, whose frames are not call sites. */
const ownDirectory = (callSiteIn(linesOf(captureStack(1))[1] ?? '') ?? '').replace(/[^\\/]*$/, '');

function callSitesIn(lines: readonly string[]): string[] {
  return lines
    .flatMap((line) => callSiteIn(line) ?? [])
    .filter((callSite) => !callSite.startsWith(ownDirectory) && !FOREIGN.test(callSite));
}

/** Returns the frames above the one that resumed a compiled async function. */
function untilResumed(lines: readonly string[]): readonly string[] {
  const end = lines.findIndex((line) => RESUMED.test(line));
  return end === -1 ? lines : lines.slice(0, end);
}

/** A running call of an async function that was compiled to a generator. */
interface CompiledCall {
  readonly entry: Error;
  readonly parent: CompiledCall | undefined;
  readonly depth: number;
  callSites?: readonly string[];
}

const compiledCalls = new AsyncLocalStorage<CompiledCall>();

/**
 * Runs a compiled async function, and remembers its callers until it ends. Node.js has no async
 * stack traces for such functions.
 */
export function runCompiledCall<T>(start: () => T): T {
  const outer = compiledCalls.getStore();
  // A function that reschedules itself would otherwise build an endless chain.
  const parent = outer !== undefined && outer.depth < STACK_DEPTH ? outer : undefined;
  const depth = (parent?.depth ?? 0) + 1;
  return compiledCalls.run({ entry: captureStack(ENTRY_STACK_DEPTH), parent, depth }, start);
}

/**
 * Returns the project's call sites in the current stack, innermost first.
 * @param needsFunction True if the caller has no other source for the innermost call site. If the
 * stack has none either, the header of the running compiled function stands in for it.
 */
export function currentCallSites(needsFunction = true): string[] {
  const lines = linesOf(captureStack(STACK_DEPTH));
  let call = compiledCalls.getStore();
  const found = callSitesIn(call === undefined ? lines : untilResumed(lines));
  for (
    let isInner = true;
    call !== undefined && found.length < CALL_SITE_COUNT_MAX;
    call = call.parent
  ) {
    // The first call site of an entry is the header of the compiled function itself.
    call.callSites ??= callSitesIn(untilResumed(linesOf(call.entry)));
    found.push(...call.callSites.slice(isInner && needsFunction && found.length === 0 ? 0 : 1));
    isInner = false;
  }
  return found.slice(0, CALL_SITE_COUNT_MAX);
}
