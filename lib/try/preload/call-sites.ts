/**
 * Captures call sites: the locations in the current stack trace that belong to the project, rather
 * than to its dependencies.
 */
import { fileURLToPath } from 'node:url';

/** The stack trace limit during a capture. It is high enough for applications with many layers. */
const STACK_DEPTH = 200;
/** The maximum number of call sites that one stack capture returns. */
const CALL_SITE_COUNT_MAX = 12;

const FOREIGN = /[\\/](?:node_modules|\.yarn|\.pnp\.[cm]?js)(?:[\\/]|$)/;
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

function readStack(): string[] {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = STACK_DEPTH;
  const { stack } = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  return String(stack).split('\n');
}

/** The directory of the preloaded modules, whose frames are not call sites. */
const ownDirectory = (callSiteIn(readStack()[1] ?? '') ?? '').replace(/[^\\/]*$/, '');

/** Returns the project's call sites in the current stack, innermost first. */
export function currentCallSites(): string[] {
  return readStack()
    .flatMap((line) => callSiteIn(line) ?? [])
    .filter((callSite) => !callSite.startsWith(ownDirectory) && !FOREIGN.test(callSite))
    .slice(0, CALL_SITE_COUNT_MAX);
}
