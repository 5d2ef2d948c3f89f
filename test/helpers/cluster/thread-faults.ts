/**
 * Makes threads of a cluster fail on command. The cluster must have been opened with
 * {@link faultyThreads}.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { isThreadGone } from '../../../workers/host/thread-fleet.ts';
import type { HostExperiment, ThreadHost } from '../../../workers/host/thread-host.ts';
import type { Control } from '../../../workers/transport/control.ts';
import type { FaultyThreadApi, ThreadFault } from './faulty-thread.ts';

/** Has a cluster start its threads from a file that adds the faults. */
export const faultyThreads: HostExperiment = {
  threadEntry: new URL('./faulty-thread.ts', import.meta.url).href,
};

export async function injectFault(
  host: ThreadHost,
  threadIndex: number,
  fault: ThreadFault,
): Promise<void> {
  try {
    await controlOf(host, threadIndex).call('injectFault', fault);
  } catch (error) {
    // The thread may end before its answer has left.
    if (!isThreadGone(error)) throw error;
  }
}

/** Plays a full disk for a node of this thread: see {@link FaultyThreadApi}. */
export function limitDisk(
  host: ThreadHost,
  threadIndex: number,
  address: ActorAddress,
  pageCount: number | null,
): Promise<void> {
  return controlOf(host, threadIndex).call('limitDisk', address, pageCount);
}

function controlOf(host: ThreadHost, threadIndex: number): Control<FaultyThreadApi> {
  return host.controlOf(threadIndex) as Control<FaultyThreadApi>;
}
