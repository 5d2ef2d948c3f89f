/** Injects faults into the threads of a cluster that was opened with {@link faultyThreads}. */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { isThreadGone } from '../../../workers/host/thread-fleet.ts';
import type { HostExperiment, ThreadHost } from '../../../workers/host/thread-host.ts';
import type { Control } from '../../../workers/transport/control.ts';
import type { FaultyThreadApi, ThreadFault } from './faulty-thread.ts';

/** Makes a cluster start its threads from the entry file that supports fault injection. */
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
    // The fault may end the thread before it responds.
    if (!isThreadGone(error)) throw error;
  }
}

/** Simulates a full disk for a node on this thread. See {@link FaultyThreadApi}. */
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
