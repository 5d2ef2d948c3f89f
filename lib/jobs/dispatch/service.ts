/**
 * The dispatch service, which runs beside the sequencer of a cluster, or in each store of a table.
 * It starts a {@link Dispatcher} for a queue when the first worker arrives, and routes the requests
 * of `protocol.ts` to it. It also stores batches of new jobs.
 *
 * Workers that disagree about a queue's options get separate dispatchers, which compete for jobs.
 */

import { unreachable } from '../../core/base/assert.ts';
import { runUncounted } from '../../core/base/work-counts.ts';
import {
  type Maps,
  mapsOf,
  type RequestSettings,
  type Service,
  type StoreEnvironment,
} from '../../maps/api/internal.ts';
import { JobStore } from '../job-store.ts';
import type { QueueSettings } from '../options.ts';
import { Dispatcher } from './dispatcher.ts';
import { PendingBatches } from './pending-batches.ts';
import { type PrefetchLimits, prefetchLimits } from './prefetch-queue.ts';
import type { DispatchRequest, OpenRequest } from './protocol.ts';
import { WorkerSession } from './worker-session.ts';

export const dispatchService = createDispatchService(prefetchLimits);

export function createDispatchService(limits: PrefetchLimits): Service<StoreEnvironment> {
  return { name: 'jobs', start: (environment) => new DispatchService(environment, limits).handle };
}

class DispatchService {
  private readonly environment: StoreEnvironment;
  private readonly limits: PrefetchLimits;
  /** The running dispatchers, by the name and options of their queues. */
  private readonly dispatchers = new Map<string, Dispatcher>();
  private readonly sessions = new Map<string, { dispatcher: Dispatcher; session: WorkerSession }>();
  private readonly batches: PendingBatches;

  constructor(environment: StoreEnvironment, limits: PrefetchLimits) {
    this.environment = environment;
    this.limits = limits;
    this.batches = new PendingBatches(mapsOf(environment), (name) => {
      for (const dispatcher of this.dispatchers.values())
        runUncounted(() => dispatcher.unblock(name));
    });
  }

  readonly handle = (request: DispatchRequest, settings: RequestSettings): Promise<unknown> => {
    if (request.type === 'add') return this.batches.add(request, settings.timeoutMs);
    if (request.type === 'open') return this.open(request, settings);
    const found = this.sessions.get(request.session);
    if (found === undefined) return Promise.resolve(null);
    const { dispatcher, session } = found;
    switch (request.type) {
      case 'next':
        return dispatcher.next(session, request);
      case 'listen':
        return dispatcher.listen(session, request);
      case 'stop':
        return dispatcher.stop(session, request);
      case 'close':
        dispatcher.close(session);
        return Promise.resolve(true);
      default:
        return unreachable(request);
    }
  };

  private async open(request: OpenRequest, settings: RequestSettings): Promise<true | null> {
    const { signal: disconnect, timeoutMs } = settings;
    if (disconnect?.aborted === true) return null;
    const dispatcher = this.dispatcherOf(request, timeoutMs);
    const close = () => dispatcher.close(session);
    const session = new WorkerSession(request, () => {
      this.sessions.delete(request.session);
      disconnect?.removeEventListener('abort', close);
    });
    this.sessions.set(request.session, { dispatcher, session });
    disconnect?.addEventListener('abort', close);
    dispatcher.open(session);
    return true;
  }

  private dispatcherOf({ queue, settings }: OpenRequest, timeoutMs: number): Dispatcher {
    const key = JSON.stringify([queue, settings]);
    let dispatcher = this.dispatchers.get(key);
    if (dispatcher === undefined) {
      const numbers = Object.entries(settings).map(([name, text]) => [name, Number(text)]);
      const store = new JobStore(
        this.mapsFor(timeoutMs),
        queue,
        Object.fromEntries(numbers) as QueueSettings,
      );
      const { limits, batches } = this;
      const onEnd = () => this.dispatchers.delete(key);
      dispatcher = new Dispatcher(store, { limits, batches, onEnd });
      this.dispatchers.set(key, dispatcher);
    }
    return dispatcher;
  }

  /**
   * Returns maps whose requests get at least the worker's timeout. The host may be another process
   * whose own timeout is too short for the dispatcher to make progress.
   */
  private mapsFor(requestTimeoutMs: number): Maps {
    const { environment } = this;
    const isLonger =
      'requestTimeoutMs' in environment && requestTimeoutMs > environment.requestTimeoutMs;
    return mapsOf(isLonger ? { ...environment, requestTimeoutMs } : environment);
  }
}
