/**
 * Warns when nothing but an open cluster keeps the process running. Most likely `close()` was
 * forgotten.
 *
 * Node.js lists pending file operations and DNS lookups, but not the work that crypto, zlib and native addons run
 * in libuv's thread pool. Such work either uses CPU time or waits in the pool's queue, so the warning also needs
 * a quiet process and a responsive pool. An addon that only sleeps in a pool with free threads is not detected.
 */

import { runDetached } from '../../lib/core/base/async-context.ts';
import { clearTimeout, performance, setTimeout } from '../system/host-time.ts';
import { probePool } from '../system/lag-meter.ts';
import { virtualHost } from '../system/virtual-host.ts';

/**
 * The interval between idleness checks. The warning needs two idle checks in a row, because a
 * single check may fall between two requests.
 */
const CHECK_INTERVAL_MS = 1000;

/** A process that uses more than this fraction of a core is working. */
const IDLE_CPU_FRACTION_MAX = 0.05;

/**
 * Emits the warning RINGLET_STILL_OPEN once if only the cluster keeps the process alive.
 *
 * @param countPorts See {@link watchForIdleness}.
 * @returns a function that stops the checks
 */
export function watchForForgottenClose(countPorts: () => number): () => void {
  let usage = process.cpuUsage();
  let sinceMs = 0;
  const isQuiet = (wasIdle: boolean): boolean => {
    const { user, system } = process.cpuUsage(usage);
    const cpuFraction = (user + system) / 1000 / (performance.now() - sinceMs);
    usage = process.cpuUsage();
    sinceMs = performance.now();
    // If this probe is still queued at the next check, Node.js lists it as a pending operation.
    probePool(() => {});
    return wasIdle && cpuFraction <= IDLE_CPU_FRACTION_MAX;
  };
  const warn = (): void => {
    const text =
      'An open Ringlet cluster appears to be the only thing keeping this process alive. Call `cluster.close()` to let the process exit.';
    runDetached(() => process.emitWarning(text, { code: 'RINGLET_STILL_OPEN' }));
  };
  return watchForIdleness(countPorts, CHECK_INTERVAL_MS, warn, isQuiet);
}

/**
 * Calls `onIdle` once if the process appears to have no other work. `getActiveResourcesInfo` does
 * not list worker threads, so other work may still be running.
 *
 * @param countPorts Returns the number of message ports that the cluster keeps open, or 0 while the
 * cluster is in use. Any further ports belong to other work.
 * @param confirm Decides after each idle check, given the result of the previous check.
 * @returns a function that stops the checks
 */
export function watchForIdleness(
  countPorts: () => number,
  intervalMs: number,
  onIdle: () => void,
  confirm: (wasIdle: boolean) => boolean = (wasIdle) => wasIdle,
): () => void {
  let wasIdle = false;
  const check = (): void => {
    const isIdle = hasNothingElse(countPorts());
    if (isIdle && confirm(wasIdle)) {
      onIdle();
      return;
    }
    wasIdle = isIdle;
    timer = setTimeout(check, intervalMs).unref();
  };
  let timer = setTimeout(check, intervalMs).unref();
  return () => clearTimeout(timer);
}

/**
 * True if only the cluster's ports keep the process alive. Requests in flight have timers, so they
 * count as other work.
 */
function hasNothingElse(portCount: number): boolean {
  if (virtualHost !== null) return portCount > 0 && virtualHost.process.isIdle;
  const resources = process.getActiveResourcesInfo();
  const others = resources.filter((name) => name !== 'MessagePort');
  if (resources.length - others.length > portCount) return false;
  // This early return avoids accessing `process.stdout`, which would create the output streams and
  // load their modules.
  if (others.length === 0) return true;
  const { Socket } = process.getBuiltinModule('node:net');
  // The output streams are listed although they do not keep the process alive. Any additional
  // stream means that the process is waiting for input.
  const outputs = [process.stdout, process.stderr].filter((stream) => stream instanceof Socket);
  const areStreams = others.every((name) => name === 'PipeWrap' || name === 'TTYWrap');
  return areStreams && others.length <= outputs.length;
}
