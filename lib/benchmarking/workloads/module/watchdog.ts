/**
 * Detects that the main thread is blocked, for example by an endless loop. Neither timers nor signal
 * handlers run in that state, so a second thread interrupts the main thread through an in-process
 * inspector session, which opens no port.
 *
 * Time is counted in ticks, so the time for which the process was suspended does not count.
 */
import fs from 'node:fs';
import { Worker } from 'node:worker_threads';
import { stopSignals } from '../../../../workers/system/signals.ts';
import {
  errorLine,
  exitProcess,
  exitStatusOf,
  restoreDefaultSignalHandling,
} from '../../../terminal/exit.ts';
import { simulation } from '../current-simulation.ts';

export const TICK_MS = 100;

/** A simulation replaces the global timers, but a blocked thread is blocked in real time. */
export const setRealInterval = setInterval;
const setRealImmediate = setImmediate;

/** The thread interrupts the main thread each time that it has missed this many more ticks. */
const MISSED_TICK_COUNT = 5;

const CALLBACK = 'ringlet.bench.onBlocked';

const threadScript = `
  const { Session } = process.getBuiltinModule('node:inspector');
  const missed = process.getBuiltinModule('node:worker_threads').workerData;
  setInterval(() => {
    if ((Atomics.add(missed, 0, 1) + 1) % ${MISSED_TICK_COUNT} !== 0) return;
    const session = new Session();
    session.connectToMainThread();
    session.post('Runtime.evaluate', { expression: 'globalThis[Symbol.for("${CALLBACK}")]()' });
    session.disconnect();
  }, ${TICK_MS});`;

/**
 * Watches the main thread until the process exits. While it is blocked, Ctrl-C kills the process.
 * @param check Runs on top of the blocked code's stack. If it returns an error, the process prints
 * the error and exits.
 */
export function startWatchdog(check: (blockedMs: number) => Error | null): void {
  const missed = new Int32Array(new SharedArrayBuffer(4));
  setRealInterval(() => Atomics.store(missed, 0, 0), TICK_MS).unref();
  Reflect.set(globalThis, Symbol.for(CALLBACK), () => {
    const error = check(Atomics.load(missed, 0) * TICK_MS);
    const react = (): void => (error === null ? suspendSignalHandlers() : exitWith(error));
    if (simulation === null) react();
    else simulation.asReal(react);
  });
  // The thread imports no files, so it needs no preloads from the command line or the environment.
  const thread = new Worker(threadScript, {
    eval: true,
    workerData: missed,
    execArgv: [],
    env: {},
  });
  // If Node.js was built without the inspector, the benchmark runs without a watchdog.
  thread.on('error', () => {}).unref();
}

/** Removes the signal handlers until the event loop runs again. */
function suspendSignalHandlers(): void {
  for (const name of stopSignals) {
    for (const listener of process.rawListeners(name)) {
      setRealImmediate(() => process.on(name, listener as () => void));
    }
  }
  restoreDefaultSignalHandling();
}

function exitWith(error: Error): never {
  fs.writeSync(2, `${process.stderr.isTTY ? '\n' : ''}${errorLine(error)}\n`);
  // Node.js would print "Waiting for the debugger to disconnect", although it does not wait.
  process.once('exit', () => fs.closeSync(2));
  return exitProcess(exitStatusOf(error));
}
