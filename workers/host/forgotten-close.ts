/**
 * Warns when nothing but an open cluster keeps the process running. Most likely `close()` was
 * forgotten.
 */
import { clearTimeout, setTimeout } from '../system/host-time.ts';

/**
 * The pause between two checks. Only a process that is idle at two checks in a row is warned,
 * because a single one may fall between two requests.
 */
const CHECK_INTERVAL_MS = 1000;

/**
 * Warns once, with the code RINGLET_STILL_OPEN, if the process has nothing else to do.
 *
 * @param countPorts See {@link watchForIdleness}.
 * @returns a function that ends the checks
 */
export function watchForForgottenClose(countPorts: () => number): () => void {
  return watchForIdleness(countPorts, CHECK_INTERVAL_MS, () => {
    const text =
      'An open Ringlet cluster appears to be the only thing keeping this process alive. Call `cluster.close()` to let the process exit.';
    process.emitWarning(text, { code: 'RINGLET_STILL_OPEN' });
  });
}

/**
 * Calls back once if the process seems to have nothing else to do. `getActiveResourcesInfo` does not list worker
 * threads, so other work may still be running.
 *
 * @param countPorts How many message ports the cluster keeps open; 0 while somebody waits for news
 * from it. If the process has more, they belong to other work.
 * @returns a function that ends the checks
 */
export function watchForIdleness(
  countPorts: () => number,
  intervalMs: number,
  onIdle: () => void,
): () => void {
  let wasIdle = false;
  const check = (): void => {
    const isIdle = hasNothingElse(countPorts());
    if (isIdle && wasIdle) {
      onIdle();
      return;
    }
    wasIdle = isIdle;
    timer = setTimeout(check, intervalMs).unref();
  };
  let timer = setTimeout(check, intervalMs).unref();
  return () => clearTimeout(timer);
}

/** Requests in progress have timers, so they count as other work. */
function hasNothingElse(portCount: number): boolean {
  const resources = process.getActiveResourcesInfo();
  const others = resources.filter((name) => name !== 'MessagePort');
  if (resources.length - others.length > portCount) return false;
  // Below, a program that prints nothing would get streams for output, and the modules for them.
  if (others.length === 0) return true;
  const { Socket } = process.getBuiltinModule('node:net');
  // Streams for output are listed although they keep nothing running. If there is one more, the
  // process waits for input.
  const outputs = [process.stdout, process.stderr].filter((stream) => stream instanceof Socket);
  const areStreams = others.every((name) => name === 'PipeWrap' || name === 'TTYWrap');
  return areStreams && others.length <= outputs.length;
}
