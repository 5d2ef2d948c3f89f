/**
 * The dispatch service, which runs beside the sequencer of a cluster, or in each store of a table.
 * It starts a {@link Dispatcher} for a queue when the first worker arrives, and routes the requests
 * of `protocol.ts` to it. It also stores batches of new jobs.
 *
 * Workers that disagree about a queue's options get separate dispatchers, which compete for jobs.
 */
import {
  createItem,
  type Maps,
  mapsOf,
  type RequestSettings,
  type Service,
  type StoreEnvironment,
} from '../../api/map/internal.ts';
import { unreachable } from '../../core/base/assert.ts';
import { indefinite } from '../../core/errors.ts';
import { JobStore } from '../job-store.ts';
import type { QueueSettings } from '../options.ts';
import { Dispatcher } from './dispatcher.ts';
import { type PrefetchLimits, prefetchLimits } from './prefetch-queue.ts';
import type { AddRequest, DispatchRequest, OpenRequest } from './protocol.ts';
import { WorkerSession } from './worker-session.ts';

export const dispatchService = createDispatchService(prefetchLimits);

export function createDispatchService(limits: PrefetchLimits): Service<StoreEnvironment> {
  return { name: 'jobs', start: (environment) => new DispatchService(environment, limits).handle };
}

class DispatchService {
  private readonly maps: Maps;
  private readonly limits: PrefetchLimits;
  /** The running dispatchers, by the name and options of their queues. */
  private readonly dispatchers = new Map<string, Dispatcher>();
  private readonly sessions = new Map<string, { dispatcher: Dispatcher; session: WorkerSession }>();
  /** The generated ids of the jobs whose batches are being stored. */
  private readonly addingIds = new Set<string>();

  constructor(environment: StoreEnvironment, limits: PrefetchLimits) {
    this.maps = mapsOf(environment);
    this.limits = limits;
  }

  readonly handle = (request: DispatchRequest, settings: RequestSettings): Promise<unknown> => {
    if (request.type === 'add') return this.add(request, settings.timeoutMs);
    if (request.type === 'open') return this.open(request, settings.signal);
    const found = this.sessions.get(request.session);
    if (found === undefined) return Promise.resolve(null);
    const { dispatcher, session } = found;
    switch (request.type) {
      case 'next':
        return dispatcher.next(session, request);
      case 'listen':
        return dispatcher.listen(session, request);
      case 'stop':
        return dispatcher.stop(session);
      case 'close':
        dispatcher.close(session);
        return Promise.resolve(true);
      default:
        return unreachable(request);
    }
  };

  private async open(request: OpenRequest, disconnect: AbortSignal | null): Promise<true | null> {
    if (disconnect?.aborted === true) return null;
    const dispatcher = this.dispatcherOf(request);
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

  private dispatcherOf({ queue, settings }: OpenRequest): Dispatcher {
    const key = JSON.stringify([queue, settings]);
    let dispatcher = this.dispatchers.get(key);
    if (dispatcher === undefined) {
      const numbers = Object.entries(settings).map(([name, text]) => [name, Number(text)]);
      const store = new JobStore(this.maps, queue, Object.fromEntries(numbers) as QueueSettings);
      const { limits, addingIds } = this;
      const onEnd = () => this.dispatchers.delete(key);
      dispatcher = new Dispatcher(store, { limits, addingIds, onEnd });
      this.dispatchers.set(key, dispatcher);
    }
    return dispatcher;
  }

  /**
   * Stores new jobs with independent writes, which need neither a read nor an intent. The writes can
   * complete in any order, so dispatchers claim none of the jobs until all have completed.
   */
  private async add({ queue, jobs }: AddRequest, timeoutMs: number): Promise<null> {
    const map = this.maps.map(queue);
    for (const [id] of jobs) this.addingIds.add(id);
    const results = await Promise.allSettled(
      jobs.map(([id, job]) => createItem(map, id, job, { timeoutMs })),
    );
    for (const [id] of jobs) this.addingIds.delete(id);
    for (const dispatcher of this.dispatchers.values()) dispatcher.wake();
    const errors = results.flatMap((one) => (one.status === 'rejected' ? [one.reason] : []));
    if (errors.length === 0) return null;
    const isNoneStored = errors.length === jobs.length && errors.every((error) => error.definite);
    throw isNoneStored ? errors[0] : indefinite(errors[0]);
  }
}
