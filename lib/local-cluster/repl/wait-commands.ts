/** The REPL commands with which a script waits: `sleep` and `converge`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { show } from '../../core/base/check.ts';
import { parseDurationMs } from '../../terminal/duration.ts';
import { InputError } from '../../terminal/exit.ts';
import { round } from '../../terminal/output.ts';
import {
  CheckError,
  type CommandOutput,
  done,
  type ReplCommands,
  type ReplTarget,
  type Screen,
} from './command.ts';
import type { ConvergenceCheck } from './convergence.ts';

const CONVERGE_TIMEOUT = '60s';
const DURATION_MAX = '24h';
const POLL_MS = 100;

/** How long replicas may differ before `converge` runs anti-entropy instead of waiting for it. */
const REPAIR_AFTER_MS = 1000;

/**
 * Creates the commands `sleep` and `converge`.
 * @param interrupt Aborts a wait when the session ends.
 */
export function waitCommands(
  target: ReplTarget,
  check: ConvergenceCheck,
  screen: Screen | null,
  interrupt: AbortSignal,
): ReplCommands {
  /** Runs a wait that an interactive user can stop without ending the session. */
  const stoppable = async (
    title: string,
    wait: (signal: AbortSignal) => Promise<CommandOutput>,
  ): Promise<CommandOutput> => {
    if (screen === null) return wait(interrupt);
    const stop = new AbortController();
    const waiting = wait(AbortSignal.any([interrupt, stop.signal]));
    let isWaiting = true;
    void Promise.allSettled([waiting]).then(() => {
      isWaiting = false;
    });
    while (isWaiting && (await screen.show([`${title}; press Enter or Ctrl-C to stop`])));
    screen.clear();
    stop.abort();
    return isWaiting ? done('stopped waiting') : waiting;
  };
  return {
    sleep: {
      usage: 'DURATION',
      about: 'wait for a time, such as 500ms or 2s',
      async run(duration) {
        const sleptMs = parseWait(duration!);
        return stoppable('sleeping', (signal) =>
          sleep(sleptMs, { text: [], result: { sleptMs } }, { signal }),
        );
      },
    },
    converge: {
      usage: '[TIMEOUT]',
      about: `wait until all nodes are running, ring changes are done, hints are delivered and all replicas agree; it fails after ${CONVERGE_TIMEOUT} by default`,
      async run(timeout = CONVERGE_TIMEOUT) {
        const timeoutMs = parseWait(timeout);
        return stoppable('waiting for convergence', async (signal) => {
          const startMs = performance.now();
          const remaining = await converge(target, check, timeoutMs, signal);
          if (remaining !== null) {
            throw new CheckError(
              `The cluster did not converge within ${timeoutMs / 1000} s. ${remaining}`,
            );
          }
          const seconds = round((performance.now() - startMs) / 1000, 1);
          return { text: [`converged in ${seconds} s`], result: { isConverged: true, seconds } };
        });
      },
    },
  };
}

/** Returns `null` once the cluster has converged, or describes what remains at the timeout. */
async function converge(
  target: ReplTarget,
  check: ConvergenceCheck,
  timeoutMs: number,
  interrupt: AbortSignal,
): Promise<string | null> {
  const timeout = AbortSignal.timeout(Math.ceil(timeoutMs));
  const signal = AbortSignal.any([interrupt, timeout]);
  let repairAtMs: number | null = null;
  try {
    for (;;) {
      if ((await check.backlog()).length === 0) {
        if ((await check.differences(interrupt)).length === 0) return null;
        repairAtMs ??= performance.now() + REPAIR_AFTER_MS;
        if (performance.now() >= repairAtMs) {
          // In the background, a node compares with only one peer every ten seconds.
          await target.repair({ signal });
          repairAtMs = null;
        }
      }
      await sleep(POLL_MS, null, { signal });
    }
  } catch (error) {
    if (!timeout.aborted) throw error;
    return check.explain(interrupt);
  }
}

/** Parses a duration into milliseconds. A plain number means seconds, as in a shell. */
function parseWait(text: string): number {
  const ms = parseDurationMs(text, 's');
  if (ms <= parseDurationMs(DURATION_MAX)) return ms;
  throw new InputError(
    `Invalid duration ${show(text)}. Use one of at most ${DURATION_MAX}, such as 500ms, 10s or 2m.`,
  );
}
