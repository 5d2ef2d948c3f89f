/** `ringlet stop`: shuts down a background cluster through the socket in its data directory. */
import { setTimeout } from 'node:timers/promises';
import { isRunning, statusOf } from '../../workers/system/processes.ts';
import { untilAborted } from '../core/base/until-aborted.ts';
import { isRingletError, problemOf, quote, RingletError } from '../core/errors.ts';
import { ExitStatus, InputError } from '../terminal/exit.ts';
import { connectToHost } from '../terminal/running-host.ts';
import type { Terminal } from '../terminal/with-cluster.ts';

/** The wait for the exit is limited, because a PID from another container may match any process. */
const EXIT_MS_MAX = 5000;
const EXIT_POLL_MS = 10;

export async function stop(
  { data }: { readonly data: string },
  { output, signal }: Terminal,
): Promise<ExitStatus> {
  const host = await connectToHost(data, 'Nothing was stopped.');
  try {
    const { pid, isStopping } = await untilAborted(host.stop().catch(withStopAdvice), signal);
    if (!isStopping) {
      throw new InputError(
        `The cluster in ${quote(data)} belongs to process ${pid}, which was not started with \`ringlet start --background\`. It is still running, so stop it where you started it.`,
      );
    }
    // The host disconnects after it has closed its ports and files, and unlocked the directory.
    await untilAborted(host.closed, signal);
    await awaitExit(pid);
    output.say(`Stopped the cluster in ${data} (process ${pid}).`);
    output.result({ pid, stopped: true });
    return ExitStatus.Ok;
  } finally {
    host.close();
  }
}

/** Replaces the library's advice, which names options that this command does not have. */
function withStopAdvice(error: unknown): never {
  if (!isRingletError(error)) throw error;
  const advice = 'Check whether the process is suspended or has already exited.';
  throw new RingletError(error.code, problemOf(error), { advice });
}

async function awaitExit(pid: number): Promise<void> {
  const endMs = performance.now() + EXIT_MS_MAX;
  while (isRunning(pid) && statusOf(pid)?.isZombie !== true && performance.now() < endMs) {
    await setTimeout(EXIT_POLL_MS);
  }
}
